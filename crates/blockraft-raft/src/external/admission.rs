//! Refuses the commands that a store has no space for, that could end up on an unmounted volume, or that a member can't read.

use blockraft_types::NodeId;
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::external::command::Requirements;
use crate::external::report::{STORE_CONDITION_SINCE, StoreReport};
use crate::running::{RETRY_PAUSE, Running};

impl<A: App> Running<A> {
    /// Fails unless the members meet `requirements`. Returns whether the caller must still await
    /// [`until_a_store_is_recognised`](Self::until_a_store_is_recognised).
    pub(crate) fn admit_command(&self, requirements: Requirements) -> Result<bool, Error> {
        if 0 < requirements.since_release {
            self.check_releases(requirements.since_release)?;
        }
        let Some(store) = self.store.as_ref().filter(|_| requirements.adds_blocks) else { return Ok(false) };
        let own = store.report();
        self.check_stores(&own).map(|()| !own.is_recognised && !self.has_recognised_peer())
    }

    /// Right after a start, no member knows yet whether the blocks that its store lacks are anywhere else.
    pub(crate) async fn until_a_store_is_recognised(&self, deadline: Instant) -> Result<(), Error> {
        let requirements = Requirements { adds_blocks: true, since_release: 0 };
        while self.admit_command(requirements)? {
            if deadline <= Instant::now() {
                return Err(unrecognised(self.driver.node(), "no connected voter has a recognised store either"));
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Why the puts that wait in the queue must not enter the log now.
    pub(crate) fn refusal_of_puts(&self) -> Option<Error> {
        self.check_stores(&self.store.as_ref()?.report()).err()
    }

    /// Whether a connected voter has reported that its store is the one that it had before.
    pub(crate) fn has_recognised_peer(&self) -> bool {
        self.peers().iter().filter(|peer| peer.is_voter && peer.connected).any(|peer| {
            self.transport.wire_version(peer.id) < STORE_CONDITION_SINCE
                || self.store_condition(peer.id).is_some_and(|condition| condition.is_recognised)
        })
    }

    fn check_stores(&self, own: &StoreReport) -> Result<(), Error> {
        check_store(self.driver.node(), own)?;
        let table = self.health.table.lock();
        let is_any_in_trouble = table.blocks.values().any(|(_, health)| health.is_full)
            || table.store_conditions.values().any(|(_, condition)| !condition.is_recognised);
        drop(table);
        if !is_any_in_trouble {
            return Ok(());
        }
        for peer in self.peers().iter().filter(|peer| peer.is_voter && peer.connected) {
            let Some(health) = peer.blocks else { continue };
            check_store(peer.id, &StoreReport::of_peer(health, 0, self.store_condition(peer.id)))?;
        }
        Ok(())
    }

    fn check_releases(&self, release: u16) -> Result<(), Error> {
        // Release 0.6 has the wire version 4, and each later one has the next.
        let is_earlier = |id| self.transport.wire_version(id) < release.saturating_sub(2);
        let peers = self.peers();
        let Some(peer) = peers.iter().find(|peer| !peer.connected || is_earlier(peer.id)) else { return Ok(()) };
        let kind = if peer.connected { ErrorKind::Unsupported } else { ErrorKind::Unavailable };
        Err(kind.saying(format_args!(
            "this call needs all members up, with blockraft 0.{release} or later: check member {}",
            peer.id
        )))
    }
}

fn check_store(id: NodeId, report: &StoreReport) -> Result<(), Error> {
    if report.health.is_full {
        return Err(ErrorKind::StorageFull.saying(format_args!(
            "the block store of member {id} is full: delete blocks, or give the store more space{}",
            report.error_suffix()
        )));
    }
    if !report.is_recognised && 0 < report.unconfirmed_losses {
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
