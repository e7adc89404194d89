//! `RaftNode`, the public handle of a member.

use core::fmt;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_driver::RaftStats;
use blockraft_types::{LogIndex, Membership, NodeId, Role, Term};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::admission::kinds::CommandKind;
use crate::app::App;
use crate::batch::{COMMAND_BYTES_MAX, EncodedCallCommands, command_too_large};
use crate::error::{Error, ErrorKind, failed, superseded, unavailable};
use crate::external::data::ExternalData;
use crate::leadership::Leadership;
use crate::observer::RequestKind;
use crate::running_member::RunningMember;
use crate::schema::variants::kind_of;
use crate::shared::SharedMemberState;
use crate::snapshot::{append_encoded, append_readable};
use crate::storage::files::{FileStore, with_files};
use crate::writes::CallReplies;

/// A member of a group that replicates the application `A`. Every member accepts every request, whether it is the
/// leader or not.
///
/// A request waits through elections, for [`request_timeout`](crate::RaftConfig::request_timeout) at most. Clones are
/// handles of the same member, which shuts down when the last handle is dropped.
pub struct RaftNode<A: App>(Arc<NodeHandle<A>>);

struct NodeHandle<A: App> {
    shared: Arc<SharedMemberState<A>>,
}

impl<A: App> RaftNode<A> {
    pub(crate) fn new(shared: Arc<SharedMemberState<A>>) -> Self {
        Self(Arc::new(NodeHandle { shared }))
    }

    /// Replicates `command`, and returns its reply once a majority has stored it and this member has applied it.
    ///
    /// The command takes effect at most once, however often the member has to send it. Concurrent commands share log
    /// entries and syncs, in any order. Dropping the future leaves the outcome unknown.
    ///
    /// # Errors
    /// After [`ErrorKind::Unknown`] the command may take effect; after any other kind it never does.
    #[doc(alias = "propose", alias = "client_write")]
    pub fn append_entry(&self, command: A::Command) -> impl Future<Output = Result<A::Reply, Error>> + Send {
        let call = encode_call(self.shared().external.as_ref(), &command, core::iter::empty());
        self.timed_write(call, |(_, reply)| reply)
    }

    /// Replicates `commands` as a unit, and returns their replies. This is much faster than a call for each command.
    ///
    /// The commands take effect in their order, all or none, and no other command or read comes between them.
    ///
    /// # Errors
    /// As [`append_entry`](Self::append_entry). [`COMMAND_BYTES_MAX`] limits their total size, with four bytes added for
    /// each.
    #[doc(alias = "client_write_many", alias = "propose_batch")]
    pub fn append_entries(
        &self,
        commands: impl IntoIterator<Item = A::Command>,
    ) -> impl Future<Output = Result<Vec<A::Reply>, Error>> + Send {
        self.append_entries_with_extra_wait(commands, Duration::ZERO)
    }

    /// As [`append_entries`](Self::append_entries), but waits `extra_wait` beyond the request timeout before it fails
    /// with [`ErrorKind::Unknown`]. The member keeps sending the commands meanwhile, and they still take effect at most
    /// once.
    #[doc(hidden)]
    pub fn append_entries_with_extra_wait(
        &self,
        commands: impl IntoIterator<Item = A::Command>,
        extra_wait: Duration,
    ) -> impl Future<Output = Result<Vec<A::Reply>, Error>> + Send {
        let mut commands = commands.into_iter();
        let mut call = commands.next().map(|first| encode_call(self.shared().external.as_ref(), &first, commands));
        if let Some(Ok(call)) = &mut call {
            call.extras_mut().extra_wait = extra_wait;
        }
        self.write_all(call)
    }

    /// Reads a state with all commands that any member acknowledged before this call: the read is linearizable.
    ///
    /// Nothing is written to the log. Commands wait while `read` runs, and so do other tasks on the caller's thread:
    /// use [`read_blocking`](Self::read_blocking) for a database query or a long scan.
    ///
    /// # Errors
    /// [`ErrorKind::Unavailable`], or the reason why the member has stopped.
    pub async fn read<T>(&self, read: impl FnOnce(&A) -> T) -> Result<T, Error> {
        let timer = self.shared().observer.request(RequestKind::Read);
        timer.end(self.in_time(async { Ok(self.look(self.caught_up().await?, read).await) }).await)
    }

    /// As [`read`](Self::read), on a thread that may block, so that a slow read can't delay heartbeats.
    ///
    /// This member applies no commands meanwhile. For a very long read, return a handle such as a read transaction, and
    /// use it afterwards. A member [in memory](crate::Builder::in_memory) has no threads, and calls `read` directly.
    ///
    /// # Errors
    /// As [`read`](Self::read). The time that `read` itself takes is not limited.
    pub async fn read_blocking<T: Send + 'static>(
        &self,
        read: impl FnOnce(&A) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let timer = self.shared().observer.request(RequestKind::Read);
        timer.end(self.read_on_thread(read).await)
    }

    async fn read_on_thread<T: Send + 'static>(&self, read: impl FnOnce(&A) -> T + Send + 'static) -> Result<T, Error> {
        let deadline = Instant::now() + self.0.shared.request_timeout;
        let running = self.in_time(self.caught_up()).await?;
        match running.state.read_blocking(deadline.saturating_duration_since(Instant::now()), read).await {
            Some(value) => Ok(value),
            None => Err(timeout_at(deadline, self.stopped()).await.unwrap_or_else(|_| self.timed_out())),
        }
    }

    /// Waits until `found` returns a value, without a time limit.
    ///
    /// `found` sees the state of a [`read`](Self::read) first, and runs again after each group of commands or of
    /// repaired blocks. It should be quick, and may miss a state that doesn't last.
    ///
    /// # Errors
    /// The reason why the member has stopped.
    #[doc(alias = "wait", alias = "watch")]
    pub async fn wait_for<T>(&self, found: impl FnMut(&A) -> Option<T>) -> Result<T, Error> {
        self.until_stopped(async { Ok(self.caught_up().await?.state.wait_for(found).await) }).await
    }

    /// Writes a snapshot of this member now, or syncs its [`Database`](crate::Database), and returns the last entry that
    /// it covers. The log is compacted up to that entry shortly afterwards.
    ///
    /// # Errors
    /// [`ErrorKind::StorageFull`] or [`ErrorKind::Failed`] with the cause, or as [`read_stale`](Self::read_stale). Only a failed
    /// sync stops the member.
    #[doc(alias = "trigger_snapshot", alias = "compact")]
    pub async fn snapshot(&self) -> Result<LogIndex, Error> {
        let running = self.in_time(self.0.shared.running()).await?;
        let Some(flusher) = running.machine.flusher.upgrade() else { return Err(self.stopped().await) };
        let files = Arc::clone(&flusher.files);
        let flush = move |_: &dyn FileStore| {
            let anchor = running
                .save(&flusher)?
                .ok_or_else(|| io::Error::other("the application's database has postponed its sync"))?;
            running.transfers.compaction_wanted.lock().replace(anchor.position.index);
            Ok(anchor.position.index)
        };
        with_files(&files, flush).await.map_err(failed(format!("taking a snapshot in {files}")))
    }

    /// Reads this member's state without asking the others. The state may be stale, and after a crash it may be older
    /// than what an earlier read saw.
    ///
    /// # Errors
    /// [`ErrorKind::Unavailable`] before the member has a group and during a long restore, or the reason why the member
    /// has stopped.
    pub async fn read_stale<T>(&self, read: impl FnOnce(&A) -> T) -> Result<T, Error> {
        self.in_time(async { Ok(self.look(self.0.shared.running().await?, read).await) }).await
    }

    /// Adds the member that waits at `address` on an empty storage. Its id must be higher than all ids so far.
    ///
    /// Returns when the member votes. The member first receives the state, and the call waits for as long as the member
    /// stays connected. For an existing voter, the call records the address and waits for a connection. With a
    /// replicated block store, it also waits until the member [has all blocks](crate::BlockHealth::is_complete), or
    /// makes no more progress.
    ///
    /// If the transport can [tell who responds](blockraft_transport::Transport::probe) at a new address, as QUIC can,
    /// the call changes nothing if another process responds there, or if nothing responds while the member runs
    /// elsewhere. Otherwise a new member that connects to this one is added even with a wrong address. Repeat the call
    /// to correct it.
    ///
    /// If the snapshot for the new member can't be written or stored, the call fails with the cause. The member
    /// then stays a learner, and retries the transfer with pauses of up to two minutes.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] for the id of a removed member, or if another process responds at `address`.
    /// After [`ErrorKind::Unavailable`] the change may have begun: repeat the call, or remove the member.
    #[doc(alias = "add_voter")]
    pub async fn add_member(&self, id: NodeId, address: impl fmt::Display) -> Result<(), Error> {
        let address = address.to_string().trim().parse().map_err(|error| ErrorKind::Invalid.saying(error))?;
        self.until_stopped(self.with_fresh_membership().await?.add_member(id, address)).await
    }

    /// Permanently removes a member, which may be the leader or this member. The removed member stops with
    /// [`ErrorKind::Removed`].
    ///
    /// With a replicated block store, the call first waits until a majority of the remaining voters
    /// [has all blocks](crate::BlockHealth::is_complete). It fails with the reason if they make no progress for the request timeout.
    ///
    /// # Errors
    /// After [`ErrorKind::Unavailable`] the change may have begun: repeat the call.
    pub async fn remove_member(&self, id: NodeId) -> Result<(), Error> {
        if self.in_time(self.0.shared.running()).await?.store.is_none() {
            return self.force_remove_member(id).await;
        }
        let removal = async { self.with_fresh_membership().await?.remove_block_holder(id).await };
        self.removing(id, removal).await
    }

    /// As [`remove_member`](Self::remove_member), without waiting for blocks. **Blocks that only this member has are lost.**
    ///
    /// # Errors
    /// As [`remove_member`](Self::remove_member).
    pub async fn force_remove_member(&self, id: NodeId) -> Result<(), Error> {
        let running = self.in_time(self.0.shared.running()).await?;
        self.removing(id, running.remove_member(id)).await
    }

    async fn removing(&self, id: NodeId, removal: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
        match self.until_stopped(removal).await {
            Err(error) if error.kind() == ErrorKind::Removed && id == self.shared().writes.own.node => Ok(()),
            removed => removed,
        }
    }

    /// The members, with all changes that were finished before this call.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub async fn members(&self) -> Result<Membership, Error> {
        Ok(self.with_fresh_membership().await?.membership())
    }

    /// The leader, as far as this member knows.
    #[must_use]
    pub fn current_leader(&self) -> Option<NodeId> {
        self.stats().leader
    }

    /// Whether this member believes that it is the leader. Don't use the result as a lock: the others may have elected
    /// a new leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.stats().state == Role::Leader
    }

    /// Watches the leader and the term, as this member sees them.
    #[doc(alias = "LeaderCh", alias = "on_leader_change")]
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.shared.leadership.subscribe()
    }

    /// Runs `task` once in each term in which this member leads, and drops it when the member loses that role. Returns
    /// the reason when the member stops.
    ///
    /// A task starts after the member has applied the commands of all earlier terms. A deposed leader learns of that
    /// late, so two tasks can overlap: put the term into commands or external writes, and reject lower terms there.
    pub async fn while_leader<F: Future<Output = ()>>(&self, mut task: impl FnMut(Term) -> F) -> Error {
        let mut leadership = self.leadership();
        loop {
            let Leadership { is_leader, term, .. } = *leadership.borrow_and_update();
            let lead = async {
                if is_leader && self.caught_up().await.is_ok() {
                    task(term).await;
                }
                core::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                reason = self.stopped() => return reason,
                _ = leadership.changed() => {}
                () = lead => {}
            }
        }
    }

    /// This member's term.
    #[must_use]
    pub fn current_term(&self) -> Term {
        self.stats().term
    }

    /// Returns this member's Raft statistics. Before it has a group and after it has stopped, its role is reported as
    /// learner.
    #[must_use]
    pub fn stats(&self) -> RaftStats {
        self.0.shared.stats()
    }

    /// Waits until the member has stopped, and returns the reason. Later requests fail with the same error.
    pub async fn stopped(&self) -> Error {
        self.0.shared.stopped().await
    }

    /// Stops the member, and waits until its directory and its address are free. A leader transfers leadership first.
    ///
    /// Commands that were sent already have four election timeouts to get their replies. All others fail without effect.
    /// A durable block store that hangs is given up after one or two request timeouts, and stays open until its call returns.
    ///
    /// The call cancels snapshots and restores at their next write or read. After two seconds, it leaves further
    /// committed entries to the next start. It can't interrupt a call of your application, or a read.
    pub async fn shutdown(&self) {
        self.0.shared.shutdown.notify_one();
        self.stopped().await;
    }

    pub(crate) async fn until_running(&self) -> Result<(), Error> {
        self.0.shared.running().await.map(drop)
    }

    pub(crate) fn shared(&self) -> &SharedMemberState<A> {
        &self.0.shared
    }

    /// Writes `call`, and converts its replies with `finish`. A further future for the conversion would need space for
    /// another copy of `call`.
    async fn timed_write<T>(
        &self,
        call: Result<EncodedCallCommands, Error>,
        finish: impl FnOnce(CallReplies<A::Reply>) -> T,
    ) -> Result<T, Error> {
        let timer = self.shared().observer.request(RequestKind::Write);
        let replies = self.write(call).await;
        timer.end(replies).map(finish)
    }

    async fn write(&self, call: Result<EncodedCallCommands, Error>) -> Result<CallReplies<A::Reply>, Error> {
        let call = call?;
        let shared = self.shared();
        let unless_fenced = |kind| shared.superseded_by().map_or(Ok(()), |by| Err(superseded(kind, by)));
        unless_fenced(ErrorKind::Unavailable)?;
        let deadline = Instant::now() + shared.request_timeout;
        let version = call.version;
        if version > 0 {
            // Wait until the group has reached the version that the commands need. The future is boxed, so that this
            // rare path doesn't enlarge the future of every write.
            Box::pin(self.in_time(async { shared.running().await?.require_version(version).await })).await?;
        }
        if shared.external.is_some() {
            let running = match self.if_running() {
                Some(running) => running,
                None => Box::pin(self.in_time(shared.running())).await?,
            };
            if let Some(full) = running.member_with_full_volume() {
                Box::pin(self.in_time(running.refuse_growth(&call, full))).await?;
            }
        }
        if !shared.schema.members.accepts_all() {
            let commands: Vec<_> = call.commands().collect();
            let check = async { shared.running().await?.require_commands(&shared.schema.members, &commands).await };
            Box::pin(self.in_time(check)).await?;
        }
        if call.adds_blocks {
            let running = match self.if_running() {
                Some(running) => running,
                None => Box::pin(self.in_time(shared.running())).await?,
            };
            if running.admit_blocks()? {
                Box::pin(self.until_stopped(running.until_a_store_is_recognised(deadline))).await?;
            }
        }
        let replies = shared.writes.write(call, deadline).await.map_err(|error| shared.explain(error))?;
        unless_fenced(ErrorKind::Unknown).map(|()| replies)
    }

    async fn write_all(&self, call: Option<Result<EncodedCallCommands, Error>>) -> Result<Vec<A::Reply>, Error> {
        let Some(call) = call else { return Ok(Vec::new()) };
        let (mut replies, last) = self.timed_write(call, core::convert::identity).await?;
        replies.push(last);
        Ok(replies)
    }

    fn timed_out(&self) -> Error {
        self.0.shared.explain(unavailable())
    }

    pub(crate) async fn caught_up(&self) -> Result<Arc<RunningMember<A>>, Error> {
        let running = self.0.shared.running().await?;
        running.catch_up().await;
        Ok(running)
    }

    /// Runs `read` on the state. Never returns after a failure of the application: the member then stops, and the stop
    /// reports the reason.
    async fn look<T>(&self, running: Arc<RunningMember<A>>, read: impl FnOnce(&A) -> T) -> T {
        if let Some(value) = running.state.read(read).await {
            return value;
        }
        core::future::pending().await
    }

    pub(crate) async fn in_time<T>(&self, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        timeout(self.0.shared.request_timeout, self.until_stopped(request)).await.map_err(|_| self.timed_out())?
    }

    pub(crate) async fn until_stopped<T>(&self, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        tokio::select! {
            biased;
            result = request => result,
            reason = self.stopped() => Err(reason),
        }
    }
}

/// Encodes the commands of one call, and records what they require of the members. Refuses a command that can't be
/// decoded again, since it would stop every member.
fn encode_call<A: App>(
    external: Option<&ExternalData<A, A::Command>>,
    first: &A::Command,
    later: impl Iterator<Item = A::Command>,
) -> Result<EncodedCallCommands, Error> {
    let mut call = EncodedCallCommands::new();
    call.kind = append_command::<A>(&mut call, external, first)?;
    for command in later {
        let split = call.bytes.len();
        call.extras_mut().splits.push(split);
        let kind = append_command::<A>(&mut call, external, &command)?;
        call.extras_mut().later_kinds.push(kind);
    }
    Ok(call)
}

/// Appends the encoded `command` to `call`, and returns its kind. A command that is too large is refused before it is
/// copied.
fn append_command<A: App>(
    call: &mut EncodedCallCommands,
    external: Option<&ExternalData<A, A::Command>>,
    command: &A::Command,
) -> Result<CommandKind, Error> {
    let position = call.splits().len();
    // Ignore a serialization error while measuring the size, since the encoding below reports the same error.
    let size = call.size() + postcard::serialized_size(command).unwrap_or(0);
    if size > COMMAND_BYTES_MAX {
        return Err(match position {
            0 => command_too_large(size),
            fit => ErrorKind::TooLarge.saying(format_args!(
                "only {fit} of the commands fit the limit of {COMMAND_BYTES_MAX} bytes: use several calls"
            )),
        });
    }
    if let Some(data) = external {
        data.check(command).map_err(|error| ErrorKind::Invalid.saying(error))?;
    }
    let bytes = core::mem::take(&mut call.bytes);
    let encoded = if let Some(original) = external.and_then(|data| data.original(command)) {
        call.extras_mut().originals.push((position, original));
        append_encoded(command, bytes)
    } else {
        append_readable(command, bytes)
    };
    call.bytes = encoded.map_err(|error| ErrorKind::Invalid.saying(error))?;
    call.adds_blocks = call.adds_blocks || external.is_some_and(|data| data.adds_blocks(command));
    call.version = call.version.max(A::command_version(command));
    Ok(kind_of(command))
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

impl<A: App> Drop for NodeHandle<A> {
    fn drop(&mut self) {
        self.shared.shutdown.notify_one();
    }
}
