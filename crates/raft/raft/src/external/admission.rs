//! Refuses new blocks while a voter's block store is full, or its volume may not be mounted.

use blockraft_types::NodeId;
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::external::report::StoreReport;
use crate::running_member::{RETRY_PAUSE, RunningMember};

impl<A: App> RunningMember<A> {
    /// Fails unless the voters can store more blocks. Returns whether the caller must still await
    /// [`until_a_store_is_recognised`](Self::until_a_store_is_recognised).
    pub(crate) fn admit_blocks(&self) -> Result<bool, Error> {
        let Some(store) = &self.store else { return Ok(false) };
        let own = store.report();
        self.check_stores(&own).map(|()| !own.is_recognised && !self.has_recognised_peer())
    }

    /// Waits until this member or a connected voter has recognised its block store as the one that it had before. Right
    /// after a start, no member knows yet whether the blocks that its store lacks exist anywhere else.
    pub(crate) async fn until_a_store_is_recognised(&self, deadline: Instant) -> Result<(), Error> {
        while self.admit_blocks()? {
            if Instant::now() >= deadline {
                return Err(unrecognised(self.driver.node(), "no connected voter has a recognised store either"));
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Returns the error with which to fail the queued puts, if a voter's block store is full or may be unmounted.
    pub(crate) fn refusal_of_puts(&self) -> Option<Error> {
        self.check_stores(&self.store.as_ref()?.report()).err()
    }

    /// Whether a connected voter has reported its block store as recognised: the same store that the voter had before
    /// its start.
    pub(crate) fn has_recognised_peer(&self) -> bool {
        self.peers()
            .iter()
            .filter(|peer| peer.is_voter && peer.connected)
            .any(|peer| self.store_condition(peer.id).is_some_and(|condition| condition.is_recognised))
    }

    fn check_stores(&self, own: &StoreReport) -> Result<(), Error> {
        check_store(self.driver.node(), own)?;
        let table = self.health.table.lock();
        let is_any_unhealthy = table.blocks.values().any(|(_, health)| health.is_full)
            || table.store_conditions.values().any(|(_, condition)| !condition.is_recognised);
        drop(table);
        if !is_any_unhealthy {
            return Ok(());
        }
        for peer in self.peers().iter().filter(|peer| peer.is_voter && peer.connected) {
            let Some(health) = peer.blocks else { continue };
            check_store(peer.id, &StoreReport::of_peer(health, 0, self.store_condition(peer.id)))?;
        }
        Ok(())
    }
}

fn check_store(id: NodeId, report: &StoreReport) -> Result<(), Error> {
    if report.health.is_full {
        return Err(ErrorKind::StorageFull.saying(format_args!(
            "the block store of member {id} is full: delete blocks, or give the store more space{}",
            report.error_suffix()
        )));
    }
    if !report.is_recognised && report.unconfirmed_losses > 0 {
        return Err(unrecognised(id, &format!("lacks {} blocks that no member has", report.unconfirmed_losses)));
    }
    Ok(())
}

fn unrecognised(id: NodeId, consequence: &str) -> Error {
    ErrorKind::Unavailable.saying(format_args!(
        "the block store of member {id} isn't the one that it had before, and {consequence}: is its volume mounted? If that \
         store is gone for good, call `accept_store` on member {id}"
    ))
}
