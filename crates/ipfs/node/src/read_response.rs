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
    /// For a retried session command, this is the position of its first execution. For a put of a block that already
    /// exists, it is the position at which the block's presence was confirmed.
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
    /// A log position that the replica had applied before responding.
    ///
    /// Pass it to the next node that you read from, so that you never see older state.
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

/// The number and total size of the blocks in the catalog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockCount {
    /// The number of blocks.
    pub blocks: u64,
    /// The total size of the blocks in bytes.
    pub bytes: u64,
}
