//! Divides the system's limit of open files among the parts of a node.

use blockraft_blocks_segment::OpenFileLimits as StoreFiles;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::{info, warn};

/// How many files each part of a node may keep open.
///
/// Of the process's open-file limit, the segments get up to a quarter, and each of the three databases about an eighth.
/// The remaining three eighths are for sockets, for files that are being read or written, and for the few files that a
/// database has open beside its tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenFileLimits {
    /// The maximum number of open segment files of the block store.
    pub(crate) segments: usize,
    /// The maximum number of open SST files for each of the three RocksDB databases: the log, the catalog, and the
    /// block store's index.
    pub(crate) database: usize,
}

impl OpenFileLimits {
    /// Raises this process's soft limit of open files to the hard limit, and divides it among the stores.
    pub(crate) fn claim() -> Self {
        let limit = getrlimit(Resource::Nofile);
        let granted = match setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
            Ok(()) => limit.maximum,
            Err(error) => {
                warn!(error = &error as &dyn std::error::Error, "open_files_limit_not_raised");
                limit.current
            }
        };
        let granted = granted.unwrap_or(u64::MAX);
        let files = Self::divide(granted);
        if granted < GRANTED_MIN {
            warn!(granted, least = GRANTED_MIN, "open_files_limit_too_low");
        }
        info!(granted, segments = files.segments, database = files.database, "open_files_granted");
        files
    }

    fn divide(granted: u64) -> Self {
        let granted = usize::try_from(granted).unwrap_or(usize::MAX);
        Self { segments: (granted / 4).min(SEGMENTS_MAX), database: (granted / 8).clamp(DATABASE_MIN, DATABASE_MAX) }
    }

    /// The open-file limits for the block store: its segments and its index.
    pub(crate) fn store(self) -> StoreFiles {
        StoreFiles::new(self.segments).with_index(self.database)
    }
}

/// The maximum number of open segment files: enough for a terabyte of large blocks. More would not make reads
/// noticeably faster.
const SEGMENTS_MAX: usize = 4_096;
/// The open-file limit below which a node warns: it may then run out of file descriptors as its databases grow.
const GRANTED_MIN: u64 = 128;
/// The minimum open-file limit that RocksDB accepts for a database.
const DATABASE_MIN: usize = 20;
/// The maximum number of open files per database: enough for 64 GiB of SST files.
const DATABASE_MAX: usize = 1_024;

#[cfg(test)]
mod tests;
