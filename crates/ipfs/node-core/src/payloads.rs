//! The data plane of a blockraft node, which decides when block payloads are sent, stored, fetched and deleted.
//!
//! The Raft log orders only the multihashes of blocks; their data (the payloads) is replicated separately. [`PayloadExchange`]
//! decides where to send a payload, when it counts as durable, and when to fetch or delete it. Its invariant is
//! *payload first*: a node appends an entry to its log only after all the entry's payloads are durable on that node.
//!
//! The exchange is a deterministic state machine. It does no I/O, counts time in ticks, uses no randomness and never
//! reads the bytes of a [`Payload`], so the same code runs in a node and in the simulator.
//!
//! [`ExchangeEffect`]s ask the caller to write, read and send, and [`ExchangeInput`]s report the results. The exchange takes no part in
//! voting or in committing entries.
//!
//! # Structure
//!
//! The node runs one exchange next to its Raft replica, in the same loop, and performs the effects; this part of the
//! node is called the *shell*. Each responsibility has its own module:
//!
//! ```text
//!   put at this node ──> dissemination ── lane ──> peers          push from a peer, fetched payload
//!                              │                                        │
//!                              ▼                                        ▼
//!   proposal at the leader ─> proposal ────────> ledger <──────────── announced_payloads
//!   entries from the leader ─> gate ───────────>   ▲  │ ▲
//!   repairs, missing blocks ──> fetch              │  ▼ └── inline (bodies out of applied entries)
//!   snapshot_exports, snapshot_import              │
//!                                     log_names, serve   reclamation
//! ```
//!
//! # Snapshots
//!
//! A follower that needs dropped entries receives a snapshot of the leader's catalog, and fetches the payloads
//! separately.
//!
//! 1. **Export.** The leader opens a fixed view of its catalog, and retains all later log entries, and with them the
//!    view's payloads.
//! 2. **Transfer.** The leader sends the catalog's records in chunks, each with a digest. The follower fetches missing
//!    payloads from all peers at a limited rate, skipping those in a bucket. It writes each chunk next to its current
//!    catalog.
//! 3. **Install.** The follower syncs the payloads, flushes the new state, switches to it atomically, resets its log,
//!    and acknowledges, in that order. If a node starts with a catalog that is ahead of its log, it finishes these
//!    steps.
//!
//! The leader aborts a transfer that stalls or retains too much (`snapshot_exports.rs`).
//!
//! If no connected peer has a block, the follower fetches the rest, and requests a newer snapshot, in which the block
//! may be deleted. It installs a snapshot without a block only if all members report no copy. A snapshot with more than
//! 65,536 lost blocks is never installed.
//!
//! # Example
//!
//! In a single-node cluster, a put is ready as soon as its payload is durable, and its entry may enter the log.
//!
//! ```
//! use blockraft_blocks::{HashCode, Multihash};
//! use blockraft_node_core::payloads::{ProposalAdmissionDecision, PayloadExchangeConfig, ExchangeEffect, PayloadExchange, ProcessIdentity, ExchangeInput, BlockDescriptor, PendingProposalId, PutId};
//! use blockraft_types::{BootNonce, Incarnation, LogIndex, Membership, NodeId, Term};
//!
//! let me = NodeId(1);
//! let incarnation = Incarnation::from_bytes([7; 16]);
//! let identity = ProcessIdentity { node: me, incarnation, boot: BootNonce(1) };
//! let mut exchange = PayloadExchange::new(identity, PayloadExchangeConfig::for_ticks_of(10))?;
//! exchange.step(ExchangeInput::Membership { membership: Membership::of_voters([(me, incarnation)]) });
//! exchange.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
//! exchange.step(ExchangeInput::Leader { term: Term(1), leader: Some(me) });
//!
//! let block = BlockDescriptor { name: Multihash::of(HashCode::Sha2_256, b"hello"), length: 5 };
//! exchange.step(ExchangeInput::Put { op: PutId(1), payload: block });
//! assert!(matches!(exchange.take_effects()[..], [ExchangeEffect::Store { payload, .. }] if payload == block));
//!
//! // The shell wrote and synced it.
//! exchange.step(ExchangeInput::Stored { name: block.name, result: Ok(()) });
//! assert!(matches!(exchange.take_effects()[..], [ExchangeEffect::PutReady { op: PutId(1), .. }]));
//!
//! assert_eq!(exchange.reserve_proposal(PendingProposalId(1), &[block], None), ProposalAdmissionDecision::Enter);
//! # Ok::<(), blockraft_node_core::payloads::config::ConfigError>(())
//! ```
//!
//! # Caller requirements
//!
//! 1. **Use one loop.** Step the Raft core and the exchange on one thread, and perform all effects after every step.
//! 2. **Report only durable state.** What `Stored`, `Removed` and `Statted` report must survive a power failure.
//! 3. **Verify first.** Create a payload only from bytes whose hash this node or a trusted member has verified. Check
//!    bytes received with a [`BulkTransferHeader`] against its multihash or the sender's checksum. Drop them if the check
//!    fails; the fetch then times out.
//! 4. **Before passing an append to the core**, call [`PayloadExchange::reserve_append`] and pass only the admitted prefix.
//!    Queue the rest, in order, until [`ExchangeEffect::GateMoved`]. If you discard queued or admitted entries, report
//!    [`ExchangeInput::AppendDropped`].
//! 5. **Before passing a proposal to the core**, call [`PayloadExchange::reserve_proposal`]. Close the proposal once its entry
//!    is reported as appended or refused. Close every put that was reported ready ([`ExchangeInput::PutClosed`]), even if the
//!    client has disconnected.
//! 6. **Report log changes**: `Appended` and `Truncated` right after the core's step, `Persisted` with each receipt,
//!    and `Applied` in order. Report `Compacted` only after the compaction is synced and the catalog is flushed to the
//!    same index. Never compact beyond [`PayloadExchange::compaction_floor`].
//! 7. **At startup**, report the membership, every uncompacted entry as `Replayed`, the applied inlined bodies as
//!    `InlineApplied` (as fast as [`PayloadExchange::has_capacity_for_inline`] allows), and then `ReplayFinished`. The loop can
//!    run during the replay; only compaction and reclamation wait for it.
//! 8. **Serve catalog queries (`CheckRows`) in the loop**, so that each result reflects exactly the entries reported as
//!    `Applied`.
//!
//! # Errors
//!
//! No call fails. An unsuccessful put ends in [`ExchangeEffect::PutFailed`], an unsuccessful proposal in
//! [`ExchangeEffect::ProposalRefused`]; in either case no entry entered the log, and a retry is safe. A failed sync poisons the
//! store until the process restarts: all waiting puts and proposals are refused.
//!
//! # Limits
//!
//! Every queue has a limit in [`PayloadExchangeConfig`] and is reported in [`ExchangeStatus`]. Memory use grows with the multihashes in the
//! uncompacted log, the staged blocks and the open puts, but not with the size of the store.

pub mod config;
pub mod effect;
pub mod exchange;
pub mod identity;
pub mod input;
pub mod manifest;
pub mod message;
pub mod payload;
pub mod replication_lag;
pub mod status;
pub mod ticket;

mod announced_payloads;
mod capacity;
mod capacity_monitor;
mod cursor_map;
mod dissemination;
mod eviction;
mod fetch;
mod fetch_window;
mod gate;
mod inline;
mod lane;
mod ledger;
mod log_names;
mod lost_blocks;
mod proposal;
mod reclamation;
mod repair;
mod retained_log;
mod seeded_map;
mod serve;
mod snapshot_cleanup;
mod snapshot_exports;
mod snapshot_import;
mod tickets;
mod view;
mod write_queue;

pub use config::PayloadExchangeConfig;
pub use effect::{ExchangeEffect, ProposalAdmissionDecision};
pub use exchange::PayloadExchange;
pub use identity::ProcessIdentity;
pub use input::ExchangeInput;
pub use ledger::record::LeaseHolder;
pub use manifest::{ChunkContinuation, ManifestRow, SnapshotChunk, SnapshotManifest, SnapshotSealOutcome};
pub use message::{BulkTransferHeader, ExchangeMessage};
pub use payload::{BlockDescriptor, EntryBlocks, Payload};
pub use replication_lag::{QuorumSafetyMargin, ReplicationLag, ReplicationLagInputs, reserve};
pub use status::ExchangeStatus;
pub use ticket::{PendingProposalId, PutId};

#[cfg(test)]
mod tests;
