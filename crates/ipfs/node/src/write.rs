//! Writes: from a client's call to the entry in the log.
//!
//! # Backpressure
//!
//! | problem | what the node does |
//! |---|---|
//! | A link between nodes is slow. | A put stays open as long as its transfers could complete a quorum. The client keeps waiting while the peers receive more bytes. |
//! | A peer's disk is stalled or full. | The sender shrinks its window for that peer, down to one transfer at a time with pauses. |
//! | The local disk is stalled. | A follower keeps accepting puts. Once its write queue is full, it skips the local write and fetches those blocks later. |
//! | The local disk is full. | The node sends a payload only after it has managed to store it, and inlines small blocks instead. If the leader is full too, the put fails at once. |
//!
//! # Unresolved puts
//!
//! If a put times out unresolved, the client sends an empty delete with the same request id. Either the delete uses up
//! the id, so the put can never take effect, or the id is already used, and repeating the put returns the stored
//! response.

pub(crate) mod late_puts;
pub(crate) mod put_timer;
pub(crate) mod round_trip;
pub(crate) mod rounds;
pub(crate) mod session;
pub(crate) mod session_register;
pub(crate) mod verifier;
pub(crate) mod writer;
