//! A length-limited list of block multihashes, for use in a command.

use blockraft_blocks::Multihash;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The multihashes of at most [`NAMES_MAX`] blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "Vec<Multihash>", try_from = "Vec<Multihash>")]
pub struct Names(Vec<Multihash>);

/// The error for a list with more block multihashes than one command may contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a command may refer to at most {NAMES_MAX} blocks")]
pub struct TooManyNames;

impl Names {
    /// Wraps a list of multihashes after checking its length.
    ///
    /// # Errors
    /// The list has more than [`NAMES_MAX`] multihashes.
    pub fn new(names: Vec<Multihash>) -> Result<Self, TooManyNames> {
        if names.len() > NAMES_MAX { Err(TooManyNames) } else { Ok(Self(names)) }
    }

    /// Splits the multihashes into lists of at most [`NAMES_MAX`].
    pub fn lists(names: &[Multihash]) -> impl Iterator<Item = Self> {
        names.chunks(NAMES_MAX).map(|names| Self(names.to_vec()))
    }

    /// The multihashes in the list.
    #[must_use]
    pub fn as_slice(&self) -> &[Multihash] {
        &self.0
    }
}

impl TryFrom<Vec<Multihash>> for Names {
    type Error = TooManyNames;

    fn try_from(names: Vec<Multihash>) -> Result<Self, TooManyNames> {
        Self::new(names)
    }
}

impl From<Names> for Vec<Multihash> {
    fn from(names: Names) -> Self {
        names.0
    }
}

/// The maximum number of block multihashes in one command.
pub const NAMES_MAX: usize = 1_024;
