//! What the tasks of a node ask of their world, and the answers.

use core::fmt;
use core::ops::Range;
use core::time::Duration;

use blockraft_blocks::Block;
use blockraft_catalog::PinId;
use blockraft_exchange::{Exchange, Named};
use blockraft_member::payload::BlockPayload;
use blockraft_member::write_course::Done;
use blockraft_objects::{ObjectError, ObjectInfo};
use bytes::Bytes;
use tokio::sync::oneshot::Sender;

use crate::law::Verdict;
use crate::marks::Mark;
use crate::upkeep::library::Change;
use crate::wanted::Wanted;

/// A request of a task. A dropped sender means failure.
#[derive(Debug)]
pub(crate) enum Call {
    Sleep(Duration, Sender<()>),
    /// Waits for a drawn time, as for another thread.
    Yield(Sender<()>),
    Ask(Box<Wanted>, Sender<Option<Done>>),
    /// Applies a read index.
    CatchUp(Sender<Option<Done>>),
    /// Repairs a copy, with a good copy at hand or from a peer.
    Repair(Named, Option<Block>, Sender<()>),
    Plane(PlaneCall),
    Object(ObjectRequest, Sender<Reply>),
    /// The cold read for a client's request has ended.
    Read(u64, Result<Option<Block>, blockraft_cold::ColdError>),
    /// A user is told that the pin is complete.
    Pinned(PinId),
    /// A user is told that a change of the folders has taken effect.
    Changed(Change),
    Judge(Verdict),
    Meet(Mark),
}

/// A call of the data plane, in a turn of the node's loop.
pub(crate) struct PlaneCall(pub(crate) Box<PlaneWork>);

type PlaneWork = dyn FnOnce(&mut Exchange<BlockPayload>) + Send;

/// A request to the bucket.
#[derive(Clone, Debug)]
pub(crate) struct ObjectRequest {
    /// The key, or the folder of a listing.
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
    pub(crate) answer: Option<Sender<Reply>>,
}

/// The history that a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Author {
    Group,
    /// A node after a forced recovery.
    Fork,
}

/// The end of a task's wait.
#[derive(Debug)]
pub(crate) enum Wake {
    Timer(Sender<()>),
    Reply(Sender<Reply>, Reply),
}

impl Wake {
    /// The task may be gone.
    pub(crate) fn send(self) {
        match self {
            Self::Timer(answer) => answer.send(()).unwrap_or(()),
            Self::Reply(answer, reply) => drop(answer.send(reply)),
        }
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

impl fmt::Debug for PlaneCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PlaneCall")
    }
}
