//! The faults that can happen to a node.

use core::fmt;

use clap::ValueEnum;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum)]
pub(crate) enum Fault {
    /// SIGKILL, and started again later.
    Kill,
    /// SIGTERM, and started again later.
    Stop,
    /// SIGSTOP, and SIGCONT later.
    Pause,
    /// The node's disk loses all unsynced data. The node is killed, and started again later.
    PowerCut,
    /// No datagram passes between a node and one or all of its peers.
    Cut,
    /// The same in one direction.
    OneWay,
    /// A node is added, removed, or wiped and replaced.
    Members,
    /// A node is killed, and rebuilds its catalog.
    Rebuild,
    /// A node starts from an old copy of its data directory, and is replaced.
    OldDisk,
    /// All nodes run from old copies for a while, and must delete nothing in the bucket.
    OldCluster,
    /// The bucket loses a catalog chunk, and then a pack.
    LostObject,
    /// All nodes get SIGTERM, and the bucket must have every acknowledged write.
    Shutdown,
    /// A node's catalog loses a record, a scrub raises the alarm, and the catalog is rebuilt.
    Alarm,
    /// The disks of all nodes fail their syncs. The nodes restart without a remount, and the disks are remounted later.
    FailedSync,
}

/// The target of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Victim {
    /// The leader at the time.
    Leader,
    /// The node at this index.
    Node(usize),
    /// All nodes.
    All,
}

impl Fault {
    /// Whether the fault only takes a node down for a while.
    pub(crate) const fn is_crash(self) -> bool {
        matches!(self, Self::Kill | Self::Stop | Self::Pause | Self::PowerCut)
    }

    /// A disaster takes long, so it happens once, after the schedule. It needs the model.
    pub(crate) const fn is_disaster(self) -> bool {
        self.needs_bucket() || matches!(self, Self::OldDisk | Self::Alarm | Self::FailedSync)
    }

    pub(crate) const fn needs_bucket(self) -> bool {
        matches!(self, Self::OldCluster | Self::LostObject | Self::Shutdown)
    }

    pub(crate) const fn is_of_links(self) -> bool {
        matches!(self, Self::Cut | Self::OneWay)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill",
            Self::Stop => "stop",
            Self::Pause => "pause",
            Self::PowerCut => "power cut",
            Self::Cut => "cut",
            Self::OneWay => "one-way cut",
            Self::Members => "change of members",
            Self::Rebuild => "rebuild",
            Self::OldDisk => "old disk",
            Self::OldCluster => "old cluster",
            Self::LostObject => "lost object",
            Self::Shutdown => "shutdown",
            Self::Alarm => "catalog alarm",
            Self::FailedSync => "failed sync",
        })
    }
}

impl fmt::Display for Victim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("the leader"),
            Self::Node(index) => write!(f, "node {}", index + 1),
            Self::All => f.write_str("all nodes"),
        }
    }
}
