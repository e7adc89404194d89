//! The list that a running gateway obeys, and that other parts of a node can share.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use parking_lot::RwLock;

use crate::denylist::Denylist;

/// Holds the denylist of a server. All clones stand for the same list.
#[derive(Clone, Debug, Default)]
pub struct ActiveDenylist(Arc<RwLock<Arc<Denylist>>>);

impl ActiveDenylist {
    /// Begins with `list`. [`Server::bind_sharing`](crate::Server::bind_sharing) makes a gateway obey the value.
    #[must_use]
    pub fn new(list: Denylist) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(list))))
    }

    /// Makes the gateway obey another list, also for the further blocks of answers under way.
    pub fn replace(&self, list: Denylist) {
        // Freeing a long list takes time, so the lock is released first.
        let _old = std::mem::replace(&mut *self.0.write(), Arc::new(list));
    }

    /// Whether the current list denies a block.
    #[must_use]
    pub fn denies(&self, name: &Multihash) -> bool {
        self.current().of_block(name).is_some()
    }

    pub(crate) fn current(&self) -> Arc<Denylist> {
        Arc::clone(&self.0.read())
    }
}
