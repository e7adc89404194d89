//! The queue of scheduled events.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use blockraft_node::{StartError, StopReason};
use blockraft_transport::Bulk;
use blockraft_types::Message;
use blockraft_types::frames::raft;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::call::{Flight, Wake};
use crate::rng::SeededRng;
use crate::time::Time;

/// An event for a node or for the whole simulation; events for an earlier boot of a node are dropped.
#[derive(Debug)]
pub(crate) struct ScheduledEvent {
    /// The node's index.
    pub(crate) node: usize,
    /// The node's boot; `None` for events that concern any boot of the node, or the whole simulation.
    pub(crate) boot: Option<u64>,
    pub(crate) what: EventKind,
}

#[derive(Debug)]
pub(crate) enum EventKind {
    /// The node is inspected, and its high-water marks are saved.
    Tick,
    /// A frame arrives from a peer.
    Deliver { from: usize, session: u64, frame: Frame },
    /// The node starts.
    Start,
    /// Two nodes learn the state of their connection.
    Session { other: usize },
    /// A client chooses its next operation.
    Client { client: usize },
    /// The nemesis strikes.
    Stroke,
    /// The wait of a node's task ends.
    Wake(Wake),
    /// A request reaches the bucket.
    Land(Box<Flight>),
    /// The operator looks after the bucket.
    Visit,
    /// A node's pause may be over.
    Resume,
    /// A node has stopped, or has refused to start.
    Exit(Box<Result<StopReason, StartError>>),
}

/// A message between nodes.
#[derive(Clone, Debug)]
pub(crate) enum Frame {
    Encoded(Bytes),
    Transfer(Bulk),
}

/// Scheduled events in the order of time; events of the same moment come in a drawn order.
#[derive(Debug)]
pub(crate) struct Queue {
    heap: BinaryHeap<Due>,
    rng: SeededRng,
    count: u64,
}

#[derive(Debug)]
struct Due {
    at: Time,
    draw: u64,
    count: u64,
    event: ScheduledEvent,
}

impl Queue {
    pub(crate) const fn new(rng: SeededRng) -> Self {
        Self { heap: BinaryHeap::new(), rng, count: 0 }
    }

    pub(crate) fn push(&mut self, at: Time, event: ScheduledEvent) {
        self.count += 1;
        let draw = self.rng.draw();
        let count = self.count;
        self.heap.push(Due { at, draw, count, event });
    }

    /// The time of the next event.
    pub(crate) fn next(&self) -> Option<Time> {
        self.heap.peek().map(|due| due.at)
    }

    pub(crate) fn pop(&mut self) -> Option<(Time, ScheduledEvent)> {
        self.heap.pop().map(|due| (due.at, due.event))
    }
}

impl Due {
    const fn key(&self) -> (Time, u64, u64) {
        (self.at, self.draw, self.count)
    }
}

impl Ord for Due {
    /// Reversed, because the heap returns the greatest element first.
    fn cmp(&self, other: &Self) -> Ordering {
        other.key().cmp(&self.key())
    }
}

impl PartialOrd for Due {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Due {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Due {}

impl Frame {
    /// A number for the trace.
    fn kind(&self) -> u64 {
        let (Self::Encoded(bytes) | Self::Transfer(Bulk { header: bytes, .. })) = self;
        xxh3_64(bytes) >> 1
    }

    pub(crate) fn raft_messages(&self) -> Vec<Message> {
        let Self::Encoded(bytes) = self else { return Vec::new() };
        raft::decode(bytes.clone()).unwrap_or_default().into_iter().map(|raft| raft.message).collect()
    }
}

impl EventKind {
    /// A number for the trace.
    pub(crate) fn kind(&self) -> u64 {
        match self {
            Self::Tick => 1,
            Self::Deliver { frame, .. } => 100 + frame.kind(),
            Self::Start => 17,
            Self::Session { .. } => 18,
            Self::Client { .. } => 19,
            Self::Stroke => 20,
            Self::Wake(_) => 23,
            Self::Land(_) => 24,
            Self::Visit => 25,
            Self::Resume => 26,
            Self::Exit(_) => 27,
        }
    }
}
