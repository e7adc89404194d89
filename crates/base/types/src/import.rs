//! The identifiers of imports.
//!
//! A client that uploads a DAG first opens an import through the log. While an import is open, no garbage is collected,
//! so blocks found in the store remain until a pin holds them.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::position::LogIndex;

/// An import, identified by the command that opened it.
///
/// The log never repeats an id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ImportId {
    /// The entry with the opening command.
    pub opened: LogIndex,
    /// The position of the command in the entry, counted from 0.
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
