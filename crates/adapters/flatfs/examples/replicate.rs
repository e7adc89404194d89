//! Replicates blocks to three processes over QUIC, kills the leader, and verifies every block on disk.
//!
//! `cargo run -p blockraft-flatfs --example replicate -- BLOCKS_DIR OUT_DIR`
//!
//! `BLOCKS_DIR`, such as the `blocks` directory of a stopped Kubo, is adopted in place, and only read. `OUT_DIR` must
//! not exist, and gets two copies. Without arguments, the example replicates pieces of its own executable in a
//! temporary directory. The group finds each adopted block under the CID that Kubo prints.
//!
//! `cargo run -p blockraft-flatfs --example replicate -- --files DIR MIB OUT_DIR`
//!
//! This form puts up to `MIB` MiB of ordinary files, kills the leader during the writes, and restarts it.
//! `cargo xtask demo --library` runs it. Start reading at `replicate/member.rs`, which has all calls of `RaftNode`.
//! The processes talk over Unix sockets, so it doesn't run on Windows.

// The demos on the other logs include the same module.
#[cfg(unix)]
#[path = "replicate/program.rs"]
mod program;

fn main() -> anyhow::Result<()> {
    #[cfg(unix)]
    return program::run(blockraft_log_file::FileLog::opener());
    #[cfg(not(unix))]
    anyhow::bail!("this example needs a Unix system")
}
