//! A limit on the disk space of the segment files, and the sizes that follow from it.

use crate::options::InvalidOption;

/// The maximum total size of all segment files, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoreSizeLimit(u64);

impl StoreSizeLimit {
    pub(crate) fn new(bytes: u64) -> Result<Self, InvalidOption> {
        if bytes < BYTES_MIN { Err(InvalidOption { option: "bound_bytes" }) } else { Ok(Self(bytes)) }
    }

    pub(crate) fn bytes(self) -> u64 {
        self.0
    }

    /// The part of the size limit that only reserved puts, deletes and compaction may use. It is large enough for
    /// copies of two segments.
    pub(crate) fn reserve_bytes(self) -> u64 {
        self.0 / 16
    }

    pub(crate) fn segment_bytes(self) -> u64 {
        self.0 / 32
    }

    /// The maximum number of bytes to preallocate when the segment files total `file_bytes`. Preallocation never uses
    /// the reserved part of the size limit.
    pub(crate) fn extent_bytes(self, file_bytes: u64) -> u64 {
        (self.0 - self.reserve_bytes()).saturating_sub(file_bytes).min(self.segment_bytes())
    }

    /// Whether the segment files exceed 7/8 of the size limit but the live records alone don't, so that compaction
    /// would help.
    pub(crate) fn is_pressing(self, live_bytes: u64, file_bytes: u64) -> bool {
        (live_bytes..file_bytes).contains(&(self.0 - 2 * self.reserve_bytes()))
    }
}

/// The smallest allowed limit on the total size of the segment files. It results in segments of 64 KiB, the smallest
/// that the options allow.
const BYTES_MIN: u64 = 2 << 20;
