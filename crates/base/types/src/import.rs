//! The identifiers of imports.
//!
//! A client that uploads a DAG first opens an import through the log. While an import is open, no garbage is collected,
//! so blocks found in the store aren't removed before the client has pinned them.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::position::LogIndex;

/// The id of an import: the place in the log of the command that opened it.
///
/// Ids are therefore never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ImportId {
    /// The index of the log entry with the command that opened the import.
    pub opened: LogIndex,
    /// The position, among the commands of that log entry, of the command that opened the import, counted from 0.
    pub number: u32,
}

impl fmt::Display for ImportId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.opened, self.number)
    }
}

impl fmt::Debug for ImportId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "import {self}")
    }
}
