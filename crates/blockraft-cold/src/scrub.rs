//! The leader reads each pack now and then, and hashes its live blocks.

use core::time::Duration;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::cold::{ColdChange, Pack, Stamp};

use crate::error::ColdError;
use crate::gather::spans;
use crate::work::{IDLE, Pause, Round};

#[derive(Debug, Default)]
pub(crate) struct Scrubber {
    after: Stamp,
}

impl Scrubber {
    /// Checks the next pack that is due.
    pub(crate) async fn round(&mut self, round: &Round<'_>) -> Result<Pause, ColdError> {
        let Some(interval) = round.policy.scrub_interval else { return Ok(IDLE) };
        let after = self.after;
        let page = round.host.scan(move |rows| rows.packs(after, LIST_LIMIT_MAX)).await?;
        let is_old = |pack: &Pack| round.has_passed(Some(Duration::from_secs(pack.checked)), interval);
        let due = page.iter().find(|pack| 0 < pack.live.blocks && !pack.is_damaged && is_old(pack));
        self.after = due.or(page.last()).map_or(Stamp::ZERO, |pack| pack.id);
        let Some(pack) = due else { return Ok(IDLE) };
        let change = match is_whole(round, pack.id).await? {
            true => ColdChange::MarkChecked(pack.id, round.host.seconds()),
            false => ColdChange::MarkDamaged(pack.id),
        };
        round.change(change).await.map(|_| 0)
    }
}

async fn is_whole(round: &Round<'_>, id: Stamp) -> Result<bool, ColdError> {
    let (folder, mut after) = (round.folder().await?, None);
    loop {
        let page = round.host.scan(move |rows| rows.contents(Some(id), after.as_ref())).await?.value;
        let Some(last) = page.last() else { return Ok(true) };
        after = Some(*last);
        for span in spans(&page) {
            if round.read_packed(&folder, span).await?.iter().any(Option::is_none) {
                return Ok(false);
            }
            let bytes =
                span.first().zip(span.last()).map_or(0, |(one, last)| last.at - one.at + u64::from(last.length));
            let micros = bytes.saturating_mul(1_000_000) / round.policy.scrub_bytes_per_second.max(1);
            round.member.sleep(Duration::from_micros(micros)).await;
        }
    }
}
