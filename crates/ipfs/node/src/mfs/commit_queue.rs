//! Queues the MFS commits of all nodes, so that no node loses every race against the leader.
//!
//! The changes of one node wait for a local lock. A node that has lost a race joins a queue that is stored in a
//! reference, and while the queue exists, all nodes join it. The queue only saves work: the compare-and-swap on the
//! root is what serializes changes.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget, ReservedReferenceKind};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{LogIndex, NodeId};
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, timeout_at};

use crate::node::Node;
use crate::pins::references::ReferenceError;
use crate::runtime;

/// Permission to attempt an MFS commit. When it is dropped, the node leaves the queue in the background.
pub(crate) struct CommitPermit {
    node: Node,
    lock: Option<OwnedMutexGuard<()>>,
    is_queued: bool,
}

impl CommitPermit {
    pub(crate) async fn take(node: &Node) -> Result<Self, WriteError> {
        let lock = Some(Arc::clone(&node.shared.mfs_commit_lock).lock_owned().await);
        let mut permit = Self { node: node.clone(), lock, is_queued: false };
        if !CommitQueue::read(node, Consistency::Local).await?.nodes.is_empty() {
            permit.queue().await?;
        }
        Ok(permit)
    }

    /// Joins the queue, and waits until this node is first.
    pub(crate) async fn queue(&mut self) -> Result<(), WriteError> {
        let node = &self.node;
        let own = self.node.shared.identity.node;
        self.is_queued = true;
        let mut first = None;
        let mut since = Instant::now();
        let mut queue = CommitQueue::read(node, Consistency::Linearizable).await?;
        while queue.nodes.first() != Some(&own) {
            if first != queue.nodes.first().copied() {
                first = queue.nodes.first().copied();
                since = Instant::now();
            }
            let nodes = if !queue.nodes.contains(&own) {
                [queue.nodes.as_slice(), &[own]].concat()
            } else if since.elapsed() >= QUEUE_TIMEOUT {
                // Remove the first node from the queue: it has exceeded the timeout, and may be dead.
                queue.nodes.iter().skip(1).copied().collect()
            } else {
                let applied = runtime::ordered(node.shared.driver.wait_applied(queue.read_at.next()));
                if let Ok(Err(_)) = timeout_at(since + QUEUE_TIMEOUT, applied).await {
                    return Err(WriteError::Stopping);
                }
                queue = CommitQueue::read(node, Consistency::Local).await?;
                continue;
            };
            queue.replace(node, nodes).await?;
            queue = CommitQueue::read(node, Consistency::Linearizable).await?;
        }
        Ok(())
    }
}

impl Drop for CommitPermit {
    fn drop(&mut self) {
        if !self.is_queued || !runtime::can_spawn() {
            return;
        }
        let node = self.node.clone();
        let lock = self.lock.take();
        runtime::spawn(async move {
            // If leaving fails, the other nodes remove this node from the queue after a timeout.
            let _failed = leave(&node).await;
            drop(lock);
        });
    }
}

async fn leave(node: &Node) -> Result<(), WriteError> {
    let own = node.shared.identity.node;
    loop {
        let queue = CommitQueue::read(node, Consistency::Linearizable).await?;
        let others: Vec<NodeId> = queue.nodes.iter().copied().filter(|other| *other != own).collect();
        if others == queue.nodes || queue.replace(node, others).await? {
            return Ok(());
        }
    }
}

/// The nodes that are waiting to commit, in order.
struct CommitQueue {
    nodes: Vec<NodeId>,
    record: Option<ReferenceTarget>,
    read_at: LogIndex,
}

impl CommitQueue {
    async fn read(node: &Node, consistency: Consistency) -> Result<Self, WriteError> {
        let found = node.target_of(&name(), consistency).await.map_err(|error| node.unread(&error))?;
        let nodes = found.value.as_ref().and_then(|record| record.record().ok()).unwrap_or_default();
        Ok(Self { nodes, record: found.value, read_at: found.position.index })
    }

    /// Replaces the queue; returns false if another node changed it first. A queue that no longer fits in a record is
    /// reset.
    async fn replace(self, node: &Node, nodes: Vec<NodeId>) -> Result<bool, WriteError> {
        let target = ReferenceTarget::of_record(&nodes).ok().filter(|_| !nodes.is_empty());
        match node.change_reference(ReferenceChange { name: name(), expected: self.record, target }).await {
            Ok(_) => Ok(true),
            Err(ReferenceError::Differs { .. } | ReferenceError::NotPinned) => Ok(false),
            Err(ReferenceError::Write(error)) => Err(error),
        }
    }
}

fn name() -> Label {
    Label::new(ReservedReferenceKind::MfsQueue.prefix()).expect("the name fits into a label")
}

/// The maximum number of attempts to commit an MFS change. After losing one race, a change waits in the commit queue,
/// so further losses are rare.
pub(crate) const ATTEMPTS_MAX: usize = 64;

/// How long the first node may take before the next one removes that node from the queue.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);
