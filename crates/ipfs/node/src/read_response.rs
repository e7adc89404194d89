//! A node's responses: values with their positions in the log.

use blockraft_blocks::Multihash;
use blockraft_catalog::{BlockRecord, Outcome, RecordedOutcome};
use blockraft_types::Position;

/// A committed and applied write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Written {
    /// The outcome.
    ///
    /// `try_into` converts it to the type of the command: a [`PutOutcome`](blockraft_catalog::PutOutcome) for a put, a
    /// [`DeleteOutcome`](blockraft_catalog::DeleteOutcome) for a delete.
    pub outcome: Outcome,
    /// The position in the log.
    ///
    /// For a repeated command of a session, the position of its execution; for a put of an already visible block, the
    /// position at which the block was confirmed.
    pub position: Position,
}

impl From<RecordedOutcome> for Written {
    fn from(RecordedOutcome { outcome, position }: RecordedOutcome) -> Self {
        Self { outcome, position }
    }
}

/// The response to a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadResponse<T> {
    /// The value that was read.
    pub value: T,
    /// A position that the replica had applied before responding.
    ///
    /// Pass it to the next node that you read from.
    pub position: Position,
}

/// A page of blocks, in the order of their multihashes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListPage {
    /// The blocks of the page.
    pub entries: Vec<(Multihash, BlockRecord)>,
    /// Start of the next page; `None` after the last page.
    pub next: Option<Multihash>,
}

/// How many blocks are visible.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockCount {
    /// Visible blocks.
    pub blocks: u64,
    /// Their total length in bytes.
    pub bytes: u64,
}
