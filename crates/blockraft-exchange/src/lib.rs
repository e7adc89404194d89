//! The data plane of a blockraft node: which block payloads are sent, stored, fetched and deleted.
//!
//! The Raft log orders block names; the bytes of the blocks (payloads) travel separately. [`Exchange`] decides where to
//! send payloads, when a payload counts as durable, and when to fetch or delete a block. Its invariant is *payload
//! first*: an entry enters a node's log only after all payloads of the entry are durable on the node.
//!
//! The exchange is a plain value. It does no I/O, reads no clock (time is counted in ticks), draws no random numbers,
//! and never reads payload bytes ([`Payload`]), so the same code runs in a node and in a simulator. Equal inputs
//! produce equal effects in equal order.
//!
//! The exchange is neither a store, nor a transport, nor a part of consensus: [`Effect`]s request writes, reads and
//! sends, and [`Input`]s report the results. The exchange counts no votes and commits no entries.
//!
//! # Where it stands
//!
//! Floor 1, on `blockraft-types` and `blockraft-blocks` (for names). The node runs one exchange next to its Raft
//! replica, in the same loop, and performs the effects; this part of the node is called the *shell*. Every duty has a
//! module of its own:
//!
//! ```text
//!   put at this node ──> dissemination ── lane ──> peers          push from a peer, fetched payload
//!                              │                                        │
//!                              ▼                                        ▼
//!   proposal at the leader ─> proposal ────────> ledger <──────────── arrivals
//!   entries from the leader ─> gate ───────────>   ▲  │ ▲
//!   repairs, what is missing ─> fetch              │  ▼ └── inline (bodies out of applied entries)
//!   snapshots: exports (given) and import (got)    │
//!                                     log_names, serve   reclamation
//! ```
//!
//! # Example
//!
//! In a cluster of one node, a put is ready as soon as its payload is durable, and its entry may enter the log.
//!
//! ```
//! use blockraft_blocks::{HashCode, Multihash};
//! use blockraft_exchange::{Admission, Config, Effect, Exchange, Identity, Input, Named, ProposalTicket, PutId};
//! use blockraft_types::{BootNonce, Incarnation, LogIndex, Membership, NodeId, Term};
//!
//! let me = NodeId(1);
//! let incarnation = Incarnation::from_bytes([7; 16]);
//! let identity = Identity { node: me, incarnation, boot: BootNonce(1) };
//! let mut exchange = Exchange::new(identity, Config::for_ticks_of(10))?;
//! exchange.step(Input::Membership { membership: Membership::of_voters([(me, incarnation)]) });
//! exchange.step(Input::ReplayFinished { applied: LogIndex::ZERO });
//! exchange.step(Input::Leader { term: Term(1), leader: Some(me) });
//!
//! let block = Named { name: Multihash::of(HashCode::Sha2_256, b"hello"), length: 5 };
//! exchange.step(Input::Put { op: PutId(1), payload: block });
//! assert!(matches!(exchange.take_effects()[..], [Effect::Store { payload, .. }] if payload == block));
//!
//! // The shell wrote and synced it.
//! exchange.step(Input::Stored { name: block.name, result: Ok(()) });
//! assert!(matches!(exchange.take_effects()[..], [Effect::PutReady { op: PutId(1), .. }]));
//!
//! assert_eq!(exchange.reserve_proposal(ProposalTicket(1), &[block], None), Admission::Enter);
//! # Ok::<(), blockraft_exchange::config::ConfigError>(())
//! ```
//!
//! # The owner's duties
//!
//! 1. **One loop.** One thread steps the Raft core and the exchange. Take and perform all effects after every step.
//! 2. **Durable means durable.** `Stored`, `Removed` and `Statted` report only state that survives a power cut.
//! 3. **Verify first.** Create a payload only from bytes that this node or a trusted member has hashed to the payload's
//!    name. Check bytes received under a [`BulkHeader`] against the name in the header, or against the sender's
//!    checksum. Drop bytes that fail the check (the fetch then times out).
//! 4. **Before the core sees an append**, call [`Exchange::reserve_append`] and pass only the admitted prefix on. Hold
//!    the rest, in order, until [`Effect::GateMoved`]. Report held or admitted entries that are given up as
//!    [`Input::AppendDropped`].
//! 5. **Before a proposal enters the core**, call [`Exchange::reserve_proposal`]. Close the proposal after its entry
//!    was reported as appended or refused. Close every put that was reported ready ([`Input::PutClosed`]), even if the
//!    client is gone.
//! 6. **Report the life of the log**: `Appended` and `Truncated` right after the core's step, `Persisted` with each
//!    receipt, `Applied` in order, `Compacted` only after the compaction is synced and the catalog is flushed up to the
//!    same index. Never compact beyond [`Exchange::compaction_floor`].
//! 7. **At start-up**, report the membership, every entry of the un-compacted log as `Replayed`, then applied inlined
//!    bodies as `InlineApplied` (as fast as [`Exchange::has_room_for_inline`] allows), then `ReplayFinished`. The loop
//!    may run meanwhile; only compaction and reclamation wait.
//! 8. **Answer row questions in the loop**, so that an answer reflects exactly the entries reported as `Applied` so
//!    far.
//!
//! # Errors
//!
//! No call fails. An unsuccessful put ends in [`Effect::PutFailed`], an unsuccessful proposal in
//! [`Effect::ProposalRefused`]; in either case no entry entered the log, and a retry is safe. A failed sync poisons the
//! store until the process restarts: all waiting puts and proposals are refused.
//!
//! # Limits
//!
//! Every queue has a bound in [`Config`] and is visible in [`Status`]. Memory grows with the names in the un-compacted
//! log, the staged blocks and the open puts, never with the number of blocks in the store.

pub mod config;
pub mod debt;
pub mod effect;
pub mod exchange;
pub mod identity;
pub mod input;
pub mod manifest;
pub mod message;
pub mod payload;
pub mod status;
pub mod ticket;

mod arrivals;
mod cursor_map;
mod dissemination;
mod eviction;
mod fetch;
mod fetch_window;
mod gate;
mod inline;
mod kept_log;
mod lane;
mod ledger;
mod log_names;
mod lost_blocks;
mod proposal;
mod reclamation;
mod repair;
mod room;
mod room_watch;
mod seeded_map;
mod serve;
mod shedding;
mod snapshot_exports;
mod snapshot_import;
mod tickets;
mod view;
mod write_queue;

pub use config::Config;
pub use debt::{Debt, Measure, Reserve, reserve};
pub use effect::{Admission, Effect};
pub use exchange::Exchange;
pub use identity::Identity;
pub use input::Input;
pub use ledger::record::Holder;
pub use manifest::{Chunk, Manifest, ManifestRow, Rest, Sealed};
pub use message::{BulkHeader, Message};
pub use payload::{EntryNames, Named, Payload};
pub use status::Status;
pub use ticket::{ProposalTicket, PutId};

#[cfg(test)]
mod tests;
