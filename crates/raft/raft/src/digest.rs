//! Computes digests of a member's state when a peer compares the replicas.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::Arc;

use blockraft_types::{LogIndex, NodeId};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use xxhash_rust::xxh3::Xxh3;

use crate::snapshot::Snapshot;
use crate::storage::files::{FileStore, with_files};

/// A member's progress in a replica comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DigestProgress {
    /// The member is waiting for the comparison's marker entry, and will freeze its state when it applies that entry.
    Ready,
    Hashing,
    Done(LogIndex, SnapshotDigest),
    Failed(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotDigest {
    pub(crate) bytes: u128,
    /// The sum of the hashes of the snapshot's items, which doesn't depend on the items' order.
    pub(crate) items: u128,
}

#[derive(Default)]
pub(crate) struct DigestService {
    /// The latest replica comparison that each member has requested, including this member.
    requests: Mutex<BTreeMap<NodeId, DigestRequest>>,
    /// The number of replica comparisons that this member has started. Locked during each, so that only one runs at a
    /// time.
    pub(crate) count: tokio::sync::Mutex<u64>,
    /// Each peer's latest unread response to a replica comparison that this member started, with the comparison's
    /// token.
    pub(crate) responses: Mutex<BTreeMap<NodeId, (u64, DigestProgress)>>,
}

struct DigestRequest {
    token: u64,
    progress: Arc<Mutex<DigestProgress>>,
    frozen: Option<oneshot::Sender<FrozenState>>,
}

type FrozenState = (LogIndex, Arc<dyn FileStore>, io::Result<Snapshot>);

impl DigestService {
    /// Returns this member's progress in the comparison that `requester` identifies by `token`. A new token replaces
    /// the requester's previous comparison, and also returns a future that the caller must run to hash the state.
    pub(crate) fn request(
        &self,
        requester: NodeId,
        token: u64,
    ) -> (DigestProgress, Option<impl Future<Output = ()> + use<>>) {
        let mut requests = self.requests.lock();
        if let Some(request) = requests.get(&requester).filter(|request| request.token == token) {
            return (request.progress.lock().clone(), None);
        }
        let progress = Arc::new(Mutex::new(DigestProgress::Ready));
        let (sender, frozen) = oneshot::channel();
        let wanted = Arc::downgrade(&progress);
        requests.insert(requester, DigestRequest { token, progress, frozen: Some(sender) });
        let work = async move {
            let Ok((index, files, snapshot)): Result<FrozenState, _> = frozen.await else { return };
            let report = move |now| wanted.upgrade().map(|progress| *progress.lock() = now).is_some();
            let keep_hashing = report.clone();
            let (is_running, _running) = oneshot::channel::<()>();
            let is_wanted = move || !is_running.is_closed() && keep_hashing(DigestProgress::Hashing);
            report(DigestProgress::Hashing);
            report(match with_files(&files, move |_| SnapshotDigest::of(snapshot?, &is_wanted)).await {
                Ok(digest) => DigestProgress::Done(index, digest),
                Err(error) => DigestProgress::Failed(error.to_string().chars().take(ERROR_CHARS_MAX).collect()),
            });
        };
        (DigestProgress::Ready, Some(work))
    }

    /// Freezes the state for a comparison whose marker entry was just applied. Does nothing if no member has announced
    /// that comparison, as during a log replay.
    pub(crate) fn marked(&self, requester: NodeId, token: u64, freeze: impl FnOnce() -> FrozenState) {
        let take = |request: &mut DigestRequest| request.frozen.take_if(|_| request.token == token);
        let wanted = self.requests.lock().get_mut(&requester).and_then(take);
        if let Some(sender) = wanted {
            let _cancelled = sender.send(freeze());
        }
    }
}

impl SnapshotDigest {
    fn of(snapshot: Snapshot, is_wanted: &dyn Fn() -> bool) -> io::Result<Self> {
        let mut hasher =
            SnapshotHasher { is_wanted, all: Xxh3::new(), item: Xxh3::new(), sum: 0, length: Vec::new(), rest: 0 };
        snapshot.write_to(&mut hasher)?;
        Ok(Self { bytes: hasher.all.digest128(), items: hasher.sum.wrapping_add(hasher.item.digest128()) })
    }
}

/// Computes two hashes of a snapshot: one of all its bytes, and an order-independent one of its length-prefixed items.
/// A snapshot in any other format is split into arbitrary items.
struct SnapshotHasher<'a> {
    is_wanted: &'a dyn Fn() -> bool,
    all: Xxh3,
    item: Xxh3,
    sum: u128,
    /// The bytes received so far of the next snapshot item's length prefix.
    length: Vec<u8>,
    /// The number of bytes of the current snapshot item that have yet to be hashed.
    rest: usize,
}

impl Write for SnapshotHasher<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !(self.is_wanted)() {
            return Err(io::Error::other("the comparison was cancelled"));
        }
        let wanted = if self.rest == 0 { 4 - self.length.len() } else { self.rest };
        let bytes = bytes.get(..wanted).unwrap_or(bytes);
        self.all.update(bytes);
        self.item.update(bytes);
        if self.rest == 0 {
            self.length.extend_from_slice(bytes);
            let Some(length) = self.length.first_chunk() else { return Ok(bytes.len()) };
            self.rest = u32::from_le_bytes(*length) as usize;
            self.length.clear();
        } else {
            self.rest -= bytes.len();
        }
        if self.rest == 0 {
            self.sum = self.sum.wrapping_add(self.item.digest128());
            self.item.reset();
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

const ERROR_CHARS_MAX: usize = 400;
