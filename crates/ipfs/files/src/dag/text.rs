//! How the readers of dag-cbor and dag-json treat text that isn't valid Unicode.

use std::borrow::Cow;

/// The rule for invalid text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InvalidUtf8Policy {
    /// An error: a value has to keep its text.
    Refused,
    /// Replaced by U+FFFD: links don't depend on text, and Filecoin's blocks keep bytes in text.
    Replaced,
}

impl InvalidUtf8Policy {
    /// The text of `bytes`; `None` if the text is refused.
    pub(crate) fn read(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        match self {
            Self::Refused => str::from_utf8(bytes).ok().map(Cow::Borrowed),
            Self::Replaced => Some(String::from_utf8_lossy(bytes)),
        }
    }

    /// The character in place of a lone surrogate; `None` if the text is refused.
    pub(crate) fn replacement(self) -> Option<char> {
        (self == Self::Replaced).then_some(char::REPLACEMENT_CHARACTER)
    }
}
