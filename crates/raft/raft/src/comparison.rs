//! Compares the states of all members at one log index.
//!
//! The comparing member announces a token to the others, and commits a marker with that token. Each member freezes its
//! state at the marker, and hashes it while it applies later entries.
//!
//! A marker is an empty batch with the sequence number zero. After a restart nobody has announced the token, so replaying
//! the marker costs nothing.

use core::future::pending;
use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_types::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tracing::error;

use crate::app::App;
use crate::batch;
use crate::digest::DigestProgress;
use crate::error::{Error, ErrorKind, unavailable};
use crate::message::Message;
use crate::node::RaftNode;
use crate::proposer::send_until_refused;
use crate::running_member::{RETRY_PAUSE, RunningMember};

/// The result of [`RaftNode::compare_replicas`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Comparison {
    /// The log index at which the states were compared.
    pub index: LogIndex,
    /// All voters and learners, the comparing member included.
    pub members: BTreeMap<NodeId, Agreement>,
}

/// How a member's [fingerprint](App::fingerprint) relates to that of the comparing member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Agreement {
    /// The fingerprints have the same bytes.
    Equal,
    /// The fingerprints have the same [items](crate::Snapshot::of_items) in a different order. This is normal for
    /// the entries of a hash map, and a divergence for those of a list.
    DifferentOrder,
    /// The fingerprints differ.
    Different,
    /// The member wasn't compared, for the given reason.
    Unknown(String),
}

impl Comparison {
    /// Whether every member is [`Agreement::Equal`].
    #[must_use]
    pub fn all_equal(&self) -> bool {
        self.members.values().all(|agreement| *agreement == Agreement::Equal)
    }
}

impl<A: App> RaftNode<A> {
    /// Compares a hash of every member's [fingerprint](App::fingerprint) at one log index, while commands continue.
    ///
    /// This finds an `apply` that isn't deterministic, or a database that was changed from outside. The call waits for as
    /// long as a member is hashing. A member that is down is reported after the request timeout at most.
    ///
    /// Don't act on [`Agreement::Different`] during a rolling upgrade that changes the fingerprint.
    ///
    /// # Errors
    /// As [`read`](Self::read), and [`ErrorKind::Failed`] if this member's snapshot fails. The member keeps running.
    #[doc(alias = "hash_kv", alias = "checksum")]
    pub async fn compare_replicas(&self) -> Result<Comparison, Error> {
        let running = self.in_time(self.caught_up()).await?;
        let own = self.shared().writes.own;
        let digests = &running.machine.digests;
        let mut count = digests.count.lock().await;
        *count += 1;
        let token = own.boot.0.wrapping_add(*count);
        let hash = async {
            if let (_, Some(work)) = digests.request(own.node, token) {
                work.await;
            }
            pending().await
        };
        tokio::select! {
            biased;
            never = hash => never,
            result = self.until_stopped(ReplicaComparisonPoll::new(&running, token).run()) => result,
        }
    }
}

/// Drives one replica comparison: commits its marker, and polls all members until they have hashed their state.
struct ReplicaComparisonPoll<'a, A: App> {
    running: &'a RunningMember<A>,
    token: u64,
    members: BTreeMap<NodeId, Option<DigestProgress>>,
}

impl<'a, A: App> ReplicaComparisonPoll<'a, A> {
    fn new(running: &'a RunningMember<A>, token: u64) -> Self {
        let members = running.membership().members().map(|(node, _)| (node, None)).collect();
        Self { running, token, members }
    }

    async fn run(mut self) -> Result<Comparison, Error> {
        self.repeat_while(Option::is_none).await;
        let running = self.running;
        let marker = batch::marker(self.running.driver.node(), self.token);
        let propose = async {
            while send_until_refused(running, &marker, Duration::ZERO, || true).await.is_some() {
                sleep(RETRY_PAUSE).await;
            }
            pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = propose => {}
            () = self.repeat_while(|progress| matches!(progress, Some(DigestProgress::Ready | DigestProgress::Hashing))) => {}
        }
        self.result()
    }

    /// Polls the members until `is_awaited` is false for all connected ones. Gives up when none has reported that it is
    /// hashing for one request timeout.
    async fn repeat_while(&mut self, is_awaited: impl Fn(&Option<DigestProgress>) -> bool) {
        let (RunningMember { transport, machine, driver, .. }, token) = (self.running, self.token);
        let own = driver.node();
        let mut active = Instant::now();
        let question = Message::CompareFingerprints { token };
        while active.elapsed() < self.running.request_timeout {
            let awaited = |node: &NodeId| self.members.get(node).is_some_and(&is_awaited);
            let connected = transport.peers().into_iter().filter_map(|peer| Some(peer.connected?.node));
            let peers: Vec<NodeId> = connected.filter(awaited).collect();
            if peers.is_empty() && !awaited(&own) {
                return;
            }
            peers.into_iter().for_each(|node| question.send(node, transport.as_ref()));
            sleep(POLL_INTERVAL).await;
            let mut responses = core::mem::take(&mut *machine.digests.responses.lock());
            responses.insert(own, (token, machine.digests.request(own, token).0));
            for (node, (_, progress)) in responses.into_iter().filter(|(_, (of, _))| *of == token) {
                if progress == DigestProgress::Hashing {
                    active = Instant::now();
                }
                self.members.entry(node).and_modify(|known| *known = Some(progress));
            }
        }
    }

    fn result(self) -> Result<Comparison, Error> {
        let node = self.running.driver.node();
        let (index, own) = match self.members.get(&node).cloned().flatten() {
            Some(DigestProgress::Done(index, own)) => (index, own),
            Some(DigestProgress::Failed(why)) => {
                return Err(ErrorKind::Failed.saying(format!("the snapshot failed: {why}")));
            }
            _ => return Err(unavailable()),
        };
        let agreement = |peer: NodeId, progress| match progress {
            Some(DigestProgress::Done(at, digest)) if at == index && digest == own => Agreement::Equal,
            Some(DigestProgress::Done(at, digest)) if at == index && digest.items == own.items => {
                Agreement::DifferentOrder
            }
            Some(DigestProgress::Done(at, _)) if at == index => {
                error!(node = node.0, peer = peer.0, index = index.0, "replicas_differ");
                Agreement::Different
            }
            Some(DigestProgress::Failed(why)) => Agreement::Unknown(format!("its snapshot failed: {why}")),
            Some(DigestProgress::Ready | DigestProgress::Done(..)) => {
                Agreement::Unknown("it lags behind, or has restarted".into())
            }
            Some(DigestProgress::Hashing) | None => Agreement::Unknown("it is down".into()),
        };
        let members = self.members.into_iter().map(|(peer, progress)| (peer, agreement(peer, progress))).collect();
        Ok(Comparison { index, members })
    }
}

const POLL_INTERVAL: Duration = Duration::from_millis(50);
