//! Blocks from log entries, held back for a moment so that the block store writes many with one sync.
//!
//! No caller waits for the stored copy: reads are served from memory, and a restart finds the bytes in the log, which
//! is kept until they are stored. So the put of a lone client costs every node little more than one sync, and not two.

use core::time::Duration;

use blockraft_blocks::VouchedBlock;
use parking_lot::{Mutex, MutexGuard};

/// The waiting blocks.
#[derive(Debug, Default)]
pub(crate) struct DeferredStores(Mutex<Vec<VouchedBlock>>);

impl DeferredStores {
    /// Adds blocks. If the result is true, the caller must [take](Self::take) and store all waiting blocks, at most
    /// [`DELAY`] later.
    #[must_use]
    pub(crate) fn add(&self, blocks: Vec<VouchedBlock>) -> bool {
        let mut waiting = self.lock();
        let is_first = waiting.is_empty() && !blocks.is_empty();
        waiting.extend(blocks);
        is_first
    }

    /// Takes all waiting blocks.
    pub(crate) fn take(&self) -> Vec<VouchedBlock> {
        core::mem::take(&mut *self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Vec<VouchedBlock>> {
        // No statement leaves the list half changed.
        self.0.lock()
    }
}

/// How long blocks gather. A client may put such a block again through a node that has already stored it. The entry
/// then names the block without its bytes, which ends the delay at the other nodes.
pub(crate) const DELAY: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Block, HashCode, VouchedBlock};

    use super::DeferredStores;

    fn blocks(content: &'static str) -> Vec<VouchedBlock> {
        vec![Block::hash(HashCode::Sha2_256, content).into()]
    }

    #[test]
    fn one_of_those_that_bring_blocks_stores_all() {
        let deferred = DeferredStores::default();
        assert!(!deferred.add(Vec::new()));
        assert!(deferred.add(blocks("a")));
        assert!(!deferred.add(blocks("b")));
        assert_eq!(deferred.take().len(), 2);
        assert!(deferred.add(blocks("c")));
    }
}
