//! The location of a slow link in the cluster.

use clap::ValueEnum;

/// The two sides of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Between {
    /// One link between the client and all nodes
    ClientAndNodes,
    /// One link in front of each node; the client reaches all nodes directly
    Nodes,
}

impl Between {
    pub(crate) const fn words(self) -> &'static str {
        match self {
            Self::ClientAndNodes => "between client and nodes",
            Self::Nodes => "between nodes",
        }
    }
}
