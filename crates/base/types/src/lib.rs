//! The data types of blockraft's consensus algorithm.
//!
//! All other crates share these types:
//!
//! - identities: [`NodeId`], [`ClusterId`], [`Incarnation`]
//! - log positions: [`Term`], [`LogIndex`], [`Position`]
//! - the log itself: [`Entry`], [`EntryMetadata`]
//! - the state that must survive a restart: [`HardState`]
//! - the members of a group: [`Membership`]
//! - messages between members, one struct per RPC of the Raft paper: [`Message`]
//! - sequence numbers for a client's commands: [`RequestId`]
//!
//! The crate contains no protocol logic, reads no clock and doesn't interpret entry bodies.
//!
//! # Dependencies
//!
//! Every crate may depend on this crate, which needs no other crate of blockraft.
//!
//! # Example
//!
//! ```
//! use blockraft_types::{BodyDigest, ChainDigest, ClusterId, EntryMetadata, EntryKind, GroupId, LogIndex, Membership};
//! use blockraft_types::{Incarnation, NodeId, Position, Term};
//!
//! let membership = Membership::of_voters([(NodeId(1), Incarnation::from_bytes([7; 16]))]);
//! let genesis = ChainDigest::genesis(ClusterId::from_bytes([1; 16]), GroupId(0), &membership);
//! let body = b"put";
//! let head = EntryMetadata::chained(
//!     genesis,
//!     Position { term: Term(1), index: LogIndex(1) },
//!     EntryKind::Command,
//!     body.len() as u32,
//!     BodyDigest::of(body),
//! );
//! assert!(head.follows(genesis));
//! ```
#![no_std]

extern crate alloc;

pub mod chain;
pub mod digest;
pub mod entry;
#[doc(hidden)]
pub mod frames;
pub mod hard_state;
pub mod id;
pub mod import;
pub mod kind;
pub mod lost_tail;
pub mod membership;
pub mod membership_change;
pub mod message;
pub mod persist;
pub mod position;
pub mod request_sequencer;
pub mod role;
pub mod session;

pub use chain::ChainDigest;
pub use digest::BodyDigest;
pub use entry::{Entry, EntryMetadata};
pub use hard_state::HardState;
pub use id::{BootNonce, ClusterId, GroupId, Incarnation, NodeId, RemoteRequestId};
pub use import::ImportId;
pub use kind::EntryKind;
pub use lost_tail::LostLogTail;
pub use membership::Membership;
pub use membership_change::{MembershipChange, MembershipChangeRefusal};
pub use message::Message;
pub use persist::{PersistBatchNumber, PersistReceipt, PersistTicket};
pub use position::{LogIndex, Position, Term};
pub use request_sequencer::RequestSequencer;
pub use role::Role;
pub use session::{RequestId, SessionId, SessionSequenceNumber};

#[cfg(test)]
mod tests;
