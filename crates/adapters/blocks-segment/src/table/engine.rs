//! The database engine that keeps a store's index on disk.

use core::error::Error;
use core::iter::successors;
use std::io;
use std::path::Path;
use std::sync::Arc;

use blockraft_platform::{FailureKind, is_device_error};
use blockraft_table::Table;
use blockraft_table::table::Cause;
use blockraft_table_lsm::{LsmOptions, LsmTable};

use crate::options::OpenFileLimits;

/// How a store opens the table of its index, and which of the table's errors mean damage.
#[derive(Clone, Copy, Debug)]
pub struct IndexEngine {
    /// The table's directory in `index`. With `None`, the table's files are in `index` itself.
    pub(crate) subdirectory: Option<&'static str>,
    pub(crate) open: OpenTable,
    pub(crate) classify: fn(&Cause) -> FailureKind,
}

type OpenTable = fn(&Path, OpenFileLimits) -> Result<Arc<dyn Table>, Cause>;

impl IndexEngine {
    pub(crate) const LSM: Self = Self { subdirectory: Some(LSM_DIRECTORY), open: open_lsm, classify: classify_lsm };

    /// The RocksDB engine, which this crate doesn't link. `open` opens or creates a database in the given directory.
    #[must_use]
    pub const fn rocksdb(open: OpenTable, classify: fn(&Cause) -> FailureKind) -> Self {
        Self { subdirectory: None, open, classify }
    }
}

fn open_lsm(directory: &Path, limits: OpenFileLimits) -> Result<Arc<dyn Table>, Cause> {
    let mut options = LsmOptions::default();
    options.cache_bytes = limits.index_cache_bytes;
    options.open_files_max = limits.index;
    Ok(Arc::new(LsmTable::open_with(directory, options)?))
}

fn classify_lsm(cause: &Cause) -> FailureKind {
    let chain = successors(Some(&**cause as &dyn Error), |&error| error.source());
    if chain.filter_map(|error| error.downcast_ref()).any(is_device_error) {
        FailureKind::Device
    } else if cause.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::InvalidData) {
        FailureKind::Damage
    } else {
        FailureKind::Other
    }
}

pub(crate) const LSM_DIRECTORY: &str = "lsm";

#[cfg(test)]
mod tests {
    use std::io;

    use blockraft_platform::{Errno, FailureKind};

    use super::classify_lsm;

    #[test]
    fn a_transient_error_is_no_damage() {
        let classify = |error: io::Error| classify_lsm(&error.into());
        assert_eq!(classify(io::ErrorKind::InvalidData.into()), FailureKind::Damage);
        assert_eq!(classify(Errno::IO.into()), FailureKind::Device);
        for errno in [Errno::ACCESS, Errno::DQUOT, Errno::MFILE, Errno::NOMEM] {
            assert_eq!(classify(errno.into()), FailureKind::Other, "{errno:?}");
        }
    }
}
