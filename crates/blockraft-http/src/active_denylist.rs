//! The list that a running gateway obeys.

use std::sync::Arc;

use parking_lot::RwLock;

use crate::denylist::Denylist;

/// Holds the denylist of a server. All clones stand for the same list.
#[derive(Clone, Debug)]
pub struct ActiveDenylist(Arc<RwLock<Arc<Denylist>>>);

impl ActiveDenylist {
    pub(crate) fn new(list: Denylist) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(list))))
    }

    /// Makes the gateway obey another list, also for the further blocks of answers under way.
    pub fn replace(&self, list: Denylist) {
        // Freeing a long list takes time, so the lock is released first.
        let _old = std::mem::replace(&mut *self.0.write(), Arc::new(list));
    }

    pub(crate) fn current(&self) -> Arc<Denylist> {
        Arc::clone(&self.0.read())
    }
}
