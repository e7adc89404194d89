//! The resource limits of a table.

/// The resource limits of an [`LsmTable`](crate::LsmTable). They may differ from one opening to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LsmOptions {
    /// The maximum size of the block cache; 16 MiB by default. Filters and indexes are always in memory, and don't
    /// count.
    pub cache_bytes: usize,
    /// The maximum number of files that stay open between reads, besides the lock file; 128 by default.
    pub open_files_max: usize,
}

impl Default for LsmOptions {
    fn default() -> Self {
        Self { cache_bytes: 16 << 20, open_files_max: 128 }
    }
}
