//! A simulated node as the host of production's chores. Every wait is a [`Call`].

use core::any::Any;
use core::ops::Range;
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Lookup, Multihash, Page};
use blockraft_catalog::cold::{ColdCommand, Pack, Phase, Stamp, Tier};
use blockraft_catalog::{GraphCommand, GraphOutcome, RowError};
use blockraft_cold::{
    Attempt, CheckpointPart, ColdError, ColdPolicy, Folder, Host, Member, PackSource, Rows, checkpoint_parts, pack_key,
};
use blockraft_exchange::ticket::CheckTicket;
use blockraft_exchange::{Exchange, Named};
use blockraft_member::config::Identity;
use blockraft_member::inline_pending::InlinePending;
use blockraft_member::payload::BlockPayload;
use blockraft_objects::{ErrorKind, ObjectError, ObjectInfo, ObjectStore};
use blockraft_types::{ClusterId, LogIndex, NodeId};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryFutureExt};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};

use crate::block_disk::BlockDisk;
use crate::call::{Call, ObjectRequest, PlaneCall, Reply, Verb};
use crate::chance::Chance;
use crate::wanted::Wanted;

/// The host for one life of a node.
#[derive(Debug)]
pub(crate) struct SimHost {
    pub(crate) identity: Identity,
    pub(crate) policy: ColdPolicy,
    pub(crate) rows: Rows,
    pub(crate) blocks: BlockDisk,
    pub(crate) inline: Arc<InlinePending>,
    pub(crate) line: Line,
    /// Production's chores stay below the data plane's limit for repairs, which is tiny in worlds.
    pub(crate) repairs: Semaphore,
    pub(crate) state: Mutex<HostState>,
}

#[derive(Debug)]
pub(crate) struct HostState {
    pub(crate) now: Duration,
    pub(crate) members: Vec<NodeId>,
    pub(crate) chance: Chance,
    pub(crate) opened: Option<(u64, Folder)>,
}

/// The calls that the world has yet to take.
#[derive(Clone, Debug, Default)]
pub(crate) struct Line(Arc<Mutex<Vec<Call>>>);

impl Line {
    pub(crate) fn tell(&self, call: Call) {
        self.0.lock().push(call);
    }

    pub(crate) fn take(&self) -> Vec<Call> {
        core::mem::take(&mut self.0.lock())
    }

    pub(crate) async fn ask<T>(&self, call: impl FnOnce(oneshot::Sender<T>) -> Call) -> Result<T, ColdError> {
        let (answer, answered) = oneshot::channel();
        self.tell(call(answer));
        answered.await.map_err(|_| ColdError::Cluster("the request failed".to_owned()))
    }

    async fn pause(&self) {
        drop(self.ask(Call::Yield).await);
    }

    async fn request(&self, key: String, verb: Verb) -> Reply {
        let reply = self.ask(|answer| Call::Object(ObjectRequest { key, verb }, answer)).await;
        reply.map_err(|error| ObjectError::new(ErrorKind::Unavailable, error.to_string()))?
    }

    async fn plane<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Exchange<BlockPayload>) -> T + Send + 'static,
    ) -> Result<T, ColdError> {
        self.ask(|answer| Call::Plane(PlaneCall(Box::new(move |exchange| drop(answer.send(call(exchange))))))).await
    }
}

#[async_trait]
impl ObjectStore for Line {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        self.request(key.to_owned(), Verb::Put(bytes)).await.map(drop)
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        Ok(self.request(key.to_owned(), Verb::Get(range)).await?.0)
    }

    fn list(&self, folder: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let (line, folder) = (self.clone(), folder.to_owned());
        let listed = async move { line.request(folder, Verb::List).await };
        listed.map_ok(|(_, objects)| stream::iter(objects).map(Ok)).try_flatten_stream().boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.request(key.to_owned(), Verb::Delete).await.map(drop)
    }
}

impl SimHost {
    async fn repair(&self, named: Named, copy: Option<Block>) -> Result<(), ColdError> {
        let _place = self.repairs.acquire().await;
        self.line.ask(|answer| Call::Repair(named, copy, answer)).await
    }
}

#[async_trait]
impl Host for SimHost {
    fn rows(&self) -> &Rows {
        &self.rows
    }

    /// The operator lifts the bound for a detachment.
    fn policy(&self) -> ColdPolicy {
        let (mut policy, tier) = (self.policy, self.rows.tier().ok().and_then(|tier| tier.value));
        policy.local_bytes = policy.local_bytes.filter(|_| tier.is_none_or(|tier| tier.phase != Phase::Detaching));
        policy
    }

    fn now(&self) -> Duration {
        self.state.lock().now
    }

    fn random(&self) -> u32 {
        self.state.lock().chance.draw() as u32
    }

    async fn run_aside(&self, work: Box<dyn FnOnce() + Send>) {
        // The work sees the catalog at the beginning or at the end of the wait.
        if self.random().is_multiple_of(2) {
            work();
            self.line.pause().await;
        } else {
            self.line.pause().await;
            work();
        }
    }

    async fn commit(&self, command: ColdCommand) -> Result<Option<Stamp>, ColdError> {
        let wanted = Box::new(Wanted::Graph(GraphCommand::Cold(command)));
        let done = self.line.ask(|answer| Call::Ask(wanted, answer)).await?.ok_or(ColdError::Outdated)?;
        while self.rows.state().position.index < done.settled.position.index {
            self.sleep(self.policy.beat).await;
        }
        Ok(if let Some(GraphOutcome::ColdDone { stamp }) = done.graph { Some(stamp) } else { None })
    }

    async fn folder(&self, tier: &Tier) -> Result<Folder, ColdError> {
        let known = self.state.lock().opened.clone();
        if let Some((_, folder)) = known.filter(|(id, _)| *id == tier.id) {
            return Ok(folder);
        }
        let folder = Folder::open(Arc::new(self.line.clone()), Folder::name(self.cluster(), tier.id)).await?;
        self.state.lock().opened = Some((tier.id, folder.clone()));
        Ok(folder)
    }
}

#[async_trait]
impl Member for SimHost {
    fn cluster(&self) -> ClusterId {
        self.identity.cluster
    }

    fn node(&self) -> NodeId {
        self.identity.node
    }

    fn members(&self) -> Vec<NodeId> {
        self.state.lock().members.clone()
    }

    async fn catch_up(&self) -> Result<(), ColdError> {
        PackSource::catch_up(self).await
    }

    async fn sleep(&self, time: Duration) {
        drop(self.line.ask(|answer| Call::Sleep(time, answer)).await);
    }

    async fn copies(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, ColdError> {
        let inlined: Vec<_> = names.iter().map(|name| self.inline.get(name)).collect();
        self.line.pause().await;
        let copy = |(name, inlined)| match self.blocks.read(name) {
            Lookup::Present(block) => Some(block),
            Lookup::Absent | Lookup::Damaged => inlined,
        };
        Ok(names.iter().zip(inlined).map(copy).collect())
    }

    async fn list_copies(&self, after: Option<Multihash>) -> Result<Page, ColdError> {
        let page = self.blocks.page(after, PAGE_COPIES);
        self.sleep(self.policy.beat / 2).await;
        Ok(page)
    }

    async fn ask_peers(&self, name: Multihash, length: u32) -> bool {
        1 < self.members().len() && self.repair(Named { name, length }, None).await.is_ok()
    }

    async fn keep(&self, block: Block) -> Result<(), ColdError> {
        let named = Named { name: *block.multihash(), length: block.bytes().len() as u32 };
        self.repair(named, Some(block)).await.map_err(|_| ColdError::NoRoom)
    }

    async fn begin_eviction(&self, names: Vec<Multihash>) -> Result<u64, ColdError> {
        self.line.plane(move |exchange| exchange.begin_eviction(&names).0).await
    }

    async fn evict(&self, ticket: u64, packed: Vec<(Multihash, LogIndex)>) -> Result<Vec<Multihash>, ColdError> {
        self.line.pause().await;
        let names = self.line.plane(move |exchange| exchange.evict(CheckTicket(ticket), &packed)).await?;
        loop {
            let asked = names.clone();
            if !self.line.plane(move |exchange| exchange.is_busy_with(&asked)).await? {
                return Ok(names);
            }
            self.sleep(self.policy.beat / 2).await;
        }
    }

    async fn want_compaction(&self, through: LogIndex) -> Result<LogIndex, ColdError> {
        self.line.plane(move |exchange| exchange.want_compaction(through)).await
    }

    /// Worlds compact their logs regardless: no hold is a promise.
    fn hold_log(&self) -> Box<dyn Any + Send> {
        Box::new(())
    }

    fn view(&self) -> BoxStream<'static, Result<CheckpointPart, RowError>> {
        let (line, rows) = (self.line.clone(), self.rows.clone());
        let parts = async move {
            line.pause().await;
            let parts: Vec<_> = match rows.export() {
                Ok(export) => checkpoint_parts(&export).collect(),
                Err(error) => vec![Err(error)],
            };
            stream::iter(parts)
        };
        parts.flatten_stream().boxed()
    }
}

#[async_trait]
impl PackSource for SimHost {
    async fn bytes(&self, pack: &Pack, range: Range<u64>, _: Attempt) -> Result<Option<Bytes>, ColdError> {
        let folder = self.folder(&self.rows.tier()?.value.ok_or(ColdError::Outdated)?).await?;
        Ok(folder.read(&pack_key(pack), range).await?)
    }

    async fn catch_up(&self) -> Result<(), ColdError> {
        self.line.ask(Call::CatchUp).await.map(drop)
    }
}

/// The copies in a page of the store: few, so that walks take several pages.
const PAGE_COPIES: usize = 24;
