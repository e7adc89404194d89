//! Replicates your own block store through a [`RaftNode`](blockraft_raft::RaftNode).
//!
//! | your store implements | state machine | commands |
//! |---|---|---|
//! | [`CidStore`], five calls by CID | [`CidBlocks`] | [`CidCommand`] |
//! | the `blockstore` crate's trait | [`CidBlocks`] with [`BlockstoreAdapter`] | [`CidCommand`] |
//! | [`BlockStore`], by multihash | [`CidBlocks`] with [`ByMultihash`], or [`Blocks`] | [`CidCommand`], or [`Command`] |
//!
//! Every block is verified before it is stored and after it is read. A damaged or missing block is repaired from another
//! member. [`BlockNode`] puts, reads, deletes and adopts blocks in one call each. To keep names, reference counts or any other state
//! that changes together with the blocks, implement [`StateLogic`].
//!
//! # Guides
//!
//! The guides are in the repository's `docs/rust`. `block-store.md` builds a durable member, and `block-state.md` adds names
//! to it. `block-groups.md` covers existing data, membership changes and failures.
//!
//! # Example
//!
//! ```
#![doc = include_str!("../examples/block_store.rs")]
//! ```
//!
//! # The states of a copy
//!
//! The replicated state is the *list* of blocks. A block stays listed while [`BlockNode`] or a [`StateLogic`] has a
//! [hold](BlockNode#holds) on it. A member *saves* that state from time to time, and compacts its log up to there.
//! The block tracker, a state machine without I/O, tracks the member's own copy of each block. In `tracker/copies.rs`, one
//! function makes the transition into each state, such as `make_pending`:
//!
//! | state | kept as | meaning | what makes it durable | next |
//! |---|---|---|---|---|
//! | **pending** | the bytes in memory | A put was applied, and reads find the block in memory. | the log, or the saved state, which then contains the bytes | stored, once the store takes it |
//! | **stored** | only the listed key | The store has it. | the log until the next flush, and then the store | missing, if a read finds no intact copy, or the check after a start finds no file |
//! | **missing** | a set of keys | The member has no copy that it trusts: the block came with a list or an adoption, the member is joining, its store is unrecognised, or its copy is damaged or unreadable. | nothing | repaired, once a copy in the store is verified or a peer's is stored; lost |
//! | **lost** | a subset of the missing keys | It is missing, and every member has denied having a copy. If one of them has an unrecognised store, the loss is only *unconfirmed*. | nothing | repaired; missing, when the members are asked again |
//! | **repaired** | a count | The store has a verified copy that no log entry protects. | nothing | stored, after a flush |
//! | **deleted** | a set of keys | It has left the list, by the delete of its last hold or by a snapshot, and its file may still exist. | | gone, once the file is deleted; missing, if an adoption or a snapshot lists it again |
//!
//! A put makes any block pending, and any listed block can be deleted.
//!
//! Any other file in the store is *untracked*. `delete_untracked` is refused during an unfinished adoption. It is also refused
//! unless the store was empty when the member got it and hasn't been replaced, or the caller has given such files up. While it is
//! refused, a catch-up also leaves the files of logged puts that its list lacks. A put makes a file with the same bytes a tracked
//! one, so a later delete of that block erases it.
//!
//! **A file is deleted** in three cases only, each through a `StoreWrite` of the tracker:
//!
//! - Its block is deleted, passed to `delete_untracked`, or has a logged put that a snapshot's list lacks. No CID with its multihash
//!   may be in the list, in the saved state, or in a snapshot with block contents that is being written. After a start, a deleted
//!   block also waits until the member has caught up. A member saves its state about once a second while deletes wait for that. A
//!   saved state that contains the bytes needs no file, so a volatile store deletes at once. If a save fails for lack of space, its
//!   deletes don't wait for the next one. A received snapshot is the saved state, so its deletes wait only until it has replaced
//!   the list.
//! - It was read, and its bytes are wrong. A verified copy is put next.
//! - It can't be read, and a pending block is put next. That block stays durable until the new copy is flushed.
//!
//! **A member is complete** when all of these hold, as `BlockTracker::blocks_until_complete` decides:
//!
//! - It has joined, no snapshot is replacing its list, and the list's table hasn't failed.
//! - Unless it started with an empty list, it has checked its store since, and has saved which blocks are missing.
//! - No block is repaired, every missing block is lost, and no pending block waits for space.
//!
//! A complete member needn't have caught up, or have a recognised store.
//!
//! **A store is recognised** if it has the label that the member last gave it, or, for a store without labels, any of
//! the first 64 blocks that it should have. The member checks that at its start, and reads the label again before it denies a
//! block. An unrecognised store may be a volume that isn't mounted. All listed blocks are then missing, and the member confirms no
//! loss. It still deletes files, and remembers those deletes. It keeps its pending blocks out of the store, unless a peer's store is recognised or they
//! reach half of their [limit](#limits). It recognises the store again once no block is
//! missing, or when the operator [accepts](blockraft_raft::RaftNode::accept_store) it. If the labelled volume returns instead, the
//! member verifies its copies, and deletes the files whose deletes that volume has missed.
//!
//! **A joining member** applies the group's past to its list alone, until it has caught up and saved that state. Puts become
//! missing blocks, and their deletes remove no file, so the files that the member has brought along stay.
//!
//! # Why no block is lost
//!
//! A snapshot for a durable member has only the list, and the member fetches what it lacks afterwards. So a member may vote
//! without having every block. These invariants keep a copy of each acknowledged block on a majority of the voters:
//!
//! 1. **A put is acknowledged once a majority has it in the log**, and an adoption once a majority of the voters is complete.
//! 2. **No member gives a copy up.** Each block in a saved state is flushed in the store, contained in that state, or recorded
//!    there as missing. Before a snapshot replaces its log, the member keeps the logged puts that the new list names as
//!    pending blocks. A failed write or flush stops the member, and its restart repeats the puts since the saved state.
//! 3. **A learner is promoted only when it is complete.**
//! 4. **A member is demoted or removed only when a majority of the remaining voters is complete.** Only
//!    [`force_remove_member`](blockraft_raft::RaftNode::force_remove_member) and a forced recovery skip this rule.
//! 5. **A block is lost only if every member lists it and has no copy.** A member that is down, still replays its log, gets a read
//!    error or has an unrecognised store confirms no loss. Each check of rule 3 or 4 makes the members ask for lost blocks again.
//! 6. **An adoption undoes no delete.** It skips blocks in the state *deleted*, and is void for a block that was deleted after it checked the store.
//!    Adoptions that release 0.6 has logged are never void.
//!
//! | invariant | checked in |
//! |---|---|
//! | 1 | for puts, Raft's commit rule; for adoptions, `until_blocks_are_replicated` in `blockraft-raft` |
//! | 2, saved states | `BlockTracker::begin_flush`; `flush_pending` for a list in memory |
//! | 2, replaced logs | `BlockStoreReplica::salvage` |
//! | 2, failures | `BlockStoreReplica::write` |
//! | 3 and 4 | `until_complete` in `blockraft-raft`, from each member's `blocks_until_complete`. It can't check a member whose wrapper doesn't forward `external_data`. |
//! | 5 | `BlockTracker::conclude`, from each member's `BlockTracker::end_read` and `BlockTracker::deny` |
//! | 6 | `OwnerTurn::is_void`, after `status_in_list` has skipped deleted blocks |
//!
//! Rules 3 and 4 use fresh reports from members that have applied all entries committed before the call. Later puts reach a
//! majority of the old voters by rule 1. A new voter that misses them and needs another snapshot has fewer copies until it has
//! fetched them, but rule 4 stops the removal of the members that have them. Complete doesn't mean that no copy has rotted since it was
//! verified, or that no power cut has torn the repair that a read started:
//! [`compare_replicas`](blockraft_raft::RaftNode::compare_replicas) reads them all.
//!
//! # Limits
//!
//! Blocks pass through the log, so a block and its CID must fit into [`COMMAND_BYTES_MAX`](blockraft_raft::COMMAND_BYTES_MAX).
//! A store states its own limits in [`CidStore::check_block`].
//!
//! Commands slow down while more than 16 MiB or 8,192 pending blocks wait for a slow store, and stop at twice that. They don't wait
//! for a full store, so that deletes get through. A member stops if more than 1 GiB is pending, or four times `max_log_bytes` if that is more. The full store of a voter
//! stops puts before that, unless a wrapper doesn't forward `external_data`.
//!
//! A snapshot has all blocks if its sender or receiver is volatile, or if a wrapper doesn't forward
//! [`external_data`](blockraft_raft::App::external_data). Both ends then need disk space for a copy, and a lost block
//! fails the transfer.

// Lets the tests include an example program that refers to this crate by name.
#[cfg(test)]
extern crate self as blockraft_raft_blocks;

mod adoption;
mod backend;
mod block_app;
mod blocks;
mod blockstore_adapter;
mod by_multihash;
mod calls;
mod cid_blocks;
mod cid_command;
mod command;
mod database;
mod decode;
mod error;
mod external;
mod failure;
mod fetch_protocol;
mod holds;
mod key;
mod labels;
mod list;
mod log_entries;
mod owner;
mod ownership_record;
mod parking;
mod read_ahead;
mod reads;
mod recent_deletes;
mod repair;
mod replica;
mod restore;
mod rows;
mod snapshot;
mod state;
pub mod suite;
mod task;
#[cfg(test)]
mod tests;
mod thread_pool;
mod threads;
mod tracker;
mod volume;
mod work;

pub use blockraft_blocks::{Block, BlockStore, CidStore, HashCode, MemoryStore, Multihash, StoreResult};
pub use bytes::Bytes;
pub use cid::Cid;

pub use adoption::outcome::{BlockAdoptionOutcome, PartialAdoption};
pub use blocks::Blocks;
pub use blockstore_adapter::BlockstoreAdapter;
pub use by_multihash::ByMultihash;
pub use calls::BlockNode;
pub use cid_blocks::CidBlocks;
pub use cid_command::{CidCommand, InvalidBlock, cid_of};
pub use command::Command;
pub use error::BlockError;
#[doc(hidden)]
pub use holds::BLOB_CHUNK_CODEC;
pub use holds::BlockHolders;
pub use state::calls::StateNode;
#[doc(hidden)]
pub use state::hashed::HashedBlock;
pub use state::{AttachedBlock, BlocksWithState, State, StateCommand, StateLogic, StateReply, Transaction};
