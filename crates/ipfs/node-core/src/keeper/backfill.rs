//! Adds the pins that were created before an upgrade to the pin index.

use core::time::Duration;

use blockraft_catalog::DagCommand;
use tracing::debug;

use crate::keeper::host::{KeeperCatalog, PinKeeperError, PinKeeperHost, read};

/// Indexes the remaining pins step by step, and returns when the pin index is complete.
pub(crate) async fn backfill(host: &dyn PinKeeperHost) {
    loop {
        match step(host).await {
            Ok(None) => return,
            Ok(Some(pause)) => host.sleep(pause).await,
            Err(error) => {
                debug!(%error, "pins_not_indexed");
                host.sleep(LOOK).await;
            }
        }
    }
}

/// Commits one indexing step. Returns the pause before the next step; `None` if the index is complete.
async fn step(host: &dyn PinKeeperHost) -> Result<Option<Duration>, PinKeeperError> {
    let begun = host.now();
    let Some(step) = read(host, KeeperCatalog::next_index_step).await? else { return Ok(None) };
    host.commit(DagCommand::Request(step)).await?;
    Ok(Some(PAUSE_PER_STEP * host.now().saturating_sub(begun)))
}

const LOOK: Duration = Duration::from_secs(1);

/// The pause between two indexing steps, as a multiple of the last step's duration. It lets clients write, and slower
/// members catch up.
const PAUSE_PER_STEP: u32 = 3;

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Codec, HashCode, Multihash};
    use blockraft_catalog::{ClusterVersion, DagCommand, DagNodeId, Label, Notes, PinMode, PinQuery, RequestCommand};
    use futures::FutureExt;

    use super::backfill;
    use crate::keeper::host::PinKeeperReplica;
    use crate::keeper::quota_tests::Member;

    #[test]
    fn the_pins_from_before_an_upgrade_are_indexed() {
        let member = Member::empty();
        let root = DagNodeId { multihash: Multihash::of(HashCode::Blake3, b"root"), codec: Codec::RAW };
        for number in 0..PINS {
            let name = Label::new(number.to_string()).unwrap();
            member.apply(DagCommand::OpenPin { root, mode: PinMode::Recursive, name, notes: Notes::default() });
        }
        member.apply(RequestCommand::RaiseVersion(ClusterVersion::NEWEST));
        let count = || member.rows().count_pins(None, &PinQuery::default()).unwrap().value;
        assert_eq!(count(), None);
        backfill(&member).now_or_never().unwrap();
        assert_eq!(count(), Some(PINS));
    }

    #[cfg(mutations)]
    #[test]
    fn an_index_without_the_older_pins_is_noticed() {
        blockraft_catalog::mutations::choose(Some("OlderPinsNotIndexed"));
        let noticed = std::panic::catch_unwind(the_pins_from_before_an_upgrade_are_indexed);
        blockraft_catalog::mutations::choose(None);
        assert!(noticed.is_err());
    }

    /// The number of pins in the test, chosen so that indexing them takes more than one step.
    const PINS: u64 = 1_100;
}
