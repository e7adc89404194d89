//! The example `replicate` of `blockraft-flatfs`, on the RocksDB log.

#[path = "../../crates/adapters/flatfs/examples/replicate/program.rs"]
mod program;

fn main() -> anyhow::Result<()> {
    program::run(blockraft_log_rocksdb::RocksLog::opener())
}
