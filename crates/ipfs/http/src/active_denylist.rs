//! The denylists that a running gateway enforces, and that other parts of a node can share.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::{Cid, Multihash};
use bytes::Bytes;
use parking_lot::RwLock;

use crate::denylist::{DenialReason, Denylist};

/// Holds the denylist of a server, and those of its cluster. All clones share the same lists.
#[derive(Clone, Debug, Default)]
pub struct ActiveDenylist(Arc<RwLock<DenylistSet>>);

/// The server's own denylist and the cluster's denylists. Each is evaluated separately, so an exception in one never
/// lifts a denial in another.
#[derive(Clone, Debug, Default)]
pub(crate) struct DenylistSet {
    own: Arc<Denylist>,
    of_cluster: Arc<BTreeMap<String, Arc<Denylist>>>,
}

/// Why content is denied, and which denylist denies it.
#[derive(Clone, Debug)]
pub(crate) struct DenylistMatch {
    pub(crate) reason: DenialReason,
    /// The name of the cluster denylist that matched; `None` for the server's own list.
    pub(crate) list: Option<String>,
}

impl ActiveDenylist {
    /// Creates a shared denylist with `list` as the server's own list. Pass it to
    /// [`Server::bind_sharing`](crate::Server::bind_sharing) to make a gateway enforce it.
    #[must_use]
    pub fn new(list: Denylist) -> Self {
        Self(Arc::new(RwLock::new(DenylistSet { own: Arc::new(list), of_cluster: Arc::default() })))
    }

    /// Replaces the server's own list. The new list also applies to the remaining blocks of responses in progress.
    pub fn replace(&self, list: Denylist) {
        // Keep the old list in a variable, so that it is freed after the lock is released. Freeing a long list is slow.
        let _old = std::mem::replace(&mut self.0.write().own, Arc::new(list));
    }

    /// Replaces or removes one of the cluster's lists.
    pub fn replace_named(&self, name: &str, list: Option<Denylist>) {
        let _old = {
            let mut lists = self.0.write();
            let of_cluster = Arc::make_mut(&mut lists.of_cluster);
            match list {
                Some(list) => of_cluster.insert(name.to_owned(), Arc::new(list)),
                None => of_cluster.remove(name),
            }
        };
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

    pub(crate) fn current(&self) -> DenylistSet {
        self.0.read().clone()
    }
}

impl DenylistSet {
    pub(crate) fn of_path(&self, root: &Cid, names: &[Bytes]) -> Option<DenylistMatch> {
        self.find(|list| list.of_path(root, names))
    }

    pub(crate) fn of_name(&self, name: &str, names: &[Bytes]) -> Option<DenylistMatch> {
        self.find(|list| list.of_name(name, names))
    }

    pub(crate) fn of_block(&self, name: &Multihash) -> Option<DenylistMatch> {
        self.find(|list| list.of_block(name))
    }

    fn find(&self, reason: impl Fn(&Denylist) -> Option<DenialReason>) -> Option<DenylistMatch> {
        let mut lists = self.of_cluster.iter().map(|(key, list)| (Some(key), list)).chain([(None, &self.own)]);
        lists.find_map(|(key, list)| Some(DenylistMatch { reason: reason(list.as_ref())?, list: key.cloned() }))
    }
}
