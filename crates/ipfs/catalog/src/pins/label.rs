//! Short strings, such as the names of pins and references.

use core::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// A text of at most [`LABEL_BYTES_MAX`] bytes of UTF-8; may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Label(String);

/// The error for a string that is too long for a `Label`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a name or metadata text of {bytes} bytes exceeds the limit of {LABEL_BYTES_MAX} bytes")]
pub struct LabelTooLong {
    /// The length of the text in bytes.
    pub bytes: usize,
}

impl Label {
    /// Creates a label after checking the length of `text`.
    ///
    /// # Errors
    /// The text has more than [`LABEL_BYTES_MAX`] bytes.
    pub fn new(text: impl Into<String>) -> Result<Self, LabelTooLong> {
        let text = text.into();
        if text.len() > LABEL_BYTES_MAX { Err(LabelTooLong { bytes: text.len() }) } else { Ok(Self(text)) }
    }

    /// The text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for Label {
    type Error = LabelTooLong;

    fn try_from(text: String) -> Result<Self, LabelTooLong> {
        Self::new(text)
    }
}

impl From<Label> for String {
    fn from(label: Label) -> Self {
        label.0
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The maximum number of bytes of a label.
pub const LABEL_BYTES_MAX: usize = 255;
