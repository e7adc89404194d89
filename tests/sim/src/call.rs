//! The requests of nodes to the bucket, and its responses.

use core::ops::Range;

use blockraft_objects::{ObjectError, ObjectInfo};
use bytes::Bytes;
use tokio::sync::oneshot::Sender;

/// A request to the bucket.
#[derive(Clone, Debug)]
pub(crate) struct ObjectRequest {
    /// The key, or the prefix of a listing.
    pub(crate) key: String,
    pub(crate) verb: Verb,
}

#[derive(Clone, Debug)]
pub(crate) enum Verb {
    Put(Bytes),
    Get(Range<u64>),
    List,
    Delete,
}

/// The bytes of a read, and the objects of a listing.
pub(crate) type Reply = Result<(Bytes, Vec<ObjectInfo>), ObjectError>;

/// A request on its way to the bucket. It arrives even if its node has died.
#[derive(Debug)]
pub(crate) struct Flight {
    pub(crate) request: ObjectRequest,
    pub(crate) author: Author,
    /// `None` if the caller was told of a failure already.
    pub(crate) response: Option<Sender<Reply>>,
}

/// The history that a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Author {
    Group,
    /// A node after a forced recovery.
    Fork,
}

/// A response on its way to a node.
#[derive(Debug)]
pub(crate) struct Wake(pub(crate) Sender<Reply>, pub(crate) Reply);

impl Wake {
    /// The task may be gone.
    pub(crate) fn send(self) {
        drop(self.0.send(self.1));
    }
}

impl Verb {
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Put(_) => "PUT",
            Self::Get(_) => "GET",
            Self::List => "LIST",
            Self::Delete => "DELETE",
        }
    }

    pub(crate) const fn writes(&self) -> bool {
        matches!(self, Self::Put(_) | Self::Delete)
    }
}
