//! Tracks whether the block store is full or has failed, based on the results of writes and deletions.

use crate::payloads::effect::WriteSpaceAllowance;
use crate::payloads::input::StoreFailure;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::ledger::record::{GracePeriodState, StorageState};
use crate::payloads::payload::{BlockDescriptor, Payload};

impl<P: Payload> BlockLedger<P> {
    pub(crate) fn assume_full(&mut self, length: u32) {
        self.capacity.assume_full(length);
    }

    pub(super) fn note_write(&mut self, length: u32, space: WriteSpaceAllowance, result: Result<(), StoreFailure>) {
        if result.is_ok() && space == WriteSpaceAllowance::Common {
            self.capacity.accept();
        }
        self.note_failure(length, result);
    }

    /// Records the result of a probe, a write that only tests for free space. A stored probe block is reclaimed at
    /// once, and a refused one is forgotten.
    pub(super) fn note_probe(&mut self, probe: BlockDescriptor, result: Result<(), StoreFailure>) {
        let Some(record) = self.records.get_mut(&probe.name) else { return };
        match result {
            Ok(()) => {
                record.grace = GracePeriodState::Forfeited;
                self.capacity.probe_succeeded(self.now);
            }
            Err(StoreFailure::Full) => {
                record.state = StorageState::Absent;
                self.capacity.probe_failed();
            }
            Err(StoreFailure::Poisoned) => self.poisoned = true,
        }
    }

    pub(super) fn note_failure(&mut self, length: u32, result: Result<(), StoreFailure>) {
        match result {
            Ok(()) => {}
            Err(StoreFailure::Full) => self.capacity.refuse(length, self.now),
            Err(StoreFailure::Poisoned) => self.poisoned = true,
        }
    }
}
