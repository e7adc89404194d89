//! Retry state for one operation: which member to try next, how long to back off, and the deadline.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use blockraft_protocol::client::{Refusal, RetryLaterReason};
use blockraft_types::NodeId;
use rand::RngExt;
use tokio::time::{Instant, sleep_until};

use crate::member_handle::MemberHandle;
use crate::unavailable::{MemberFailure, MemberFailureKind, Unavailable};

/// The attempts of an operation so far.
#[derive(Debug)]
pub(crate) struct RetryState {
    begun: Instant,
    deadline: Instant,
    /// The operation's original deadline, before `extend` moved it.
    first_deadline: Instant,
    /// The members that have failed in the current round of attempts. A round tries each member once.
    failed: BTreeSet<NodeId>,
    /// The most informative failure of each member.
    failures: BTreeMap<NodeId, MemberFailureKind>,
    /// The last member at which an attempt ended with an unknown outcome.
    unknown: Option<NodeId>,
    was_told_unknown: bool,
    pause: Duration,
}

impl RetryState {
    /// Creates the state for an operation that may take `time_max`.
    pub(crate) fn new(time_max: Duration) -> Self {
        Self::until(Instant::now() + time_max)
    }

    /// Creates the state for an operation that must finish by `deadline`.
    pub(crate) fn until(deadline: Instant) -> Self {
        Self {
            begun: Instant::now(),
            deadline,
            first_deadline: deadline,
            failed: BTreeSet::new(),
            failures: BTreeMap::new(),
            unknown: None,
            was_told_unknown: false,
            pause: PAUSE_MIN,
        }
    }

    /// The current deadline of the operation.
    pub(crate) const fn deadline(&self) -> Instant {
        self.deadline
    }

    /// The deadline for the response to an attempt that has already been sent.
    ///
    /// It is later than the operation's deadline if a member may be short of disk space. Such nodes respond slowly, and
    /// cancelling the attempt would turn a definite refusal into an unknown outcome.
    pub(crate) fn response_deadline(&self) -> Instant {
        if self.failures.values().any(MemberFailureKind::may_lack_space) {
            self.deadline + LAST_RESPONSE_TIMEOUT
        } else {
            self.deadline
        }
    }

    /// Extends the deadline to `until`, but at most `delay_max` beyond the first deadline.
    pub(crate) fn extend(&mut self, until: Instant, delay_max: Duration) {
        self.deadline = self.deadline.max(until.min(self.first_deadline + delay_max));
    }

    /// Whether `node` has failed during this operation for a reason other than being busy.
    pub(crate) fn doubts(&self, node: NodeId) -> bool {
        const OVERLOADED: Refusal = Refusal::RetryLater { reason: RetryLaterReason::Overloaded };
        !matches!(
            self.failures.get(&node),
            None | Some(
                MemberFailureKind::Busy | MemberFailureKind::Connecting | MemberFailureKind::Refused(OVERLOADED)
            )
        )
    }

    /// Chooses the next member to try, starting at `current`. Members that are being avoided after a recent failure are
    /// chosen last. `None` when all members have failed in the current round.
    pub(crate) fn next(&self, slots: &[Arc<MemberHandle>], current: NodeId) -> Option<Arc<MemberHandle>> {
        let begin = slots.iter().position(|slot| slot.member.node == current).unwrap_or(0);
        let order = slots.iter().cycle().skip(begin).take(slots.len());
        let untried = order.filter(|slot| !self.failed.contains(&slot.member.node));
        let healthy = untried.clone().find(|slot| !slot.is_avoided());
        healthy.or_else(|| untried.clone().next()).map(Arc::clone)
    }

    /// Records the failure of a member.
    pub(crate) fn failed(&mut self, node: NodeId, failure: MemberFailureKind) {
        tracing::debug!(%node, trouble = %failure, "attempt_failed");
        self.failed.insert(node);
        self.was_told_unknown |= matches!(failure, MemberFailureKind::Refused(Refusal::OutcomeUnknown));
        if self.failures.get(&node).is_none_or(|told| !told.outweighs(&failure)) {
            self.failures.insert(node, failure);
        }
    }

    /// Records that the attempt at `node` had an unknown outcome: the operation may have been carried out.
    pub(crate) const fn record_unknown(&mut self, node: NodeId) {
        self.unknown = Some(node);
    }

    /// The last member at which an attempt ended with an unknown outcome.
    pub(crate) const fn unknown(&self) -> Option<NodeId> {
        self.unknown
    }

    /// Whether a member has responded that the outcome is unknown, as it does for a partly applied batch.
    pub(crate) const fn was_told_unknown(&self) -> bool {
        self.was_told_unknown
    }

    /// Sleeps for the backoff interval, which grows with every call.
    pub(crate) async fn pause(&mut self) {
        // Add jitter (50 to 100 % of the pause), so that clients that failed together don't all retry together.
        let jittered = self.pause.mul_f64(rand::rng().random_range(0.5..1.0));
        sleep_until(self.deadline.min(Instant::now() + jittered)).await;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }

    /// Pauses, and starts a new round in which every member may be tried again.
    pub(crate) async fn begin_anew(&mut self) {
        self.pause().await;
        self.failed.clear();
    }

    /// Whether the deadline has passed.
    pub(crate) fn is_over(&self) -> bool {
        Instant::now() >= self.deadline
    }

    /// The error to return when the deadline has passed.
    pub(crate) fn unavailable(&self, slots: &[Arc<MemberHandle>]) -> Unavailable {
        let members = slots.iter().filter_map(|slot| {
            let failure = match self.failures.get(&slot.member.node)? {
                MemberFailureKind::Connecting => {
                    slot.dial_failure_since(self.begun).unwrap_or(MemberFailureKind::Connecting)
                }
                failure => failure.clone(),
            };
            Some(MemberFailure { node: slot.member.node, address: slot.member.address.clone(), failure })
        });
        Unavailable { members: members.collect() }
    }
}

/// The extra time for the last response when disks may be full. Longer than a node throttles a put and waits for peers
/// whose disks are full.
pub(crate) const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The initial backoff between retries. It is long enough that a leader can be found during the second or third pause.
const PAUSE_MIN: Duration = Duration::from_millis(20);

/// The maximum backoff between retries.
const PAUSE_MAX: Duration = Duration::from_millis(500);
