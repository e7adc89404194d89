//! The choice of a Raft log, and the requests that every replicated application responds to.

use std::path::PathBuf;

use anyhow::{Result, bail};
use blockraft_log_file::FileLog;
use blockraft_log_redb::RedbLog;
use blockraft_log_rocksdb::RocksLog;
use blockraft_raft::{App, Builder, NodeId, RaftNode};
use clap::ValueEnum;

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Log {
    File,
    Redb,
    Rocksdb,
}

impl Log {
    /// Starts a durable member with this log.
    pub(crate) async fn start<A: App>(self, builder: Builder<A>, directory: PathBuf) -> Result<RaftNode<A>> {
        let builder = match self {
            Self::File => builder.on_disk(directory, FileLog::opener()),
            Self::Redb => builder.on_disk(directory, RedbLog::opener()),
            Self::Rocksdb => builder.on_disk(directory, RocksLog::opener()),
        };
        Ok(builder.start().await?)
    }
}

/// Responds to a request that concerns only Raft.
pub(crate) async fn operate<A: App>(node: &RaftNode<A>, request: &str) -> Result<String> {
    match Vec::from_iter(request.split(' '))[..] {
        ["leads"] => return Ok(node.is_leader().to_string()),
        ["snapshot"] => node.snapshot().await.map(drop)?,
        ["add", id, address] => node.add_member(NodeId(id.parse()?), address).await?,
        _ => bail!("unknown request `{request}`"),
    }
    Ok(String::new())
}
