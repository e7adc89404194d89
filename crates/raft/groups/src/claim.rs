//! Keeps two callers from running, creating or deleting one group at the same time.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::sync::DropGuard;

use crate::registry::GroupRegistry;
use crate::router::HostMessageRouter;

/// The state that a host's handles share with its groups. The host stops when the last handle or group is dropped.
#[derive(Debug)]
pub(crate) struct SharedHost {
    pub(crate) router: Arc<HostMessageRouter>,
    pub(crate) registry: GroupRegistry,
    pub(crate) claimed: Mutex<BTreeSet<String>>,
    pub(crate) _stop: DropGuard,
}

/// The exclusive right to run, create or delete a group on a host.
#[derive(Debug)]
pub(crate) struct ExclusiveGroupLock {
    pub(crate) host: Arc<SharedHost>,
    pub(crate) group: String,
}

impl ExclusiveGroupLock {
    /// Takes the exclusive lock on `group`. Returns `None` if another caller holds it.
    pub(crate) fn take(host: &Arc<SharedHost>, group: &str) -> Option<Self> {
        let is_free = host.claimed.lock().insert(group.to_owned());
        is_free.then(|| Self { host: Arc::clone(host), group: group.to_owned() })
    }
}

impl Drop for ExclusiveGroupLock {
    fn drop(&mut self) {
        self.host.claimed.lock().remove(&self.group);
    }
}
