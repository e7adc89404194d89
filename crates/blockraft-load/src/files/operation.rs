//! An operation on files, pins or references: request, times and outcome.

use serde::{Deserialize, Serialize};

/// A line of a history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Operation {
    pub(crate) phase: Phase,
    /// The node that was asked over HTTP; `None` for a native client, which may ask any node.
    pub(crate) node: Option<u64>,
    #[serde(flatten)]
    pub(crate) action: Action,
    /// Nanoseconds on the monotonic clock of the history.
    pub(crate) invoked: u64,
    pub(crate) returned: u64,
    /// Both times in milliseconds since 1970, for comparison with outages.
    pub(crate) unix_ms: [u64; 2],
    pub(crate) outcome: Outcome,
}

/// The part of a run in which an operation began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Phase {
    /// A member may run a release before 0.2.0: pins have no spelling, and requests may take effect twice.
    BesideOld,
    /// Before the first fault.
    Calm,
    Faults,
    /// The load is over, and all nodes are up.
    Ending,
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub(crate) enum Action {
    /// Upload a tree inside an import, and pin the root.
    Add(Pin),
    /// Upload a tree without import and pin.
    Put { tree: u64 },
    /// Begin like `Add`, and leave before the last block.
    BreakOff { tree: u64 },
    /// Pin a root, whether or not the blocks are present.
    Pin(Pin),
    /// Remove pins; `No` if there was none.
    Unpin(Selection),
    /// Ask whether there is a complete pin.
    Look(Selection),
    /// Read all of a tree; `No` for wrong bytes.
    Read { tree: u64 },
    /// Move a reference from a target that the client has seen to a target that no other move has; `No` if the reference
    /// differs.
    Move { reference: String, from: Option<String>, to: String },
    /// Read a reference.
    Resolve { reference: String },
    /// Count the blocks that have gone since the last count.
    CountCollected,
    /// End and count the imports from before an upgrade.
    EndOldImports,
    /// Wait until all imports have ended, and count the rest.
    AwaitImports,
    /// Wait until all blocks outside of pinned trees have gone, and count the rest.
    AwaitGarbage,
}

/// A recursive pin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pin {
    pub(crate) tree: u64,
    pub(crate) spelling: Spelling,
    pub(crate) name: String,
}

/// Pins of a tree; `None` selects all spellings or all names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Selection {
    pub(crate) tree: u64,
    pub(crate) spelling: Option<Spelling>,
    pub(crate) name: Option<String>,
}

/// The version of a root's CID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Spelling {
    V0,
    V1,
}

/// The end of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    Yes,
    No,
    Target(Option<String>),
    Count(u64),
    /// A block is absent.
    Incomplete,
    /// An error that leaves no command under way. Earlier steps of the request may have happened.
    Failed(String),
    /// The answer says that the outcome is unknown, or no whole answer came.
    Unknown(String),
}

impl Action {
    pub(crate) const fn tree(&self) -> Option<u64> {
        match self {
            Self::Add(pin) | Self::Pin(pin) => Some(pin.tree),
            Self::Unpin(selection) | Self::Look(selection) => Some(selection.tree),
            Self::Put { tree } | Self::BreakOff { tree } | Self::Read { tree } => Some(*tree),
            Self::Move { .. }
            | Self::Resolve { .. }
            | Self::CountCollected
            | Self::EndOldImports
            | Self::AwaitImports
            | Self::AwaitGarbage => None,
        }
    }

    /// The requested pin.
    pub(crate) const fn pin(&self) -> Option<&Pin> {
        if let Self::Add(pin) | Self::Pin(pin) = self { Some(pin) } else { None }
    }

    pub(crate) const fn is_write(&self) -> bool {
        matches!(self, Self::Add(_) | Self::Put { .. } | Self::Pin(_) | Self::Unpin(_) | Self::Move { .. })
    }
}

impl Selection {
    pub(crate) const fn all(tree: u64) -> Self {
        Self { tree, spelling: None, name: None }
    }

    pub(crate) fn contains(&self, pin: &Pin) -> bool {
        self.contains_name(pin) && self.spelling.is_none_or(|spelling| spelling == pin.spelling)
    }

    /// Like [`contains`](Self::contains), for a pin that answers to both spellings.
    pub(crate) fn contains_name(&self, pin: &Pin) -> bool {
        self.tree == pin.tree && self.name.as_ref().is_none_or(|name| *name == pin.name)
    }
}

impl Outcome {
    pub(crate) const fn of(holds: bool) -> Self {
        if holds { Self::Yes } else { Self::No }
    }

    pub(crate) const fn is_answer(&self) -> bool {
        !matches!(self, Self::Failed(_) | Self::Unknown(_))
    }

    pub(crate) const fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown(_))
    }
}

/// The names of pins; the first stands for no name.
pub(crate) const NAMES: [&str; 3] = ["", "red", "blue"];

/// The names of references.
pub(crate) const REFERENCES: [&str; 2] = ["latest", "stable"];
