//! The example `replicate` of `blockraft-flatfs`, on the redb log.

#[path = "../../crates/adapters/flatfs/examples/replicate/program.rs"]
mod program;

fn main() -> anyhow::Result<()> {
    program::run(blockraft_log_redb::RedbLog::opener())
}
