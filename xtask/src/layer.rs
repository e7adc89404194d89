//! The layer of a crate, which is given by its directory.

use std::path::Path;

/// A group of crates with the same rules for dependencies, from the highest to the lowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Layer {
    /// Examples, tests and tools: everything outside `crates`.
    Unshipped,
    /// The crates directly in `crates`, which users start from.
    Top,
    Ipfs,
    Adapters,
    Raft,
    Base,
}

impl Layer {
    /// The layer of the crate in `directory`, relative to the root. `None` for an unknown directory below `crates`.
    pub(crate) fn of(directory: &Path) -> Option<Self> {
        if !directory.starts_with("crates") {
            return Some(Self::Unshipped);
        }
        match directory.parent()?.to_str()? {
            "crates" => Some(Self::Top),
            "crates/ipfs" => Some(Self::Ipfs),
            "crates/adapters" => Some(Self::Adapters),
            "crates/raft" => Some(Self::Raft),
            "crates/base" => Some(Self::Base),
            _ => None,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Unshipped => "unshipped",
            Self::Top => "top level",
            Self::Ipfs => "ipfs",
            Self::Adapters => "adapters",
            Self::Raft => "raft",
            Self::Base => "base",
        }
    }
}
