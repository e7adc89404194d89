//! Proofs that this replica is up to date.
//!
//! If a read index is confirmed and applied here, this replica holds every write acknowledged before the read index was
//! *requested*. The proof carries the time of the request, by this node's own clock, and holds for one election timeout
//! from then. A response based on the proof therefore includes every older write, whatever happens to the leadership,
//! other clocks or message delays.
//!
//! The time at which a heartbeat is processed would prove less. While a process is paused, heartbeats wait in sockets
//! and queues, and look new afterwards; and a message from the leader alone doesn't prove that the sender still leads.
//! The clock must not count ticks, since a paused process has none, and must keep running while the process is paused
//! or the machine sleeps. The caller passes the time in.

use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;

use blockraft_types::{LogIndex, Position};
use parking_lot::{Mutex, MutexGuard};

/// A time of the node's monotonic clock, relative to an arbitrary origin in the current run of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MonotonicTime(pub Duration);

/// The node's freshness proof and the highest log index that it has returned in a response, shared by all reads.
#[derive(Debug)]
pub struct ReadFreshness {
    /// The lifetime of a proof.
    lifetime: Duration,
    /// When the newest read index that is confirmed and applied on this node was requested. `None` after startup, so
    /// that a restarted node must catch up before it serves state that may be older than what it served before.
    proven: Mutex<Option<MonotonicTime>>,
    /// The highest log index in any response that this node has returned. It may be ahead of the local catalog, because
    /// a write is acknowledged once the leader has applied it.
    returned: AtomicU64,
}

/// A proof that the replica has applied every write that was acknowledged before the time `asked`, when a read index
/// was requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FreshnessProof {
    asked: MonotonicTime,
}

impl ReadFreshness {
    /// Creates the initial state, which has no freshness proof.
    ///
    /// `election_timeout` is the minimum election timeout, and becomes the lifetime of each proof.
    #[must_use]
    pub const fn new(election_timeout: Duration) -> Self {
        Self { lifetime: election_timeout, proven: Mutex::new(None), returned: AtomicU64::new(0) }
    }

    /// Records that a read index requested at `asked` or later is applied here.
    pub fn prove(&self, asked: MonotonicTime) {
        let mut proven = self.proven();
        *proven = (*proven).max(Some(asked));
    }

    /// The newest proof, if still valid at `now`.
    #[must_use]
    pub fn proof(&self, now: MonotonicTime) -> Option<FreshnessProof> {
        let proof = self.proven().map(|asked| FreshnessProof { asked })?;
        self.holds(proof, now).then_some(proof)
    }

    /// Whether `proof` itself is still valid at `now`.
    ///
    /// Newer proofs are ignored, because they don't cover a catalog lookup that was made before them.
    #[must_use]
    pub fn holds(&self, proof: FreshnessProof, now: MonotonicTime) -> bool {
        now.0.saturating_sub(proof.asked.0) < self.lifetime
    }

    /// Records the position of a response before the node returns it.
    pub fn returned(&self, position: Position) {
        self.returned.fetch_max(position.index.0, Ordering::AcqRel);
    }

    /// The highest index of any response so far.
    #[must_use]
    pub(crate) fn highest_returned(&self) -> LogIndex {
        LogIndex(self.returned.load(Ordering::Acquire))
    }

    fn proven(&self) -> MutexGuard<'_, Option<MonotonicTime>> {
        // This mutex needs no poisoning: a panic can't leave the timestamp half updated.
        self.proven.lock()
    }
}
