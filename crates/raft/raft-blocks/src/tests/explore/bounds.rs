//! What an exploration starts from, and how often each thing may happen in it.

use crate::tests::explore::store::BlockSet;

#[derive(Clone, Copy)]
pub(super) struct Bounds {
    /// The blocks that commands, reads and faults may choose.
    pub(super) blocks: BlockSet,
    /// Whether the two blocks are two CIDs with the same multihash, and so have one file.
    pub(super) shares_file: bool,
    /// Whether the list is in a table. Otherwise it is in memory, and saved as a local snapshot.
    pub(super) has_table: bool,
    /// The blocks that are listed, flushed and saved at the start.
    pub(super) stored: BlockSet,
    /// The blocks whose files the store had before the member got it.
    pub(super) brought: BlockSet,
    pub(super) is_joining: bool,
    /// Whether the member starts with an unfinished adoption.
    pub(super) is_adopting: bool,
    pub(super) has_recognised_peer: bool,
    /// Whether the store's flush does nothing. Only the negative control sets this.
    pub(super) ignores_flushes: bool,
    pub(super) budget: Budget,
}

impl Bounds {
    /// One block, an empty member with a table, and nothing happens.
    pub(super) const QUIET: Self = Self {
        blocks: BlockSet::FIRST,
        shares_file: false,
        has_table: true,
        stored: BlockSet::NONE,
        brought: BlockSet::NONE,
        is_joining: false,
        is_adopting: false,
        has_recognised_peer: false,
        ignores_flushes: false,
        budget: Budget::NONE,
    };
}

/// How many more times each thing may happen. The work that the tracker asks for has no limit.
#[derive(Clone, Copy, Hash)]
pub(super) struct Budget {
    pub(super) puts: u8,
    pub(super) deletes: u8,
    pub(super) adoptions: u8,
    /// Saves that the tracker hasn't asked for, as for a log compaction.
    pub(super) saves: u8,
    /// Writes and saves that find no space.
    pub(super) refusals: u8,
    /// Writes, flushes and saves that fail in another way.
    pub(super) failures: u8,
    /// Files that rot or vanish.
    pub(super) damages: u8,
    /// Reads for a client or for the peer.
    pub(super) reads: u8,
    pub(super) read_errors: u8,
    /// Requests for blocks that the peer denies or doesn't respond to.
    pub(super) denials: u8,
    pub(super) inquiries: u8,
    /// Installed snapshots that have only a list.
    pub(super) installs: u8,
    pub(super) full_snapshots: u8,
    /// Calls of `delete_untracked` and `give_up_untracked`.
    pub(super) untracked_calls: u8,
    /// Crashes and power cuts.
    pub(super) restarts: u8,
    /// Power cuts after which the volume is no longer mounted, or is mounted again. Each is also a restart.
    pub(super) remounts: u8,
}

impl Budget {
    pub(super) const NONE: Self = Self {
        puts: 0,
        deletes: 0,
        adoptions: 0,
        saves: 0,
        refusals: 0,
        failures: 0,
        damages: 0,
        reads: 0,
        read_errors: 0,
        denials: 0,
        inquiries: 0,
        installs: 0,
        full_snapshots: 0,
        untracked_calls: 0,
        restarts: 0,
        remounts: 0,
    };
}
