//! A client session: numbers the writes, and repeats a write until its outcome is known.

use core::future::Future;
use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Block, Multihash};
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{RequestId, SessionId};
use tokio::time::sleep;

use crate::node::Node;
use crate::read_response::Written;
use crate::write::session_register::PendingSessionWrites;

/// A session whose writes are carried out once, even if responses are lost.
///
/// Where a write through the [node](Node) would end with an unknown outcome, a session repeats the write until the
/// outcome of its execution is known. Use a session from any task. Clones share the session, and may write
/// concurrently.
///
/// A cluster keeps a limited number of sessions, and expires the least recently used one. Open one session per
/// application, not per write, and another after [`WriteError::SessionExpired`].
///
/// # Examples
/// ```
/// use blockraft_blocks::Multihash;
/// use blockraft_node::{Node, Outcome, Session, WriteError};
///
/// /// Whether it was this call that deleted the block: true for one of all callers, also if a response is lost.
/// async fn take(node: &Node, block: Multihash) -> Result<bool, WriteError> {
///     let session = Session::open(node).await?;
///     Ok(session.delete(block).await?.outcome == Outcome::Deleted)
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Session {
    node: Node,
    register: Arc<PendingSessionWrites>,
}

impl Session {
    /// Opens a session through `node`.
    ///
    /// Dropping the future may leave an unused session, which expires in time.
    ///
    /// # Errors
    /// As [`Node::open_session`].
    pub async fn open(node: &Node) -> Result<Self, WriteError> {
        Ok(Self { node: node.clone(), register: Arc::new(PendingSessionWrites::new(node.open_session().await?)) })
    }

    /// The session's id.
    #[must_use]
    pub fn id(&self) -> SessionId {
        self.register.session()
    }

    /// Puts a block, as [`Node::put_in`] does, and waits until the outcome is known.
    ///
    /// For a shorter wait, use a timeout.
    ///
    /// Dropping the future leaves the outcome undecided until the next write of the session is done. By then the put
    /// has happened or never will.
    ///
    /// # Errors
    /// See [`WriteError`]. [`Unknown`](WriteError::Unknown) is returned only if the node stops, or the session expires,
    /// before the outcome is known.
    pub async fn put(&self, block: Block) -> Result<Written, WriteError> {
        self.write(|request_id| self.node.put_in(request_id, block.clone())).await
    }

    /// Deletes a block, and waits until the outcome is known.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn delete(&self, multihash: Multihash) -> Result<Written, WriteError> {
        self.write(|request_id| self.node.delete_in(request_id, multihash)).await
    }

    async fn write<F>(&self, ask: impl Fn(RequestId) -> F) -> Result<Written, WriteError>
    where
        F: Future<Output = Result<Written, WriteError>>,
    {
        let begun = self.register.begin(1).await;
        let mut left_open = None;
        loop {
            match ask(begun.request_id()).await {
                Err(WriteError::Unknown { reason }) => left_open = Some(reason),
                // Keep retrying: this attempt certainly did nothing, but an earlier one may have succeeded.
                Err(WriteError::NotProposed { .. }) if left_open.is_some() => {}
                Err(error) => return Err(left_open.map_or(error, |reason| WriteError::Unknown { reason })),
                Ok(written) => return Ok(written),
            }
            sleep(PAUSE).await;
        }
    }
}

/// Pause before a write with unknown outcome is repeated: long enough to find a leader within a few attempts.
const PAUSE: Duration = Duration::from_millis(50);
