//! What a member knows about the other users of its cluster's prefix.

use core::time::Duration;

use tokio::sync::watch;

use crate::error::ColdError;

/// The result of a check of the prefix. The errors say what was found, and what to do.
#[derive(Clone, Debug)]
pub(crate) enum Ownership {
    Sole,
    /// A second cluster may need the objects, so nothing is deleted.
    Shared(ColdError),
    /// Another history has succeeded this one, so nothing is deleted, saved or evicted.
    Replaced(ColdError),
}

impl Ownership {
    pub(crate) fn require_sole(self) -> Result<(), ColdError> {
        match self {
            Self::Sole => Ok(()),
            Self::Shared(error) | Self::Replaced(error) => Err(error),
        }
    }
}

/// The last result. A failed check doesn't change it.
#[derive(Debug, Default)]
pub(crate) struct KnownOwnership(watch::Sender<Known>);

#[derive(Debug, Default)]
struct Known {
    has_started: bool,
    /// The attachment id, the time of the check, and its result.
    last: Option<(u64, Duration, Ownership)>,
}

impl KnownOwnership {
    pub(crate) fn get(&self, attachment: u64) -> Option<(Duration, Ownership)> {
        let (id, time, ownership) = self.0.borrow().last.clone()?;
        (id == attachment).then_some((time, ownership))
    }

    pub(crate) fn set(&self, attachment: u64, time: Duration, ownership: Ownership) {
        self.0.send_modify(|known| known.last = Some((attachment, time, ownership)));
    }

    /// The attachment in which the cluster was replaced.
    pub(crate) fn replaced_in(&self) -> Option<u64> {
        if let Some((id, _, Ownership::Replaced(_))) = self.0.borrow().last { Some(id) } else { None }
    }

    /// Records that the first check has ended or failed, or that the cluster has no bucket.
    pub(crate) fn end_startup(&self) {
        self.0.send_modify(|known| known.has_started = true);
    }

    pub(crate) fn has_started(&self) -> bool {
        self.0.borrow().has_started
    }

    pub(crate) async fn started(&self) {
        drop(self.0.subscribe().wait_for(|known| known.has_started).await);
    }
}
