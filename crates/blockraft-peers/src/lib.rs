//! What the members of a Raft group do with each other besides consensus.
//!
//! An inner crate, used by `blockraft-raft` and by the block store's node. Begin with one of those.
//!
//! # The contract
//!
//! 1. Call [`set_addresses`] and [`RollbackGuard::ask_all`] before the driver starts, and give the driver a
//!    [`GuardedOutbox`].
//! 2. Hand everything from the transport's control lane to [`Requests::take`], and carry out the [`Work`].
//! 3. Run [`keep_addresses`] beside the driver.
//! 4. Store the [marks](RollbackGuard::marks) when they change, and pass them to the next start.
//!
//! The crate starts no task or thread, and reads only tokio's clock, so that a run in virtual time can be repeated.

pub mod durable_file;
pub mod founding;
pub mod guarded;
pub mod heard_starts;
pub mod known_members;
pub mod witness_file;

mod addresses;
mod answer_time;
mod desk;
mod inbox;
mod index_rounds;
mod member_changes;
mod requests;
mod rollback_guard;
mod serving;

pub use addresses::{keep_addresses, set_addresses};
pub use desk::{Desk, Place};
pub use heard_starts::HeardStarts;
pub use index_rounds::{ReadIndexAsker, confirm_rounds};
pub use member_changes::{MembersError, MembersObstacle, MembersOutcome};
pub use requests::{ReadIndexFailure, Repeat, Requests};
pub use rollback_guard::{GuardedOutbox, RollbackGuard};
pub use serving::{Forwarded, Work};
