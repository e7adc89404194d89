//! The inputs of the block tracker.

use core::time::Duration;
use std::collections::BTreeMap;

use crate::key::Key;
use crate::ownership_record::OwnershipRecord;
use crate::tracker::effect::RemovalReason;
use crate::tracker::facts::{
    BlockAbsenceVerdict, CopyFacts, FileFacts, MemberFacts, Presence, SizedBlock, SnapshotOrigin, StoreFault,
    UnlistedKey,
};
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::state::schedule::{JobOutcome, StoreJob};
use crate::tracker::ticket::Ticket;

/// Something that has happened. An event named `…Requested` offers to do work, and gets an
/// [`Action`](crate::tracker::effect::Action) if any is due. An event named `…Found` is the response to a
/// [`LookUp`](crate::tracker::effect::LookUp).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Event<Block, Waiter> {
    Copy(CopyFacts, CopyEvent<Block>),
    Unlisted(UnlistedKey),

    /// A snapshot begins to replace the list. From now on, that snapshot is the member's saved state.
    RestoreBegan,
    /// The file of this key was still to be deleted when the member took its own snapshot.
    DeletedRestored(Key),
    /// This block was missing when the member took its own snapshot.
    MissingRestored(Key),
    /// The list now equals that of the snapshot.
    ListRestored(SnapshotOrigin),
    /// The log that the snapshot replaces has a put that the restored list lacks. `alias` is that block under a listed
    /// CID with the same multihash.
    UnlistedPutRestored {
        key: Key,
        alias: Option<(CopyFacts, SizedBlock<Block>)>,
    },
    RestoreFinished,
    /// A full snapshot no longer needs the files of its blocks.
    FullSnapshotEnded,

    WriteRequested(WriteRequest<Block>),
    FetchedBlocksFound(Vec<(CopyFacts, SizedBlock<Block>)>),
    DeletedPageFound {
        files: Vec<FileFacts>,
        next: Option<Key>,
    },
    FilesFound(RemovalReason, Vec<FileFacts>),
    DeletedRowFound {
        key: Key,
        change: DeletedRowChange,
        row: Presence,
    },
    WriteEnded(Ticket, WriteResult),

    /// The changes to the list so far are sealed, and the next flush writes them to the table.
    Sealed,
    /// The caller has offered the store the pending blocks before `offered`, and can flush it.
    FlushRequested {
        offered: QueuePosition,
    },
    FlushEnded(Ticket, FlushResult),
    SaveRequested,
    SaveEnded(Ticket, SaveResult),

    /// The store has no intact copy of these blocks, or has failed to read them.
    NotRead(Vec<Key>, Option<StoreFault>),
    ReadRequested(Key, ReadPurpose),
    ReadEnded {
        ticket: Ticket,
        key: Key,
        result: ReadResult,
    },

    /// A read that got no copy from the store waits for a peer's.
    ReadWaits {
        key: Key,
        source: CopySource,
        waiter: Waiter,
    },
    RelayRequested,
    RepairRequested {
        peers: usize,
    },
    MissingPageFound {
        keys: Vec<Key>,
        next: Option<Key>,
    },
    /// A repair has found no copy in the store, and turns to the peers.
    FetchBegan,
    /// A repair batch has ended its requests, with every member's verdict on each block.
    MembersAsked(Ticket, Vec<(Key, Vec<BlockAbsenceVerdict>)>),
    RepairEnded(Ticket),
    /// The members must be asked for the lost blocks again.
    InquiryRequested,

    /// The member has applied all entries that were committed before its start.
    CaughtUp,
    CheckRequested,
    ListedPageFound {
        keys: Vec<Key>,
        next: Option<Key>,
    },
    CheckEnded(Ticket),

    Attached(MemberFacts),
    /// This record is now saved in the member's directory.
    RecordSaved(OwnershipRecord),
    /// The store has lost its label, or has none of the blocks that it should have.
    StoreReplaced,
    /// The store and the member's record now have the same label.
    StoreClaimed,
    /// Says whether a connected voter has a recognised store.
    PeersSeen {
        has_recognised_peer: bool,
    },

    TaskStarted,
    TaskStopped,
    /// `now` counts from the start of the background task.
    JobRequested {
        now: Duration,
    },
    JobEnded {
        job: StoreJob,
        outcome: JobOutcome,
        now: Duration,
    },
}

/// Something that has happened to the copy of one block.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CopyEvent<Block> {
    /// A put was applied, and has listed the key unless it was listed already.
    Put(SizedBlock<Block>),
    /// An adoption has listed the key.
    Adopted,
    /// A snapshot has listed the key.
    KeyRestored(SnapshotOrigin),
    /// A snapshot, or the log that it replaces, has the bytes of this listed block.
    PutRestored(SizedBlock<Block>),
    /// The table has the bytes of a block that was pending when the state was saved; `None` if they are damaged.
    Loaded(Option<SizedBlock<Block>>),
    /// The copy doesn't count until it is verified.
    Distrusted,
    NotRead(Option<StoreFault>),
    /// A read has found an intact copy, and no file was deleted meanwhile.
    Verified,
    /// A read has found no copy, at a time at which that proves that there is none.
    FoundAbsent,
    /// The store has accepted a peer's copy, and can read it.
    FetchedStored {
        bytes: usize,
    },
    /// The store had no space for a peer's copy, or can't read it back.
    FetchedRejected(Block, StoreFault),
    /// No member has a copy, with this certainty.
    Denied(BlockAbsenceVerdict),
    /// The block's repair has ended without asking the members in the current inquiry.
    NotAsked,
}

/// A change that a caller offers to make to the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum WriteRequest<Block> {
    /// Store the oldest pending blocks that were queued before this position.
    Pending(QueuePosition),
    /// Store these copies from a peer.
    Fetched(Vec<(Key, SizedBlock<Block>)>),
    /// Delete some files of deleted blocks.
    RemoveDeleted,
    /// Delete these files, which the user has passed to `delete_untracked`.
    RemoveUntracked(Vec<Key>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum WriteResult {
    /// `unreadable` has the fetched blocks that the store can't read back, by their index in the write.
    Done {
        unreadable: BTreeMap<usize, StoreFault>,
    },
    NoSpace(StoreFault),
    Failed,
}

/// Why a key enters or leaves the set of deleted blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum DeletedRowChange {
    /// The key's file is to be deleted.
    Add,
    /// The key is listed again.
    Cancel,
    /// The key's file is gone.
    Finish,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum FlushResult {
    /// The store is flushed, and the sealed changes are in the table.
    Flushed,
    Failed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SaveResult {
    /// The next start begins from a state that is at least as new as that at the request.
    Saved,
    NoSpace,
    Failed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ReadPurpose {
    /// A peer has asked for the block.
    Serve,
    /// The block is missing, and an intact copy repairs it.
    Verify,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ReadResult {
    Intact,
    /// The store has no copy, or one with wrong bytes.
    Absent,
    /// The store has returned an error, or hasn't responded.
    Failed,
}

/// How a waiting read gets a peer's copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CopySource {
    /// It waits for the next attempt at a repair.
    Repair,
    /// It gets the copy directly, since the store doesn't respond.
    Relay,
}
