//! The watermark: a count of the log's acknowledged writes, kept in a separate file to detect the loss of any of them.

use std::io::{self, IoSlice};

use blockraft_types::BodyDigest;

use crate::directory::engine::DirectoryLogEngine;
use crate::directory::format::OpenDirectoryError;
use crate::directory::volume::{LogFileHandle, LogFileSystem};

/// A lower bound on the number of writes that a log must contain, stored in a separate file. Without it, damage to the
/// last acknowledged write would look like a harmless torn write.
///
/// The file holds the number (8 bytes, little-endian) and its digest, within one sector.
#[derive(Debug)]
pub struct WriteCountWatermark {
    file: Box<dyn LogFileHandle>,
    writes: u64,
}

impl WriteCountWatermark {
    /// Creates the watermark of a new log.
    pub fn create(volume: &dyn LogFileSystem, engine: DirectoryLogEngine) -> io::Result<()> {
        volume.create(engine.watermark(), &encode(0))
    }

    /// Reads the watermark. Call [`confirm`](Self::confirm) before changing the log.
    pub fn open(volume: &dyn LogFileSystem, engine: DirectoryLogEngine) -> Result<Self, OpenDirectoryError> {
        let refusal = |error: io::Error| match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof => {
                OpenDirectoryError::Damaged("the watermark is missing or too short".into())
            }
            _ => error.into(),
        };
        let file = volume.open(engine.watermark()).map_err(refusal)?;
        let mut bytes = encode(0);
        file.read_at(&mut bytes, 0).map_err(refusal)?;
        let writes = bytes.first_chunk().copied().map(u64::from_le_bytes).filter(|writes| encode(*writes) == bytes);
        Ok(Self { file, writes: writes.ok_or_else(|| OpenDirectoryError::Damaged("the watermark is corrupt".into()))? })
    }

    /// Checks `found`, the number of writes in the log, against the watermark: fewer writes than were acknowledged mean
    /// damage. Otherwise raises the watermark to `found`, so all those writes must be durable.
    pub fn confirm(&mut self, found: u64) -> Result<(), OpenDirectoryError> {
        if found < self.writes {
            let loss = format!("{} transactions were acknowledged, but the log has only {found}", self.writes);
            return Err(OpenDirectoryError::Damaged(loss.into()));
        }
        // The log may also contain writes that were never acknowledged. Raise the watermark to cover them too, since
        // the member will rely on every write that it finds.
        self.raise(found, WatermarkSyncMode::Now)?;
        Ok(())
    }

    /// Records that the log holds `writes` durable writes. Call it before acknowledging each write. Returns the number
    /// of syncs performed, 0 or 1.
    pub fn raise(&mut self, writes: u64, urgency: WatermarkSyncMode) -> io::Result<u64> {
        self.file.write_at(&mut [IoSlice::new(&encode(writes))], 0)?;
        self.writes = writes;
        if urgency == WatermarkSyncMode::MayLag && !writes.is_multiple_of(LAG_MAX) {
            return Ok(0);
        }
        self.file.sync().map(|()| 1)
    }
}

/// How soon the watermark file must be synced after its count of writes is increased.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "only our own crates of the same version use it")]
pub enum WatermarkSyncMode {
    /// Sync before the write is acknowledged. This is required for each new group, term or vote.
    Now,
    /// The sync may be delayed, and happens within 32 writes.
    MayLag,
}

fn encode(writes: u64) -> Vec<u8> {
    let number = writes.to_le_bytes();
    [number.as_slice(), BodyDigest::of(&number).as_bytes()].concat()
}

/// The maximum number of writes between two syncs of the watermark.
const LAG_MAX: u64 = 32;
