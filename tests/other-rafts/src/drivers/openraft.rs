//! Three nodes of openraft, over the leanest log that openraft allows.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::future::Future;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use anyhow::{Context, Result};
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::alias::{DefaultEntryOf, EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::entry::RaftEntry;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::impls::leader_id_adv::LeaderId;
use openraft::impls::{BoxedErrorSource, ChangeMembers, InlineBatch, Membership, OneshotResponder, TokioRuntime};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse, WriteOption};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{
    Config, EntryPayload, LogState, Raft, RaftLogReader, RaftNetworkFactory, RaftNetworkV2, RaftSnapshotBuilder,
    RaftTypeConfig, SnapshotPolicy, Vote,
};

use crate::drivers::{APPEND_ENTRIES_MAX, ELECTION, Group, LOG_ENTRIES_MAX, Tally};

/// The defaults of openraft, with the cheapest ways to respond.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Types;

impl RaftTypeConfig for Types {
    type D = Command;
    type R = ();
    type NodeId = u64;
    type Node = ();
    type Term = u64;
    type Membership = Membership<u64, ()>;
    type MembershipEdit = ChangeMembers<u64, ()>;
    type Payload = EntryPayload<Command, Self::Membership>;
    type LeaderId = LeaderId<u64, u64>;
    type Vote = Vote<Self::LeaderId>;
    type Entry = DefaultEntryOf<Self>;
    type Responder<T>
        = OneshotResponder<Self, T>
    where
        T: Send + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: Send + 'static;
    type AsyncRuntime = TokioRuntime;
    type ErrorSource = BoxedErrorSource;
}

type Node = Raft<Types, Counter>;
type Nodes = Arc<OnceLock<[Node; 3]>>;

#[derive(Clone, Debug)]
struct Command(Bytes);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

#[derive(Clone)]
pub(crate) struct Theirs {
    nodes: Nodes,
}

impl Group for Theirs {
    async fn start(tallies: [Tally; 3]) -> Result<Self> {
        let config = Config {
            max_payload_entries: APPEND_ENTRIES_MAX,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(LOG_ENTRIES_MAX),
            // With the defaults, a pause of the machine of 300 ms ends the leader's lease, and with it the measurement.
            election_timeout_min: 2_000,
            election_timeout_max: 3_000,
            ..Config::default()
        };
        let config = Arc::new(config.validate()?);
        let nodes = Nodes::default();
        let mut started = Vec::new();
        for (id, tally) in (0..).zip(tallies) {
            let machine = Counter { tally, state: Arc::default() };
            started.push(Raft::new(id, Arc::clone(&config), Calls(Arc::clone(&nodes)), Log::default(), machine).await?);
        }
        let started = <[Node; 3]>::try_from(started).ok().context("three nodes were started")?;
        let [first, ..] = nodes.get_or_init(|| started);
        first.initialize(BTreeSet::from([0, 1, 2])).await?;
        first.wait(Some(ELECTION)).current_leader(0, "the first node campaigns").await?;
        // A new leader refuses writes until a quorum has responded. Index 1 is its first entry.
        first.wait(Some(ELECTION)).applied_index_at_least(Some(1), "the leader's first entry is committed").await?;
        Ok(Self { nodes })
    }

    async fn propose(&self, command: Bytes) -> Result<()> {
        let [leader, ..] = self.nodes.get().context("the nodes run")?;
        leader.client_write(Command(command)).await?;
        Ok(())
    }

    async fn propose_many(&self, commands: Vec<Bytes>) -> Result<()> {
        let [leader, ..] = self.nodes.get().context("the nodes run")?;
        let mut results = leader.client_write_many(commands.into_iter().map(Command), WriteOption::default()).await?;
        while let Some(result) = results.next().await {
            result??;
        }
        Ok(())
    }

    async fn stop(self) -> Result<()> {
        for node in self.nodes.get().into_iter().flatten() {
            node.shutdown().await?;
        }
        Ok(())
    }
}

/// Hands messages over by function calls.
#[derive(Clone)]
struct Calls(Nodes);

struct Line {
    nodes: Nodes,
    to: usize,
}

impl RaftNetworkFactory<Types> for Calls {
    type Network = Line;

    async fn new_client(&mut self, target: u64, (): &()) -> Line {
        Line { nodes: Arc::clone(&self.0), to: target as usize }
    }
}

impl Line {
    fn node(&self) -> Result<&Node, Unreachable<Types>> {
        let node = self.nodes.get().and_then(|nodes| nodes.get(self.to));
        node.ok_or_else(|| unreachable(&io::Error::other("it hasn't started")))
    }
}

fn unreachable(error: &(impl core::error::Error + 'static)) -> Unreachable<Types> {
    Unreachable::new(error)
}

impl RaftNetworkV2<Types> for Line {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        self.node()?.append_entries(request).await.map_err(|error| unreachable(&error).into())
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.node()?.vote(request).await.map_err(|error| unreachable(&error).into())
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let installed = self.node()?.install_full_snapshot(vote, snapshot).await;
        installed.map_err(|error| unreachable(&error).into())
    }
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Shelf>>);

#[derive(Default)]
struct Shelf {
    vote: Option<VoteOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    /// Contiguous after `purged`.
    entries: VecDeque<EntryOf<Types>>,
}

impl Log {
    fn lock(&self) -> MutexGuard<'_, Shelf> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shelf {
    /// The number of entries before `index`.
    fn offset(&self, index: u64) -> usize {
        let first = self.purged.as_ref().map_or(0, |purged| purged.index + 1);
        (index.saturating_sub(first) as usize).min(self.entries.len())
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + fmt::Debug + Send>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let shelf = self.lock();
        let first = match range.start_bound() {
            Bound::Included(index) => shelf.offset(*index),
            Bound::Excluded(index) => shelf.offset(index + 1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => shelf.offset(index + 1),
            Bound::Excluded(index) => shelf.offset(*index),
            Bound::Unbounded => shelf.entries.len(),
        };
        Ok(shelf.entries.range(first..end.max(first)).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.lock().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let shelf = self.lock();
        let last = shelf.entries.back().map(RaftEntry::log_id).or(shelf.purged);
        Ok(LogState { last_purged_log_id: shelf.purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.lock().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
        I::IntoIter: Send,
    {
        self.lock().entries.extend(entries);
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let mut shelf = self.lock();
        let kept = shelf.offset(last.map_or(0, |last| last.index + 1));
        shelf.entries.truncate(kept);
        Ok(())
    }

    async fn purge(&mut self, through: LogIdOf<Types>) -> io::Result<()> {
        let mut shelf = self.lock();
        let dropped = shelf.offset(through.index + 1);
        shelf.entries.drain(..dropped);
        shelf.purged = Some(through);
        Ok(())
    }
}

#[derive(Clone)]
struct Counter {
    tally: Tally,
    state: Arc<Mutex<SnapshotMetaOf<Types>>>,
}

impl Counter {
    fn state(&self) -> MutexGuard<'_, SnapshotMetaOf<Types>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RaftStateMachine<Types> for Counter {
    type SnapshotData = ();
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let state = self.state();
        Ok((state.last_log_id, state.last_membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        let mut last = None;
        while let Some(entry) = entries.next().await {
            let (entry, responder) = entry?;
            last = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => self.tally.apply(&command.0),
                EntryPayload::Membership(membership) => {
                    self.state().last_membership = StoredMembershipOf::<Types>::new(last, membership);
                }
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        self.state().last_log_id = last;
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, (): ()) -> io::Result<()> {
        *self.state() = meta.clone();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, ()>>> {
        let meta = self.state().clone();
        Ok(meta.last_log_id.is_some().then_some(SnapshotOf::<Types, ()> { meta, snapshot: () }))
    }
}

impl RaftSnapshotBuilder<Types> for Counter {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, ()>> {
        Ok(SnapshotOf::<Types, ()> { meta: self.state().clone(), snapshot: () })
    }
}
