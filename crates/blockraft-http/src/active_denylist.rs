//! The lists that a running gateway obeys, and that other parts of a node can share.

use std::sync::Arc;

use blockraft_blocks::{Cid, Multihash};
use bytes::Bytes;
use parking_lot::RwLock;

use crate::denylist::{Denylist, Reason};

/// Holds the denylist of a server, and that of its cluster. All clones stand for the same lists.
#[derive(Clone, Debug, Default)]
pub struct ActiveDenylist(Arc<RwLock<Denylists>>);

/// Each list is judged alone, so an exception in one never lifts a denial in the other.
#[derive(Clone, Debug, Default)]
pub(crate) struct Denylists {
    own: Arc<Denylist>,
    of_cluster: Arc<Denylist>,
}

impl ActiveDenylist {
    /// Begins with `list`. [`Server::bind_sharing`](crate::Server::bind_sharing) makes a gateway obey the value.
    #[must_use]
    pub fn new(list: Denylist) -> Self {
        Self(Arc::new(RwLock::new(Denylists { own: Arc::new(list), of_cluster: Arc::default() })))
    }

    /// Makes the gateway obey another list, also for the further blocks of answers under way.
    pub fn replace(&self, list: Denylist) {
        // Freeing a long list takes time, so the lock is released first.
        let _old = std::mem::replace(&mut self.0.write().own, Arc::new(list));
    }

    /// Replaces the cluster's list, which holds in addition to the server's own.
    pub fn replace_of_cluster(&self, list: Denylist) {
        let _old = std::mem::replace(&mut self.0.write().of_cluster, Arc::new(list));
    }

    /// The hash of the text of the server's own list; `None` for a list without rules.
    #[must_use]
    pub fn fingerprint(&self) -> Option<Multihash> {
        self.0.read().own.fingerprint
    }

    /// Whether one of the current lists denies a block.
    #[must_use]
    pub fn denies(&self, name: &Multihash) -> bool {
        self.current().of_block(name).is_some()
    }

    pub(crate) fn current(&self) -> Denylists {
        self.0.read().clone()
    }
}

impl Denylists {
    pub(crate) fn of_path(&self, root: &Cid, names: &[Bytes]) -> Option<Reason> {
        self.of_cluster.of_path(root, names).or_else(|| self.own.of_path(root, names))
    }

    pub(crate) fn of_name(&self, name: &str, names: &[Bytes]) -> Option<Reason> {
        self.of_cluster.of_name(name, names).or_else(|| self.own.of_name(name, names))
    }

    pub(crate) fn of_block(&self, name: &Multihash) -> Option<Reason> {
        self.of_cluster.of_block(name).or_else(|| self.own.of_block(name))
    }
}
