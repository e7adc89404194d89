//! Runs many Raft groups in one process, over one transport: one port and one secret for all of them.
//!
//! A [`Host`] owns the transport and a directory. Each [`Group`] on it is an ordinary
//! [`RaftNode`](blockraft_raft::RaftNode) with its own log, members and queues. Groups start and stop while the host
//! runs.
//!
//! # Guides
//!
//! `docs/rust/many-groups.md` in the repository builds a program, and says how to move, delete and size groups.
//!
//! # Dependencies
//!
//! The crate builds on `blockraft-raft` and `blockraft-raft-metrics`. It works with any transport, and needs none of
//! ours.
//!
//! # Design
//!
//! Two members of a group talk over a *channel*: a connection inside the connection of their hosts. A member sees its
//! channels as an ordinary [`Transport`](blockraft_transport::Transport), and checks its peers' identities as always.
//!
//! - **Sending is fair.** Channels take turns, in pieces of at most 17 KiB. The host's transport gets only as many bytes as
//!   it delivers in a round trip and ten milliseconds, so a backlog waits in its own group's queue.
//! - **Receiving never waits.** If a group's receive queue is full, its frames are dropped and its transfers refused.
//! - **Any message between hosts may be lost.** Dials are repeated, receipts are cumulative, and a piece for an unknown
//!   channel makes its sender close that channel.
//! - **A deleted group can't bootstrap again.** A host never starts a deleted member, or a lower id of its group
//!   (`registry.rs`).
//! - **Only a channel names its group.** Bootstrap, snapshot transfers, greetings and the files of a data directory
//!   have no group id.

mod channel;
mod claim;
mod error;
mod group;
mod host;
mod member;
mod message;
mod registry;
mod router;
mod state;
#[cfg(test)]
mod tests;
mod window;

pub use error::Error;
pub use group::Group;
pub use host::{Host, HostId};
