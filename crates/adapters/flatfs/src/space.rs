//! Keeps a reserve of free space and inodes on the volume.

use std::io::{self, ErrorKind};

use blockraft_platform::VolumeSpace;

/// The bytes and inodes that the remaining puts of a batch may use, based on one measurement of the volume's free
/// space.
#[derive(Debug)]
pub(crate) struct SpaceBudget {
    reserve: u64,
    bytes: u64,
    inodes: u64,
    unit: u64,
}

impl SpaceBudget {
    pub(crate) fn new(volume: VolumeSpace, reserve: Option<u64>) -> Self {
        let reserve = reserve.unwrap_or(RESERVE_BYTES.min(volume.bytes / 4));
        let inode_reserve = if reserve == 0 { 0 } else { RESERVE_INODES.min(volume.inodes / 4) };
        Self {
            reserve,
            bytes: if volume.bytes == 0 { u64::MAX } else { volume.free_bytes.saturating_sub(reserve) },
            inodes: if volume.inodes == 0 { u64::MAX } else { volume.free_inodes.saturating_sub(inode_reserve) },
            unit: volume.unit.max(1),
        }
    }

    /// Deducts a new file of `length` bytes from the budget. Fails if the file would use the reserve.
    pub(crate) fn take(&mut self, length: u64) -> io::Result<()> {
        let full = |text: String| io::Error::new(ErrorKind::StorageFull, text);
        self.bytes = self.bytes.checked_sub(length.max(1).next_multiple_of(self.unit)).ok_or_else(|| {
            full(format!("the volume's free space would fall below the reserve of {} bytes", self.reserve))
        })?;
        self.inodes = self.inodes.checked_sub(1).ok_or_else(|| full("the volume has too few free inodes".into()))?;
        Ok(())
    }
}

const RESERVE_BYTES: u64 = 2 << 30;
const RESERVE_INODES: u64 = 1024;
