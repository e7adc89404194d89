//! The kinds of operations to measure.

use clap::ValueEnum;

/// An operation of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    /// Put new blocks
    Put,
    /// Put blocks that are stored already
    Duplicate,
    /// Get stored blocks
    Get,
    /// Ask for absent blocks
    Absent,
    /// Delete blocks
    Delete,
}

impl Kind {
    /// The name in tables.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Duplicate => "duplicate put",
            Self::Get => "get",
            Self::Absent => "absent get",
            Self::Delete => "delete",
        }
    }

    /// Whether the bytes of blocks go over the network, so that their length matters.
    pub(crate) const fn has_payload(self) -> bool {
        matches!(self, Self::Put | Self::Duplicate | Self::Get)
    }

    /// The load generator's command for the operation.
    pub(crate) const fn command(self) -> &'static [&'static str] {
        match self {
            Self::Put => &["measure", "put"],
            Self::Duplicate => &["measure", "duplicate"],
            Self::Get => &["measure", "get"],
            Self::Absent => &["measure", "absent"],
            Self::Delete => &["measure", "delete"],
        }
    }
}
