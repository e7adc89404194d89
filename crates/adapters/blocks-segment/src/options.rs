//! Options for opening a store.

#[cfg(unix)]
use rustix::process::{Resource, getrlimit};
use thiserror::Error;

/// Sizes and limits of a segment store.
///
/// The default is right for block sizes from 1 KiB to 2 MiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The largest size of a segment: before a record would exceed it, the segment is sealed and the next begun. A
    /// segment exceeds this size only if it holds a single larger block, or if deletes are appended while no more files
    /// can be opened. 64 KiB to 1 GiB; 256 MiB by default.
    pub segment_bytes_max: u64,
    /// The maximum number of records in a segment, which limits the memory used for building its footer. At least 16;
    /// 65,536 by default.
    pub segment_records_max: usize,
    /// The size of the extents in which segment files are preallocated; 32 MiB by default. A small store uses
    /// smaller extents, which grow with it from 1 MiB.
    pub extent_bytes: u64,
    /// Puts are refused if they would leave less than this free. Deletes and compaction may use the reserve, and so may
    /// other writers on the same file system, such as the log. To compact on a full disk, the store needs a reserve
    /// larger than a segment; 512 MiB by default.
    pub reserve_bytes: u64,
    /// Compaction copies at most about this much before it lets waiting puts run; 4 MiB by default.
    pub compaction_step_bytes: u64,
}

/// How many idle files a store keeps open, and how much of the index files it caches.
///
/// Files in use don't count towards these limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenFileLimits {
    /// The number of segment files to keep open. Reading a block from any other segment opens its file first.
    pub segments: usize,
    /// The number of index files to keep open.
    pub index: usize,
    /// Bytes of the index's read cache; 32 MiB by default.
    pub index_cache_bytes: usize,
}

impl OpenFileLimits {
    /// Keeps up to `segments` segment files open, and the default number of index files.
    #[must_use]
    pub fn new(segments: usize) -> Self {
        Self { segments, ..Self::default() }
    }

    /// Sets the number of index files to keep open.
    #[must_use]
    pub const fn with_index(self, index: usize) -> Self {
        Self { index, ..self }
    }

    /// Sets the size of the index's read cache.
    #[must_use]
    pub const fn with_index_cache(self, bytes: usize) -> Self {
        Self { index_cache_bytes: bytes, ..self }
    }
}

impl Default for OpenFileLimits {
    /// Uses a share of the process's current limit on open files: a quarter for segments, but at most 4,096, and an
    /// eighth for the index, but at most 1,024.
    fn default() -> Self {
        // Windows has no per-process limit on open files.
        #[cfg(windows)]
        let granted = usize::MAX;
        #[cfg(unix)]
        let granted = usize::try_from(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
        Self {
            segments: (granted / 4).min(SEGMENTS_MAX),
            index: (granted / 8).min(INDEX_MAX),
            index_cache_bytes: INDEX_CACHE_BYTES,
        }
    }
}

/// An option is out of range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{option} is out of range")]
pub struct InvalidOption {
    /// The name of the option.
    pub option: &'static str,
}

impl Options {
    pub(crate) fn check(&self) -> Result<(), InvalidOption> {
        if !(64 << 10..=1 << 30).contains(&self.segment_bytes_max) {
            return Err(InvalidOption { option: "segment_bytes_max" });
        }
        if self.segment_records_max < 16 {
            return Err(InvalidOption { option: "segment_records_max" });
        }
        Ok(())
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            segment_bytes_max: 256 << 20,
            segment_records_max: 65_536,
            extent_bytes: 32 << 20,
            reserve_bytes: 512 << 20,
            compaction_step_bytes: 4 << 20,
        }
    }
}

/// The upper limit for the default number of open segment files. More wouldn't make reads noticeably faster.
const SEGMENTS_MAX: usize = 4_096;

/// The upper limit for the default number of open index files, which is enough for an index of 64 GiB.
const INDEX_MAX: usize = 1_024;

const INDEX_CACHE_BYTES: usize = 32 << 20;
