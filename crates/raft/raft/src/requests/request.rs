//! A command with a client's request id.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::requests::stamp::Stamp;
use crate::snapshot::encode;

/// A command for a [`Deduplicated`](crate::Deduplicated) application.
///
/// `command.into()` makes a request without an id, which is executed every time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request<C> {
    format: Format,
    pub(super) key: Option<Key>,
    pub(super) command: C,
}

impl<C: Serialize> Request<C> {
    /// A request that takes effect once, if its retries come while [its id is remembered](crate::Deduplicated): for a minute
    /// at least.
    ///
    /// `id` has 1 to 128 bytes and is unique across all clients, such as a UUID. For clients that may retry much later,
    /// use [`since`](Self::since).
    #[must_use]
    pub fn new(id: impl AsRef<[u8]>, command: C) -> Self {
        Self::with_id(None, id.as_ref(), command)
    }

    /// A request that never takes effect twice. A retry that comes too late gets [`RequestError::Expired`].
    ///
    /// `mark` is a [`request_mark`](crate::Deduplicated::request_mark) that the client saw before its first attempt.
    /// Every retry must carry the same mark.
    #[must_use]
    pub fn since(mark: u64, id: impl AsRef<[u8]>, command: C) -> Self {
        Self::with_id(Some(mark), id.as_ref(), command)
    }

    fn with_id(mark: Option<u64>, id: &[u8], command: C) -> Self {
        // Ignore an encoding error here, since `append_entry` reports it.
        let fingerprint = xxh3_64(&encode(&command).unwrap_or_default());
        Self { format: Format, key: Some(Key { id: id.into(), fingerprint, mark, stamp: None }), command }
    }

    /// Compares attempts by `content`, such as an HTTP request's path and body, instead of by the encoded command.
    ///
    /// Use it if the command contains something that differs between attempts, such as the server's time.
    #[must_use]
    pub fn with_fingerprint(self, content: impl AsRef<[u8]>) -> Self {
        Self { key: self.key.map(|key| Key { fingerprint: xxh3_64(content.as_ref()), ..key }), ..self }
    }

    /// The application's command.
    pub const fn command(&self) -> &C {
        &self.command
    }
}

impl<C> From<C> for Request<C> {
    fn from(command: C) -> Self {
        Self { format: Format, key: None, command }
    }
}

/// Why a [`Request`] has no reply. The attempt that got this error changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The id is empty or too long.
    #[error("a request id must have 1 to {ID_BYTES_MAX} bytes")]
    InvalidId,
    /// The mark passed to `Request::since` is higher than any that this group has issued. It may be from another group,
    /// or newer than a restored backup.
    #[error("this group hasn't issued the request mark: get a new mark")]
    InvalidMark,
    /// The id belongs to a different command.
    #[error("the request id was used for a different command: use a new id")]
    Conflict,
    /// Ids that were used since the mark have been forgotten, so an earlier attempt may have taken effect.
    #[error("the request mark has expired: check whether an earlier attempt took effect, then get a new mark")]
    Expired,
    /// An earlier attempt took effect, but its reply was evicted, was too large or can't be decoded.
    #[error("the request already took effect, but its reply is no longer available: read the current state")]
    ReplyDropped,
    /// The request id is new, but the group already remembers the maximum number of ids, and none is old enough to be
    /// forgotten.
    #[error("the group has too many recent request ids: repeat the request later")]
    Overloaded,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Key {
    pub(super) id: Box<[u8]>,
    /// A hash of the command, which detects an id that is reused for a different one. The sender computes it, because
    /// members could re-encode a decoded hash map in different orders.
    pub(super) fingerprint: u64,
    pub(super) mark: Option<u64>,
    /// The request's position in the log. `None` unless the request was decoded from a log entry.
    #[serde(skip, default = "Stamp::current")]
    pub(super) stamp: Option<Stamp>,
}

/// A prefix that keeps a bare command in an older log from being misread as a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "[u8; 4]", try_from = "[u8; 4]")]
struct Format;

impl From<Format> for [u8; 4] {
    fn from(_: Format) -> Self {
        FORMAT
    }
}

impl TryFrom<[u8; 4]> for Format {
    type Error = &'static str;

    fn try_from(bytes: [u8; 4]) -> Result<Self, Self::Error> {
        (bytes == FORMAT).then_some(Self).ok_or("the command isn't a `Request`")
    }
}

pub(super) const ID_BYTES_MAX: usize = 128;

/// The prefix of every encoded `Request`. An application without `Deduplicated` reads it as enum variant 14,719, and
/// stops. The last byte is the format version.
const FORMAT: [u8; 4] = *b"\xffrq\x01";
