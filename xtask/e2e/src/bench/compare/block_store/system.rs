//! The systems that the benchmark of the block stores compares.

use clap::ValueEnum;

/// A system of three processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum System {
    /// `DurableMember` with nothing replaced: `CidBlocks` over the segment store, with the file log
    Default,
    /// `CidBlocks` over `Flatfs`, with the file log
    File,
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
    pub(super) const DEFAULTS: [Self; 6] =
        [Self::Default, Self::File, Self::Redb, Self::Etcd, Self::PlainFlatfs, Self::PlainSegments];

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Default => "The default",
            Self::File => "Flatfs, file log",
            Self::Redb => "Flatfs, redb log",
            Self::Rocksdb => "Flatfs, RocksDB log",
            Self::Segments => "Segments, redb log",
            Self::Etcd => "etcd",
            Self::PlainFlatfs => "Flatfs without Raft",
            Self::PlainSegments => "Segments without Raft",
        }
    }

    /// Programs find the rows by these names, so they never change.
    pub(super) const fn row_name(self) -> &'static str {
        match self {
            Self::Default => "Segments, file log",
            Self::Redb => "CidBlocks, redb log",
            Self::Rocksdb => "CidBlocks, RocksDB log",
            Self::Segments => "Blocks, segment store",
            Self::PlainSegments => "segments without Raft",
            Self::File | Self::Etcd | Self::PlainFlatfs => self.title(),
        }
    }

    /// The store and the log engine of `block_member`; `None` for etcd.
    pub(super) const fn parts(self) -> Option<(&'static str, Option<&'static str>)> {
        match self {
            Self::Default => Some(("cid-segments", Some("file"))),
            Self::File => Some(("flatfs", Some("file"))),
            Self::Redb => Some(("flatfs", Some("redb"))),
            Self::Rocksdb => Some(("flatfs", Some("rocksdb"))),
            Self::Segments => Some(("segments", Some("redb"))),
            Self::Etcd => None,
            Self::PlainFlatfs => Some(("flatfs", None)),
            Self::PlainSegments => Some(("segments", None)),
        }
    }

    /// The same stores without Raft; `None` unless this is a replicated block store.
    pub(super) const fn without_raft(self) -> Option<Self> {
        match self {
            Self::File | Self::Redb | Self::Rocksdb => Some(Self::PlainFlatfs),
            Self::Default | Self::Segments => Some(Self::PlainSegments),
            Self::Etcd | Self::PlainFlatfs | Self::PlainSegments => None,
        }
    }
}
