//! How the readers of dag-cbor and dag-json treat text that isn't valid Unicode.

use std::borrow::Cow;

/// How a reader handles strings that aren't valid UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InvalidUtf8Policy {
    /// Invalid text is an error. Used when decoding values, whose strings must not be altered.
    Refused,
    /// Invalid text is replaced by U+FFFD. Used for link extraction, which doesn't depend on strings: Filecoin's blocks
    /// store binary data in them.
    Replaced,
}

impl InvalidUtf8Policy {
    /// Decodes `bytes` as UTF-8; `None` if they are invalid and the policy is `Refused`.
    pub(crate) fn read(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        match self {
            Self::Refused => str::from_utf8(bytes).ok().map(Cow::Borrowed),
            Self::Replaced => Some(String::from_utf8_lossy(bytes)),
        }
    }

    /// The character that replaces an unpaired UTF-16 surrogate; `None` if the policy is `Refused`.
    pub(crate) fn replacement(self) -> Option<char> {
        (self == Self::Replaced).then_some(char::REPLACEMENT_CHARACTER)
    }
}
