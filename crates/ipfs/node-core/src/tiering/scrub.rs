//! The leader reads each pack now and then, and hashes its live blocks.
//!
//! The pack that was checked longest ago is first. A missing or corrupt pack is marked as damaged, whether a read, an
//! eviction, a listing or this scrub finds it. `blockraft scrub` detects only missing and truncated packs: each member
//! requests the last byte of every pack in use.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::tiering::{CommandPosition, PackRecord, TieringChange};

use crate::tiering::error::TieringError;
use crate::tiering::gather::spans;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

#[derive(Debug, Default)]
pub(crate) struct Scrubber {
    /// The id of the last pack seen by the scan that fills `due`; zero between scans.
    after: CommandPosition,
    /// The packs that are due for a scrub, ordered by the time of their last one. That time is in the catalog, so a new
    /// leader continues in the same order.
    due: BTreeSet<(u64, CommandPosition)>,
    /// The earliest last-scrub time among the packs that the current scan has seen.
    oldest: Option<u64>,
}

impl Scrubber {
    /// Scans a page of pack records for packs that are due, or scrubs the pack that has waited longest.
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        let Some(interval) = round.policy.scrub_interval else { return Ok(IDLE) };
        let is_old = |pack: &PackRecord| round.has_passed(Some(Duration::from_secs(pack.checked)), interval);
        let is_in_use = |pack: &PackRecord| pack.live.blocks > 0 && !pack.is_damaged;
        let is_due = |pack: &PackRecord| is_in_use(pack) && is_old(pack);
        let after = self.after;
        if after != CommandPosition::ZERO || self.due.is_empty() {
            let page = round.host.scan(move |rows| rows.packs(after, LIST_LIMIT_MAX)).await?;
            self.after =
                page.last().filter(|_| page.len() == LIST_LIMIT_MAX).map_or(CommandPosition::ZERO, |pack| pack.id);
            self.due.extend(page.iter().filter(|pack| is_due(pack)).map(|pack| (pack.checked, pack.id)));
            self.oldest = page.iter().filter(|pack| is_in_use(pack)).map(|pack| pack.checked).chain(self.oldest).min();
            while self.due.len() > DUE_MAX {
                self.due.pop_last();
            }
            if self.after != CommandPosition::ZERO {
                return Ok(if self.due.is_empty() { IDLE } else { 1 });
            }
            *round.work.tiering_state.oldest_check.lock() = self.oldest.take();
        }
        let Some((_, id)) = self.due.pop_first() else { return Ok(IDLE) };
        let Some(pack) = round.host.rows().pack(id)?.value.filter(is_due) else { return Ok(0) };
        let change = match is_whole(round, pack.id).await? {
            true => TieringChange::MarkChecked(pack.id, round.host.seconds()),
            false => TieringChange::MarkDamaged(pack.id),
        };
        round.change(change).await.map(|_| if self.due.is_empty() { IDLE } else { 0 })
    }
}

async fn is_whole(round: &TieringTaskRound<'_>, id: CommandPosition) -> Result<bool, TieringError> {
    let prefix = round.prefix().await?;
    let mut after = None;
    loop {
        let page = round.host.scan(move |rows| rows.contents(Some(id), after.as_ref())).await?.value;
        let Some(last) = page.last() else { return Ok(true) };
        after = Some(*last);
        for span in spans(&page) {
            let begun = round.host.now();
            if round.read_packed(&prefix, span).await?.iter().any(Option::is_none) {
                return Ok(false);
            }
            let bytes =
                span.first().zip(span.last()).map_or(0, |(one, last)| last.at - one.at + u64::from(last.length));
            let micros = bytes.saturating_mul(1_000_000) / round.policy.scrub_rate(round.tier.pack_bytes);
            let spent = round.host.now().saturating_sub(begun);
            round.member.sleep(Duration::from_micros(micros).saturating_sub(spent)).await;
        }
    }
}

/// The maximum number of packs that are scrubbed before the pack records are scanned again.
const DUE_MAX: usize = 10_000;
