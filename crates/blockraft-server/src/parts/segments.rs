//! Opens the default block store: segments, with their index in RocksDB.
//!
//! Every opening of a node's store goes through here. `SegmentStore::open` would replace the index with another engine's.

use std::path::Path;
use std::sync::Arc;

use blockraft_blocks_segment::internal::IndexEngine;
use blockraft_blocks_segment::{OpenError, OpenFileLimits, Options, SegmentStore};
use blockraft_table::Table;
use blockraft_table::table::Cause;
use blockraft_table_rocksdb::{
    BackgroundErrorPolicy, BufferedTable, MissingDatabasePolicy, Options as TableOptions, RocksTable, classify_failure,
};

/// What to do with a directory that has no segments.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MissingSegments {
    Create,
    Refuse,
}

/// Opens the block store of a node.
pub(crate) fn open_segments(
    path: &Path,
    options: Options,
    files: OpenFileLimits,
    missing: MissingSegments,
) -> Result<SegmentStore, OpenError> {
    let engine = IndexEngine::rocksdb(open_index, classify_failure);
    match missing {
        MissingSegments::Create => SegmentStore::open_with_engine(path, options, files, engine),
        MissingSegments::Refuse => SegmentStore::open_existing_with_engine(path, options, files, engine),
    }
}

fn open_index(directory: &Path, limits: OpenFileLimits) -> Result<Arc<dyn Table>, Cause> {
    let options = TableOptions {
        open_files_max: u32::try_from(limits.index).unwrap_or(u32::MAX),
        cache_bytes: limits.index_cache_bytes,
        // The store must survive a full disk, and accept puts again once there is free space.
        background_errors: BackgroundErrorPolicy::Resumed,
        ..TableOptions::default()
    };
    let table = RocksTable::open(directory, &options, MissingDatabasePolicy::Made)?;
    Ok(Arc::new(BufferedTable::new(table, options.buffer_bytes())))
}

#[cfg(test)]
mod tests;
