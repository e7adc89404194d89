//! The systems that the benchmark of the block stores compares.

use clap::ValueEnum;

/// A system of three processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum System {
    /// `CidBlocks` over `Flatfs`, with the redb log
    Redb,
    /// `CidBlocks` over `Flatfs`, with the RocksDB log
    Rocksdb,
    /// `Blocks` over the segment store, with the redb log
    Segments,
    /// etcd, which is fetched if missing
    Etcd,
    /// Three `Flatfs` stores without Raft
    PlainFlatfs,
    /// Three segment stores without Raft
    PlainSegments,
}

impl System {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Redb => "CidBlocks, redb log",
            Self::Rocksdb => "CidBlocks, RocksDB log",
            Self::Segments => "Blocks, segment store",
            Self::Etcd => "etcd",
            Self::PlainFlatfs => "Flatfs without Raft",
            Self::PlainSegments => "segments without Raft",
        }
    }

    /// The store and the log engine of `block_member`; `None` for etcd.
    pub(super) const fn parts(self) -> Option<(&'static str, Option<&'static str>)> {
        match self {
            Self::Redb => Some(("flatfs", Some("redb"))),
            Self::Rocksdb => Some(("flatfs", Some("rocksdb"))),
            Self::Segments => Some(("segments", Some("redb"))),
            Self::Etcd => None,
            Self::PlainFlatfs => Some(("flatfs", None)),
            Self::PlainSegments => Some(("segments", None)),
        }
    }

    /// The same stores without Raft.
    pub(super) const fn baseline(self) -> Option<Self> {
        match self {
            Self::Redb | Self::Rocksdb => Some(Self::PlainFlatfs),
            Self::Segments => Some(Self::PlainSegments),
            Self::Etcd | Self::PlainFlatfs | Self::PlainSegments => None,
        }
    }
}
