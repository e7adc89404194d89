//! Nodes that follow a script and die on command.
//!
//! Tests with scripted nodes use a paused clock (`start_paused`), so that pauses take no time.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use blockraft_blocks::{Block, HashCode};
use blockraft_protocol::client::swarm::{SwarmOperation, SwarmResult};
use blockraft_protocol::client::{
    BucketOperation, BucketResult, BucketStatus, Connection, DagRequest, GetResult, GiveUpReason, GroupStatus,
    InspectionRequest, InspectionResult, MemberKind, MemberStatus, NodeStatus, Operation, OperationResult, PutOutcome,
    PutProgress, PutProgressRequest, Refusal, Request, Response,
};
use blockraft_transport_quic::{ConnectError, RequestError};
use blockraft_types::{ClusterId, GroupId, Incarnation, LogIndex, NodeId, Position, Role, SessionId, Term};
use bytes::Bytes;
use tokio::time::{Instant, sleep};

use crate::client::Client;
use crate::config::{ClientOptions, MemberAddress, UnlistedMemberPolicy};
use crate::dial::{Dialer, MemberConnection, MemberLiveness};
use crate::unavailable::MemberFailureKind;

/// Whether a node lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Life {
    Up,
    /// The process is gone.
    Killed,
    /// Has reached its limit of handshakes.
    RefusesHandshakes,
    /// The process stands still, or the network drops everything.
    Stopped,
    /// The node is up, and every response takes this long on its way.
    Distant(Duration),
    /// The node is up, but its own data saturates the line, and no other packets get through.
    Drowned,
    /// The node is up, but too busy for new connections.
    Crowded,
    /// The node is up, and the lookup of its name takes this long.
    SlowName(Duration),
    /// Each dial fails after this time.
    FailsAfter(Duration),
}

impl Life {
    const fn responds(self) -> bool {
        matches!(
            self,
            Self::Up | Self::Distant(_) | Self::Drowned | Self::Crowded | Self::SlowName(_) | Self::RefusesHandshakes
        )
    }
}

/// A node's reaction to a request.
#[derive(Clone, Debug)]
pub(super) enum Reply {
    Respond(Response),
    After(Duration, Response),
    Lost,
    NotSent,
    Busy,
    /// The node dies while the request is in progress.
    Dies(Life),
    Garbage,
}

type Script = Box<dyn FnMut(&Request) -> Reply + Send>;

/// The bytes that a node reports as delivered to its peers and as read from its bucket, by the seconds since the start.
pub(super) type Delivery = fn(u64) -> Option<u64>;

/// The [`Delivery`] of a node whose puts wait for uploads.
pub(super) const PACED: Option<u64> = Some(u64::MAX);

/// A node's response to a request about the bucket, and the seconds that it takes.
pub(super) type BucketScript = fn(NodeId) -> (BucketResult, u64);

/// A node's response to a request about the IPFS network; `None` if the node doesn't know the request.
pub(super) type SwarmScript = Arc<dyn Fn(u64, SwarmOperation) -> Option<SwarmResult> + Send + Sync>;

struct Node {
    life: Life,
    script: Script,
    requests: Vec<Request>,
}

/// A cluster of scripted nodes, from 1 on.
#[derive(Clone)]
pub(super) struct Cluster {
    nodes: Arc<Mutex<BTreeMap<NodeId, Node>>>,
    /// How many sessions were opened. Every node that is up opens sessions, whatever its script says.
    sessions: Arc<AtomicU64>,
    begun: Instant,
    /// The time since the start in which a saturated line carries no bytes.
    pub(super) stall: Range<Duration>,
    /// `None` for nodes of a release that doesn't report progress.
    pub(super) delivery: Option<Delivery>,
    /// How often the nodes were asked for progress.
    pub(super) progress_questions: Arc<AtomicU64>,
    /// `None` for nodes of a release without buckets.
    pub(super) bucket: Option<BucketScript>,
    pub(super) swarm: Option<SwarmScript>,
}

impl Cluster {
    /// Nodes that respond according to a script.
    pub(super) fn new<S: FnMut(&Request) -> Reply + Send + 'static>(scripts: impl IntoIterator<Item = S>) -> Self {
        let node = |(index, script): (usize, S)| {
            let script: Script = Box::new(script);
            (NodeId(index as u64 + 1), Node { life: Life::Up, script, requests: Vec::new() })
        };
        let nodes = Arc::new(Mutex::new(scripts.into_iter().enumerate().map(node).collect()));
        Self {
            nodes,
            sessions: Arc::default(),
            begun: Instant::now(),
            stall: Range::default(),
            delivery: None,
            bucket: None,
            swarm: None,
            progress_questions: Arc::default(),
        }
    }

    /// A client that prefers node 1.
    pub(super) fn client(&self) -> Client {
        self.client_with(ClientOptions::default())
    }

    /// A client whose next large puts don't ask for their blocks by name first.
    pub(super) fn client_that_sends_bytes(&self) -> Client {
        let client = self.client();
        client.pool.duplicates.asked_in_vain();
        client
    }

    /// A client without background requests, so that the nodes receive only the requests of the test.
    pub(super) fn client_with(&self, options: ClientOptions) -> Client {
        let options = ClientOptions { others: UnlistedMemberPolicy::Never, ..options };
        let nodes: Vec<_> = self.nodes.lock().unwrap().keys().map(|node| node.0).collect();
        self.client_of(&nodes, options)
    }

    /// A client with these nodes in its configuration.
    pub(super) fn client_of(&self, nodes: &[u64], options: ClientOptions) -> Client {
        let member =
            |&node: &u64| MemberAddress { node: NodeId(node), address: format!("node-{node}:4001").parse().unwrap() };
        let members = nodes.iter().map(member).collect();
        Client::over(Arc::new(self.clone()), members, Some(NodeId(1)), options).unwrap()
    }

    pub(super) fn becomes(&self, node: u64, life: Life) {
        self.nodes.lock().unwrap().get_mut(&NodeId(node)).unwrap().life = life;
    }

    /// How many sessions were opened.
    pub(super) fn sessions(&self) -> u64 {
        self.sessions.load(Ordering::Relaxed)
    }

    /// The requests that a node got, except for those to open a session.
    pub(super) fn requests(&self, node: u64) -> Vec<Request> {
        self.nodes.lock().unwrap().get(&NodeId(node)).unwrap().requests.clone()
    }

    fn life(&self, node: NodeId) -> Life {
        self.nodes.lock().unwrap().get(&node).unwrap().life
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cluster")
    }
}

#[async_trait]
impl Dialer for Cluster {
    async fn dial(&self, member: &MemberAddress) -> Result<Arc<dyn MemberConnection>, MemberFailureKind> {
        match self.life(member.node) {
            Life::Up | Life::Drowned | Life::Crowded => {
                Ok(Arc::new(Scripted { cluster: self.clone(), node: member.node }))
            }
            Life::FailsAfter(time) => {
                sleep(time).await;
                Err(MemberFailureKind::Connect(Arc::new(ConnectError::TimedOut { address: member.address.clone() })))
            }
            Life::Distant(trip) | Life::SlowName(trip) => {
                sleep(trip).await;
                Ok(Arc::new(Scripted { cluster: self.clone(), node: member.node }))
            }
            Life::Killed => Err(MemberFailureKind::NobodyListens),
            Life::RefusesHandshakes => Err(MemberFailureKind::Busy),
            Life::Stopped => std::future::pending().await,
        }
    }

    async fn probe(&self, member: &MemberAddress, timeout: Duration) -> MemberLiveness {
        match self.life(member.node) {
            Life::Up | Life::RefusesHandshakes => MemberLiveness::Alive,
            Life::Distant(trip) if trip <= timeout => {
                sleep(trip).await;
                MemberLiveness::Alive
            }
            Life::Killed => MemberLiveness::Gone,
            Life::Stopped
            | Life::Distant(_)
            | Life::Drowned
            | Life::Crowded
            | Life::SlowName(_)
            | Life::FailsAfter(_) => {
                sleep(timeout).await;
                MemberLiveness::Silent
            }
        }
    }

    async fn until_gone(&self, member: &MemberAddress) {
        if self.life(member.node) != Life::Killed {
            std::future::pending::<()>().await;
        }
    }
}

#[derive(Debug)]
struct Scripted {
    cluster: Cluster,
    node: NodeId,
}

#[async_trait]
impl MemberConnection for Scripted {
    async fn request(&self, header: Bytes, body: Bytes) -> Result<(Bytes, Bytes), RequestError> {
        if PutProgressRequest::decode_parts(header.clone(), body.clone()).is_ok() {
            self.cluster.progress_questions.fetch_add(1, Ordering::Relaxed);
            if let Some(delivery) = self.cluster.delivery {
                let delivered_bytes = delivery(self.cluster.begun.elapsed().as_secs());
                return Ok(PutProgress { delivered_bytes }.encode().unwrap().into_parts());
            }
        }
        if let Some(delivery) = self.cluster.delivery
            && matches!(InspectionRequest::decode_parts(header.clone(), body.clone()), Ok(InspectionRequest::Bucket))
        {
            let mut status = BucketStatus::default();
            (status.cold_blocks, status.traffic.cold_reads) = (1, 1);
            status.paces_puts = delivery(self.cluster.begun.elapsed().as_secs()) == PACED;
            status.traffic.read_bytes = delivery(self.cluster.begun.elapsed().as_secs()).unwrap_or(0);
            return Ok(InspectionResult::Bucket(Box::new(status)).encode().unwrap().into_parts());
        }
        if let Some(script) = self.cluster.bucket
            && BucketOperation::decode_parts(header.clone(), body.clone()).is_ok()
        {
            let (result, seconds) = script(self.node);
            sleep(Duration::from_secs(seconds)).await;
            return Ok(result.encode().unwrap().into_parts());
        }
        if let Some(script) = &self.cluster.swarm
            && let Ok(operation) = SwarmOperation::decode_parts(header.clone(), body.clone())
        {
            if !self.cluster.life(self.node).responds() {
                std::future::pending::<()>().await;
            }
            if let Some(result) = script(self.node.0, operation) {
                return Ok(result.encode(Position::ZERO).unwrap().into_parts());
            }
        }
        if self.cluster.delivery.is_some() && DagRequest::decode_parts(header.clone(), body.clone()).is_ok() {
            return Err(RequestError::Unknown);
        }
        let Ok(request) = Request::decode_parts(header, body) else {
            // The scripts know no other requests.
            let refusal = Refusal::GiveUp { reason: GiveUpReason::Malformed };
            return Ok(Response::Refused(refusal).encode().unwrap().into_parts());
        };
        if let Life::Distant(trip) = self.cluster.life(self.node) {
            sleep(trip).await;
        }
        let reply = {
            let mut nodes = self.cluster.nodes.lock().unwrap();
            let node = nodes.get_mut(&self.node).unwrap();
            if node.life.responds() && request.operation == Operation::OpenSession {
                let opened = LogIndex(self.cluster.sessions.fetch_add(1, Ordering::Relaxed) + 1);
                Some(success_reply(1, OperationResult::SessionOpened { session: SessionId { opened, number: 0 } }))
            } else if node.life.responds() {
                node.requests.push(request.clone());
                Some((node.script)(&request))
            } else {
                None
            }
        };
        let encoded = |response: Response| Ok(response.encode().unwrap().into_parts());
        match reply {
            None => std::future::pending().await,
            Some(Reply::Respond(response)) => encoded(response),
            Some(Reply::After(pause, response)) => {
                sleep(pause).await;
                encoded(response)
            }
            Some(Reply::Lost) => Err(RequestError::Unknown),
            Some(Reply::NotSent) => Err(RequestError::NotSent),
            Some(Reply::Busy) => Err(RequestError::Busy),
            Some(Reply::Dies(life)) => {
                self.cluster.becomes(self.node.0, life);
                std::future::pending().await
            }
            Some(Reply::Garbage) => Ok((Bytes::from_static(b"garbage"), Bytes::new())),
        }
    }

    async fn prove(&self) -> Result<(), RequestError> {
        match self.cluster.life(self.node) {
            Life::Drowned if !self.cluster.requests(self.node.0).is_empty() => std::future::pending().await,
            Life::Up | Life::Drowned | Life::Crowded | Life::SlowName(_) | Life::RefusesHandshakes => Ok(()),
            Life::Distant(trip) => {
                sleep(trip).await;
                Ok(())
            }
            Life::Killed | Life::Stopped | Life::FailsAfter(_) => std::future::pending().await,
        }
    }

    fn is_open(&self) -> bool {
        true
    }

    fn bytes_received(&self) -> u64 {
        let drowned = self.cluster.life(self.node) == Life::Drowned;
        let now = self.cluster.begun.elapsed();
        let stall = &self.cluster.stall;
        let sending = if stall.contains(&now) { stall.start } else { now };
        // Ten kilobytes a second.
        if drowned { 10 * sending.as_millis() as u64 } else { 0 }
    }

    async fn close(&self) {}
}

pub(super) fn block(text: &'static str) -> Block {
    Block::hash(HashCode::Sha2_256, text)
}

pub(super) fn at(index: u64) -> Position {
    Position { term: Term(1), index: LogIndex(index) }
}

pub(super) fn success_reply(index: u64, result: OperationResult) -> Reply {
    Reply::Respond(Response::Success { position: at(index), result })
}

pub(super) fn refused(refusal: Refusal) -> Reply {
    Reply::Respond(Response::Refused(refusal))
}

/// Creates every block, deletes every block, finds every block that `blocks` holds.
pub(super) fn honest(index: u64, blocks: &[Block]) -> impl FnMut(&Request) -> Reply + Send + 'static + use<> {
    let blocks: BTreeMap<_, _> = blocks.iter().map(|block| (*block.multihash(), block.bytes().clone())).collect();
    move |request| success_reply(index, result_of(&request.operation, &blocks))
}

fn result_of(operation: &Operation, blocks: &BTreeMap<blockraft_blocks::Multihash, Bytes>) -> OperationResult {
    use blockraft_protocol::client::{BlockPresence, DeleteOutcome, ListedBlock};
    let find = |multihash| blocks.get(multihash).cloned();
    match operation {
        Operation::Put { blocks } | Operation::PutInSession { blocks, .. } => {
            OperationResult::Put { outcomes: vec![PutOutcome::Created; blocks.len()] }
        }
        Operation::Get { multihashes, .. } => OperationResult::Get {
            blocks: multihashes.iter().map(|name| find(name).map_or(GetResult::Absent, GetResult::Present)).collect(),
        },
        Operation::Stat { multihashes, .. } => {
            let presence = |name| {
                find(name).map_or(BlockPresence::Absent, |bytes| BlockPresence::Present { length: bytes.len() as u32 })
            };
            OperationResult::Stat { presences: multihashes.iter().map(presence).collect() }
        }
        Operation::Delete { multihashes } | Operation::DeleteInSession { multihashes, .. } => {
            OperationResult::Delete { outcomes: vec![DeleteOutcome::Deleted; multihashes.len()] }
        }
        Operation::List { cursor, limit, .. } => {
            let after = cursor.map(|cursor| cursor.after);
            let mut rest = blocks.iter().filter(|(name, _)| after.is_none_or(|after| after < **name)).peekable();
            let listed = |(name, bytes): (&blockraft_blocks::Multihash, &Bytes)| ListedBlock {
                multihash: *name,
                length: bytes.len() as u32,
            };
            let page: Vec<_> = rest.by_ref().take((*limit).min(2) as usize).map(listed).collect();
            let next = rest.peek().and(page.last());
            let next =
                next.map(|last| blockraft_protocol::client::ListCursor { after: last.multihash, position: at(1) });
            OperationResult::List { blocks: page, next }
        }
        Operation::OpenSession => {
            OperationResult::SessionOpened { session: SessionId { opened: LogIndex(1), number: 0 } }
        }
        Operation::Status => status(1, &[]),
        Operation::ChangeMembers(_) | Operation::ChangeMembersAcceptingDataLoss(_) => {
            panic!("no script of these tests is asked for this")
        }
    }
}

/// The status of a node with these members that knows entry `commit` to be committed.
pub(super) fn status(commit: u64, members: &[u64]) -> OperationResult {
    let member = |&node: &u64| MemberStatus {
        node: NodeId(node),
        kind: MemberKind::Voter,
        connection: Connection::Up,
        address: Some(([127, 0, 0, 1], 4_000 + node as u16).into()),
        match_index: None,
        payload_lag_bytes: None,
    };
    let group = GroupStatus {
        group: GroupId(0),
        role: Role::Follower,
        term: Term(1),
        leader: Some(NodeId(1)),
        log_first: LogIndex(1),
        log_last: at(commit),
        lost_tail: None,
        reserve: None,
        commit_index: LogIndex(commit),
        last_applied: at(commit),
        blocks: 0,
        block_bytes: 0,
        members: members.iter().map(member).collect(),
    };
    OperationResult::Status(NodeStatus {
        cluster: ClusterId::from_bytes([7; 16]),
        node: NodeId(1),
        incarnation: Incarnation::from_bytes([1; 16]),
        release: "0.7.0".to_owned(),
        uptime_ms: 1,
        groups: if members.is_empty() { Vec::new() } else { vec![group] },
    })
}

/// Boxes scripts of different types.
pub(super) fn scripts<const N: usize>(scripts: [Script; N]) -> [Script; N] {
    scripts
}
