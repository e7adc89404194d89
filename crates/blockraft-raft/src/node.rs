//! The handle of a member.

use core::fmt;
use std::sync::Arc;

use blockraft_driver::RaftStats;
use blockraft_types::{Membership, NodeId, Role, Term};
use tokio::time::{Instant, timeout};

use crate::app::App;
use crate::batch::COMMAND_BYTES_MAX;
use crate::error::{Error, ErrorKind, unavailable};
use crate::running::Running;
use crate::shared::Shared;
use crate::snapshot::encode_readable;

/// A member of a group that replicates the application `A`. Any member takes any request.
///
/// A request waits through elections, for [`request_timeout`](crate::RaftConfig::request_timeout) at most. Clones are
/// handles of the same member, which shuts down when the last handle is dropped.
pub struct RaftNode<A: App>(Arc<Handle<A>>);

struct Handle<A: App> {
    shared: Arc<Shared<A>>,
}

impl<A: App> RaftNode<A> {
    pub(crate) fn new(shared: Arc<Shared<A>>) -> Self {
        Self(Arc::new(Handle { shared }))
    }

    /// Replicates `command`, and returns its reply once a majority has stored it and this member has applied it.
    ///
    /// The command takes effect at most once, however often the member has to send it. Concurrent commands share log
    /// entries and syncs, in any order. Dropping the future leaves the outcome open.
    ///
    /// # Errors
    /// After [`ErrorKind::Unknown`] the command may take effect; after any other kind it never does.
    #[doc(alias = "propose", alias = "client_write")]
    pub fn append_entry(&self, command: A::Command) -> impl Future<Output = Result<A::Reply, Error>> + Send {
        let (shared, bytes) = (&self.0.shared, checked_bytes::<A>(&command));
        async move { shared.writes.write(bytes?, Instant::now() + shared.request_timeout).await }
    }

    /// Reads a state with all commands that any member answered before this call: the read is linearizable.
    ///
    /// Nothing is written to the log. Commands wait while `read` runs.
    ///
    /// # Errors
    /// [`ErrorKind::Unavailable`], or the reason of a stop.
    pub async fn read<T>(&self, read: impl FnOnce(&A) -> T) -> Result<T, Error> {
        self.in_time(async { Ok(self.look(self.caught_up().await?, read).await) }).await
    }

    /// Reads this member's state without asking the others. The state may be old, and after a restart older than before.
    ///
    /// # Errors
    /// [`ErrorKind::Unavailable`] before the member has a group and during a long restore, or the reason of a stop.
    pub async fn read_stale<T>(&self, read: impl FnOnce(&A) -> T) -> Result<T, Error> {
        self.in_time(async { Ok(self.look(self.0.shared.running().await?, read).await) }).await
    }

    /// Adds the member that waits at `address` on an empty storage. Its id must be higher than all ids so far.
    ///
    /// Returns when the member votes. The member first receives the state, and the call waits for as long as the member
    /// stays connected. For a present voter, the call records the address and waits for a connection.
    ///
    /// # Errors
    /// After [`ErrorKind::Unavailable`] the change may have begun: repeat the call, or remove the member.
    #[doc(alias = "add_voter")]
    pub async fn add_member(&self, id: NodeId, address: impl fmt::Display) -> Result<(), Error> {
        let address = address.to_string().trim().parse().map_err(|error| ErrorKind::Invalid.saying(error))?;
        self.until_stopped(self.in_time(self.caught_up()).await?.add_member(id, address)).await
    }

    /// Removes a member for ever, also the leader or this member. The member stops with [`ErrorKind::Removed`].
    ///
    /// # Errors
    /// After [`ErrorKind::Unavailable`] the change may have begun: repeat the call.
    pub async fn remove_member(&self, id: NodeId) -> Result<(), Error> {
        let running = self.in_time(self.0.shared.running()).await?;
        match self.until_stopped(running.remove_member(id)).await {
            Err(error) if error.kind() == ErrorKind::Removed && id == running.driver.node() => Ok(()),
            removed => removed,
        }
    }

    /// The members, with all changes that were finished before this call.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub async fn members(&self) -> Result<Membership, Error> {
        Ok(self.in_time(self.caught_up()).await?.membership())
    }

    /// The leader, as far as this member knows.
    #[must_use]
    pub fn current_leader(&self) -> Option<NodeId> {
        self.stats().leader
    }

    /// Whether this member takes itself for the leader. The answer is no lock: the others may have elected a new leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.stats().state == Role::Leader
    }

    /// This member's term.
    #[must_use]
    pub fn current_term(&self) -> Term {
        self.stats().term
    }

    /// This member's view of itself. Without a group and after a stop, the state is that of a learner.
    #[must_use]
    pub fn stats(&self) -> RaftStats {
        self.0.shared.stats()
    }

    /// Waits until the member has stopped, and returns the reason. Later requests fail with the same error.
    pub async fn stopped(&self) -> Error {
        self.0.shared.stopped().await
    }

    /// Stops the member, and waits until its directory and its address are free. A leader hands over first.
    ///
    /// Commands that were sent already have four election timeouts to get their replies. All others fail without effect.
    pub async fn shutdown(&self) {
        self.0.shared.shutdown.notify_one();
        self.stopped().await;
    }

    pub(crate) async fn until_running(&self) -> Result<(), Error> {
        self.0.shared.running().await.map(drop)
    }

    async fn caught_up(&self) -> Result<Arc<Running<A>>, Error> {
        let running = self.0.shared.running().await?;
        running.catch_up().await;
        Ok(running)
    }

    /// Never returns after a failure of the application: the stop follows, and has the reason.
    async fn look<T>(&self, running: Arc<Running<A>>, read: impl FnOnce(&A) -> T) -> T {
        if let Some(value) = running.state.read(read).await {
            return value;
        }
        core::future::pending().await
    }

    async fn in_time<T>(&self, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        timeout(self.0.shared.request_timeout, self.until_stopped(request)).await.map_err(|_| unavailable())?
    }

    async fn until_stopped<T>(&self, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        tokio::select! {
            biased;
            result = request => result,
            reason = self.stopped() => Err(reason),
        }
    }
}

/// Encodes a command. In the log, a command that can't be decoded would stop every member.
fn checked_bytes<A: App>(command: &A::Command) -> Result<Vec<u8>, Error> {
    let bytes = encode_readable(command).map_err(|error| ErrorKind::Invalid.saying(error))?;
    if COMMAND_BYTES_MAX < bytes.len() {
        let text = format!("the command has {} bytes, and the limit is {COMMAND_BYTES_MAX}: split it", bytes.len());
        return Err(ErrorKind::TooLarge.saying(text));
    }
    Ok(bytes)
}

impl<A: App> Clone for RaftNode<A> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<A: App> fmt::Debug for RaftNode<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RaftNode").field(&self.stats()).finish()
    }
}

impl<A: App> Drop for Handle<A> {
    fn drop(&mut self) {
        self.shared.shutdown.notify_one();
    }
}
