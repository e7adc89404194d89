//! The name of an owner: a tenant whose pins are separate from those of all others.

use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The name of an owner: 1 to 64 ASCII letters, digits, and the signs `.`, `_`, `-` and `@`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Owner(String);

/// The error for a string that isn't a valid owner name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the name of an owner must have 1 to {OWNER_BYTES_MAX} of these characters: A-Z a-z 0-9 . _ - @")]
#[non_exhaustive]
pub struct InvalidOwner;

impl Owner {
    /// Validates an owner name.
    ///
    /// # Errors
    /// The name is empty, is too long, or contains a character that isn't allowed.
    pub fn new(name: impl Into<String>) -> Result<Self, InvalidOwner> {
        let name = name.into();
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-@".contains(&byte));
        if is_plain && (1..=OWNER_BYTES_MAX).contains(&name.len()) { Ok(Self(name)) } else { Err(InvalidOwner) }
    }

    /// The name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Owner {
    type Err = InvalidOwner;

    fn from_str(name: &str) -> Result<Self, InvalidOwner> {
        Self::new(name)
    }
}

impl TryFrom<String> for Owner {
    type Error = InvalidOwner;

    fn try_from(name: String) -> Result<Self, InvalidOwner> {
        Self::new(name)
    }
}

impl From<Owner> for String {
    fn from(owner: Owner) -> Self {
        owner.0
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

const OWNER_BYTES_MAX: usize = 64;
