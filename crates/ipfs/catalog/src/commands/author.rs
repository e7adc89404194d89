//! The owner that issues a command, and the time at which it does.

use serde::{Deserialize, Serialize};

use crate::owners::owner::Owner;

/// The author of a [command](crate::RequestCommand::by). Times are milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CommandAuthor {
    /// The owner whose pins the command concerns.
    pub owner: Option<Owner>,
    /// The creation time to record if the command creates a pin.
    pub time: u64,
    /// The expiry time to record if the command creates a pin. If the pin exists, it gets the later of its own expiry
    /// and this one.
    pub expires: Option<u64>,
}

impl CommandAuthor {
    /// An author whose pins don't expire.
    #[must_use]
    pub const fn new(owner: Option<Owner>, time: u64) -> Self {
        Self { owner, time, expires: None }
    }
}
