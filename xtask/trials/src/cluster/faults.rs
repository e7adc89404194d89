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
}

/// The target of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Victim {
    /// The leader at the time.
    Leader,
    /// The node at this place.
    Node(usize),
    /// All nodes.
    All,
}

impl Fault {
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
        })
    }
}

impl fmt::Display for Victim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("the leader"),
            Self::Node(place) => write!(f, "node {}", place + 1),
            Self::All => f.write_str("all nodes"),
        }
    }
}
