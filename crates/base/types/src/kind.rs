//! The purpose of an entry.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use crate::membership::Membership;

/// The purpose of an entry, as far as consensus is concerned.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum EntryKind {
    /// The no-op appended by every new leader in order to commit earlier entries (Raft paper, section 8).
    Blank,
    /// An entry whose body is passed to the state machine.
    Command,
    /// A configuration, which takes effect as soon as it is appended. The body is empty.
    Membership(Box<Membership>),
}
