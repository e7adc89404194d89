//! A broken promise in a history.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::history::{Key, Operation};

/// A broken promise, with the operations as evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The broken promise.
    pub fault: Fault,
    /// The affected block, if any.
    pub key: Option<Key>,
    /// A description for people.
    pub what: String,
    /// The contradicting operations, in the order of their invocations.
    pub evidence: Vec<Operation>,
}

/// The kinds of broken promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// An acknowledged block is gone without a delete.
    Lost,
    /// A deleted block is back without another put.
    Resurrected,
    /// A node served bytes that are not the block's.
    Wrong,
    /// No order of the operations explains the responses.
    NotLinearizable,
    /// A response contradicts its own position.
    Position,
    /// A `Confirmed` response broke its promise.
    Confirmed,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lost => "lost",
            Self::Resurrected => "resurrected",
            Self::Wrong => "wrong bytes",
            Self::NotLinearizable => "not linearizable",
            Self::Position => "position contradicted",
            Self::Confirmed => "confirmed read broke its promise",
        })
    }
}
