//! The progress of one follower, as known to the leader, and the next entries to send (thesis 10.2; etcd's Progress).
//!
//! Every append belongs to a stream, which is one numbered replication attempt. Each return to probing starts a new
//! stream. Conflicts reported for an earlier stream are out of date, but acknowledgements for an earlier stream still
//! count.
//!
//! **Why a late acknowledgement counts.** Within a term, a leader only appends to the log (Raft paper, section 5.3),
//! and a follower drops entries only where the logs differ. So a follower that held the leader's log up to an entry
//! holds that entry as long as the term lasts, whichever stream carried the acknowledgement. An acknowledgement of an
//! earlier term gives no such promise: another leader may have replaced the entries since. `Raft::receive` drops those,
//! and a `FollowerProgress` lives for one term of one leader. If late acknowledgements didn't count, a slow link, on which
//! acknowledgements take longer than the leader's resend timeout, might never commit an entry.
//!
//! An append counts as lost when responses to later heartbeats have arrived without an acknowledgement, and more time
//! has passed than the slowest acknowledgements took lately. Heartbeats don't wait for the follower's disk, and
//! acknowledgements do: the time condition avoids resends to a follower whose disk is only occasionally slow. From
//! every state, a bounded number of heartbeat responses leads to another append.

use blockraft_types::message::{AppendVerdict, ConflictHint, HeartbeatReply, ReadRound, ReplicationStreamEpoch};
use blockraft_types::{LogIndex, NodeId, Position, Term};

use crate::append_range::{AppendRange, SentAppendReport};
use crate::buffer_pool::TermBufferPool;
use crate::config::Config;
use crate::decaying_estimate::DecayingEstimate;
use crate::inflight::InflightAppends;
use crate::log_point::PositionWithDigest;
use crate::log_view::LogView;
use crate::status::{ProgressState, ProgressStatus};
use crate::transit::MessageTransitProgress;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FollowerProgress {
    state: ReplicationState,
    /// The last entry known to be durable on the follower. `match_index < next_index`.
    match_index: LogIndex,
    next_index: LogIndex,
    stream: ReplicationStreamEpoch,
    /// The last index sent in the current replication stream; at least `match_index`.
    sent_through: LogIndex,
    /// The highest index ever sent to the follower in this term. A valid acknowledgement can't exceed it.
    sent_ever: LogIndex,
    inflight: InflightAppends,
    fill_state: AppendFillState,
    /// The latest heartbeat round that the follower has responded to.
    acknowledged_round: ReadRound,
    /// The latest heartbeat round sent to the follower.
    begun_round: ReadRound,
    /// Heartbeats up to this round were queued behind a slow append, so their replies aren't evidence that an append
    /// was lost.
    delayed_round: ReadRound,
    /// Whether a large message to or from the follower has made progress since the last heartbeat response.
    is_link_busy: bool,
    wait: AckWait,
    /// An estimate of the follower's slowest recent acknowledgement times. The resend timeout is based on it.
    acknowledged: DecayingEstimate,
    /// Whether the next acknowledgement should decay the `acknowledged` estimate. It is set periodically, so the
    /// estimate decays with time rather than with the number of fast acknowledgements, and not at all while none
    /// arrives.
    is_decaying: bool,
    /// The unacknowledged entry used to measure acknowledgement time: its stream, its index, and the ticks since it was
    /// sent.
    timed_entry: Option<(ReplicationStreamEpoch, LogIndex, u32)>,
    /// The heartbeat used to measure round-trip time: its round, and the ticks since it was sent.
    timed_round: Option<(ReadRound, u32)>,
    /// A heartbeat round, and the follower's match index when it was sent. If the response reports a lower durable
    /// index, the follower has lost data.
    must_still_hold: Option<(ReadRound, LogIndex)>,
    /// Ticks since the leader last heard from the follower.
    silent_ticks: u32,
    /// How long the follower has been behind without making progress, in ticks. Waiting for a payload, a snapshot or a
    /// busy link doesn't count.
    frozen_ticks: u32,
    freeze: FrozenFollowerAlarmState,
    /// The index of the first entry that the follower is delaying until it has stored the entry's payload.
    waiting_for: Option<LogIndex>,
    /// The last commit index sent to the follower.
    told_commit: LogIndex,
}

/// Tracks how long the leader has waited for a follower's acknowledgement, to detect a lost append. Restarts with each
/// acknowledgement, and when an idle follower is sent an append.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct AckWait {
    /// The last heartbeat round sent before this wait for an acknowledgement began. Responses up to this round don't
    /// show whether the append was lost.
    after: ReadRound,
    /// The number of responses received to heartbeats of rounds later than `after`.
    responses: u32,
    ticks: u32,
}

/// The id of the first replication stream to a follower. Zero is reserved for replies to a leader of an earlier term.
const FIRST_STREAM: ReplicationStreamEpoch = ReplicationStreamEpoch(1);

/// An append counts as lost after responses to this many later heartbeats without an acknowledgement. The first
/// response may have overtaken the acknowledgement.
const RESPONSES_BEFORE_PROBE: u32 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ReplicationState {
    /// The leader sends one append, and then waits for the response.
    Probe(ProbeWait),
    Replicate,
    /// The leader keeps offering a snapshot until the follower has installed one.
    Snapshot,
    /// The follower lost acknowledged entries: none of its responses counts in this term.
    Fenced,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ProbeWait {
    None,
    ForResponse,
    /// The follower may be down, so the leader waits for its next heartbeat response before probing again.
    ForSignOfLife,
}

/// Whether the `FollowerFrozen` alarm has already been raised for the follower's current lack of progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum FrozenFollowerAlarmState {
    Untold,
    Told,
}

/// Whether the driver is building an append for this follower. Only one is requested at a time, since only the driver
/// knows how many entries fit, and thus where the next one starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum AppendFillState {
    None,
    Out { prev: LogIndex },
}

/// The problem, if any, that a response or a tick revealed about a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProgressDiagnosis {
    Nothing,
    /// The follower no longer has an entry that it once acknowledged.
    Regressed {
        matched: LogIndex,
        reported: LogIndex,
    },
    /// The follower responds to heartbeats but makes no progress.
    Frozen,
}

/// The parts of the leader's state that are needed to build an `AppendRange`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderView<'a> {
    pub(crate) term: Term,
    pub(crate) log: &'a LogView,
    /// The last log entry that the driver can read; later entries haven't been given to it to persist yet.
    pub(crate) readable: LogIndex,
    pub(crate) commit_index: LogIndex,
    pub(crate) config: &'a Config,
}

/// The entries that the follower needs next have been compacted, so it needs a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotNeededError;

impl FollowerProgress {
    /// The initial progress of a follower, which starts by probing at the end of the log (Raft paper, section 5.3).
    ///
    /// `response_time` is the follower's measured response time, used as the first estimate of its acknowledgement time.
    pub(crate) fn new(last: LogIndex, response_time: DecayingEstimate) -> Self {
        Self {
            state: ReplicationState::Probe(ProbeWait::None),
            match_index: LogIndex::ZERO,
            next_index: last.next(),
            stream: FIRST_STREAM,
            sent_through: LogIndex::ZERO,
            sent_ever: LogIndex::ZERO,
            inflight: InflightAppends::default(),
            fill_state: AppendFillState::None,
            acknowledged_round: ReadRound(0),
            begun_round: ReadRound(0),
            delayed_round: ReadRound(0),
            is_link_busy: false,
            wait: AckWait::default(),
            acknowledged: response_time,
            is_decaying: false,
            timed_entry: None,
            timed_round: None,
            must_still_hold: None,
            silent_ticks: 0,
            frozen_ticks: 0,
            freeze: FrozenFollowerAlarmState::Untold,
            waiting_for: None,
            told_commit: LogIndex::ZERO,
        }
    }

    /// The last entry that counts as durable on the follower.
    pub(crate) const fn match_index(&self) -> LogIndex {
        self.match_index
    }

    pub(crate) const fn acknowledged_round(&self) -> ReadRound {
        self.acknowledged_round
    }

    pub(crate) const fn is_fenced(&self) -> bool {
        matches!(self.state, ReplicationState::Fenced)
    }

    /// Returns the current replication stream id if the follower is being offered a snapshot.
    pub(crate) fn snapshot_stream(&self) -> Option<ReplicationStreamEpoch> {
        (self.state == ReplicationState::Snapshot).then_some(self.stream)
    }

    /// Whether the follower holds the log up to `index` and receives later entries as they are appended.
    pub(crate) fn has_caught_up(&self, index: LogIndex) -> bool {
        self.state == ReplicationState::Replicate && index <= self.match_index
    }

    /// Whether the last commit index sent to the follower is at least `index`.
    pub(crate) fn knows_commit(&self, index: LogIndex) -> bool {
        index <= self.told_commit
    }

    /// Whether the leader has heard from the follower within `ticks`.
    pub(crate) const fn is_heard_within(&self, ticks: u32) -> bool {
        self.silent_ticks < ticks && !self.is_fenced()
    }

    /// Whether heartbeats or their responses are queued behind a large message that has made progress within the last
    /// `ticks` ticks.
    pub(crate) const fn waits_for_link(&self, ticks: u32) -> bool {
        self.is_link_busy && self.is_heard_within(ticks)
    }

    /// Records that a large message to or from the follower has made progress, which shows that the follower is alive.
    pub(crate) fn in_transit(&mut self, transit: MessageTransitProgress) {
        self.silent_ticks = 0;
        self.is_link_busy = true;
        if transit == MessageTransitProgress::Confirmed {
            self.delayed_round = self.begun_round;
            self.await_acknowledgement();
        }
    }

    /// Advances the follower's timers by one tick, capping latency samples at `measured_max`. Reports, once, a follower
    /// that responds but has made no progress for `timeout` ticks.
    pub(crate) fn tick(&mut self, last: LogIndex, timeout: u32, measured_max: u32) -> ProgressDiagnosis {
        if let Some((_, _, ticks)) = &mut self.timed_entry {
            *ticks = (*ticks + 1).min(measured_max);
        }
        if let Some((_, ticks)) = &mut self.timed_round {
            *ticks = (*ticks + 1).min(measured_max);
        }
        // Count the ticks spent waiting for an acknowledgement. The cap is twice `measured_max`, since the
        // acknowledgement timeout can be 1.5 times `measured_max`.
        self.wait.ticks = (self.wait.ticks + 1).min(measured_max.saturating_mul(2));
        self.silent_ticks = self.silent_ticks.saturating_add(1);
        let behind = self.match_index < last && self.waiting_for.is_none();
        if !behind || self.is_fenced() || self.state == ReplicationState::Snapshot {
            self.frozen_ticks = 0;
            self.freeze = FrozenFollowerAlarmState::Untold;
            return ProgressDiagnosis::Nothing;
        }
        self.frozen_ticks = self.frozen_ticks.saturating_add(u32::from(!self.is_link_busy));
        if self.freeze == FrozenFollowerAlarmState::Told || self.frozen_ticks < timeout || self.silent_ticks >= timeout
        {
            return ProgressDiagnosis::Nothing;
        }
        self.freeze = FrozenFollowerAlarmState::Told;
        ProgressDiagnosis::Frozen
    }

    /// Lets the next acknowledgement decay the acknowledgement time estimate, since a slow follower may have become
    /// fast.
    pub(crate) const fn decay(&mut self) {
        self.is_decaying = true;
    }

    /// Records that the heartbeat of `round` is being sent, and returns the commit index to put in it: at most the
    /// follower's match index.
    pub(crate) fn heartbeat_commit(&mut self, round: ReadRound, commit_index: LogIndex) -> LogIndex {
        self.begun_round = round;
        self.timed_round.get_or_insert((round, 0));
        if self.must_still_hold.is_none() && self.match_index > LogIndex::ZERO {
            self.must_still_hold = Some((round, self.match_index));
        }
        self.repeated_commit(commit_index)
    }

    /// Returns the commit index to send in an extra heartbeat, which reuses the current round number. The response to
    /// that heartbeat can't be distinguished from an earlier one in the round, so it isn't used to detect lost data
    /// (`must_still_hold`).
    pub(crate) fn repeated_commit(&mut self, commit_index: LogIndex) -> LogIndex {
        self.told_commit = commit_index.min(self.match_index);
        self.told_commit
    }

    /// Whether the follower needs an extra heartbeat to learn a newer commit index than it has been sent so far.
    pub(crate) fn misses_commit(&self, commit_index: LogIndex) -> bool {
        let idle = self.state == ReplicationState::Replicate && self.fill_state == AppendFillState::None;
        idle && self.told_commit < commit_index.min(self.match_index)
    }

    /// Returns the next range of entries to send to the follower, or `None` if nothing may be sent now.
    pub(crate) fn next_range(
        &mut self,
        to: NodeId,
        source: LeaderView<'_>,
        buffer_pool: &mut TermBufferPool,
    ) -> Option<Result<AppendRange, SnapshotNeededError>> {
        let LeaderView { term, log, readable, commit_index, config } = source;
        if self.fill_state != AppendFillState::None {
            return None;
        }
        let capacity = self.inflight.capacity(config.options())?;
        match self.state {
            ReplicationState::Fenced
            | ReplicationState::Snapshot
            | ReplicationState::Probe(ProbeWait::ForResponse | ProbeWait::ForSignOfLife) => return None,
            ReplicationState::Replicate if readable < self.next_index => return None,
            ReplicationState::Replicate | ReplicationState::Probe(ProbeWait::None) => {}
        }
        let prev_index = self.next_index.previous();
        if readable < prev_index {
            return None;
        }
        let Some(prev_term) = log.term_at(prev_index) else {
            self.state = ReplicationState::Snapshot;
            return Some(Err(SnapshotNeededError));
        };
        let last = prev_index.plus(config.options().append_entries_max).min(readable);
        let known = [last, prev_index.next()].into_iter().find_map(|index| {
            let term = log.term_at(index)?;
            let chain = log.chain_at(index)?;
            (prev_index < index).then_some(PositionWithDigest { position: Position { term, index }, chain })
        });
        self.fill_state = AppendFillState::Out { prev: prev_index };
        if self.inflight.is_empty() {
            self.await_acknowledgement();
        }
        self.told_commit = commit_index.min(last);
        Some(Ok(AppendRange {
            to,
            term,
            stream: self.stream,
            prev: Position { term: prev_term, index: prev_index },
            prev_chain: log.chain_at(prev_index),
            last,
            terms: log.runs(prev_index.next(), last, buffer_pool.take()),
            known,
            bytes_max: capacity,
            leader_commit: commit_index,
        }))
    }

    /// Records that the driver sent the requested range, or as much of it as fitted.
    pub(crate) fn sent(&mut self, sent: SentAppendReport) {
        let prev = sent.prev;
        self.sent_ever = self.sent_ever.max(sent.last);
        if sent.stream != self.stream || self.fill_state != (AppendFillState::Out { prev }) {
            return;
        }
        self.fill_state = AppendFillState::None;
        self.sent_through = self.sent_through.max(sent.last);
        if self.inflight.is_empty() {
            self.await_acknowledgement();
        }
        // Count the append as in flight only if it has unacknowledged entries: a late acknowledgement for an earlier
        // stream may already cover them.
        if self.match_index.max(prev) < sent.last {
            self.inflight.push(sent.last, sent.bytes);
            self.timed_entry.get_or_insert((self.stream, sent.last, 0));
        }
        match self.state {
            ReplicationState::Probe(_) => self.state = ReplicationState::Probe(ProbeWait::ForResponse),
            ReplicationState::Replicate => self.next_index = sent.last.max(self.match_index).next(),
            ReplicationState::Snapshot | ReplicationState::Fenced => {}
        }
    }

    /// Restarts the wait for an acknowledgement.
    fn await_acknowledgement(&mut self) {
        self.wait = AckWait { after: self.begun_round, responses: 0, ticks: 0 };
    }

    /// Handles a response to an append of this term.
    pub(crate) fn on_response(
        &mut self,
        stream: ReplicationStreamEpoch,
        verdict: AppendVerdict,
        log: &LogView,
    ) -> ProgressDiagnosis {
        self.silent_ticks = 0;
        if self.is_fenced() {
            return ProgressDiagnosis::Nothing;
        }
        match verdict {
            AppendVerdict::Matched { match_index } => {
                let earlier = (FIRST_STREAM..self.stream).contains(&stream);
                let counts = stream == self.stream || earlier && self.match_index < match_index;
                if counts && match_index <= self.sent_ever {
                    self.matched(stream, match_index.min(log.last_index()));
                }
                ProgressDiagnosis::Nothing
            }
            AppendVerdict::Conflict { prev_index, hint } if stream == self.stream => {
                self.conflicted(prev_index, hint, log)
            }
            AppendVerdict::Conflict { .. } => ProgressDiagnosis::Nothing,
        }
    }

    fn matched(&mut self, stream: ReplicationStreamEpoch, match_index: LogIndex) {
        if self.match_index < match_index {
            self.frozen_ticks = 0;
            self.freeze = FrozenFollowerAlarmState::Untold;
        }
        // Sample the acknowledgement time only if the entry was acknowledged in the stream in which it was timed. After
        // a resend, the time of the first attempt is unknown.
        if let Some((timed, _, ticks)) = self.timed_entry.take_if(|(_, entry, _)| *entry <= match_index)
            && timed == stream
        {
            if core::mem::take(&mut self.is_decaying) {
                self.acknowledged.decay();
            }
            self.acknowledged.raise(ticks);
        }
        self.match_index = self.match_index.max(match_index);
        self.sent_through = self.sent_through.max(self.match_index);
        self.next_index = self.next_index.max(self.match_index.next());
        self.inflight.free_through(self.match_index);
        self.await_acknowledgement();
        // Switch from probing to replication, unless the follower was reported unreachable (`ForSignOfLife`): this
        // acknowledgement may predate that report, so it doesn't show that the follower is still alive.
        if matches!(self.state, ReplicationState::Probe(ProbeWait::None | ProbeWait::ForResponse)) {
            self.state = ReplicationState::Replicate;
            // Continue after the last entry sent in this stream, not after the acknowledged one. The follower may have
            // accepted only the first part of an append while it waits for the payloads of the rest, which needn't be
            // resent.
            self.next_index = self.sent_through.next();
        }
        assert!(self.match_index < self.next_index, "the next index must be above the match index");
    }

    fn conflicted(&mut self, prev_index: LogIndex, hint: ConflictHint, log: &LogView) -> ProgressDiagnosis {
        match self.state {
            // A conflict during pipelined replication means that an append was lost, and a later one found the gap. Go
            // back to probing.
            ReplicationState::Replicate => {
                self.probe();
                ProgressDiagnosis::Nothing
            }
            ReplicationState::Probe(_) if prev_index == self.next_index.previous() => {
                if prev_index <= self.match_index {
                    return self.fence(hint.last.index);
                }
                let next = next_probe(prev_index, hint, log);
                self.next_index = next.max(self.match_index.next()).min(prev_index);
                self.state = ReplicationState::Probe(ProbeWait::None);
                self.sent_through = self.match_index;
                self.fill_state = AppendFillState::None;
                self.inflight.clear();
                self.await_acknowledgement();
                ProgressDiagnosis::Nothing
            }
            ReplicationState::Probe(_) | ReplicationState::Snapshot | ReplicationState::Fenced => {
                ProgressDiagnosis::Nothing
            }
        }
    }

    /// Handles the follower's response to a snapshot offer: it durably has all entries up to `last`, from a snapshot or
    /// otherwise. Replication continues after `last` if the leader's log contains that entry or begins directly after
    /// it.
    pub(crate) fn installed(&mut self, stream: ReplicationStreamEpoch, last: Position, log: &LogView) {
        self.silent_ticks = 0;
        if self.snapshot_stream() == Some(stream) && log.term_at(last.index) == Some(last.term) {
            self.match_index = self.match_index.max(last.index);
            self.probe();
        }
    }

    /// Returns the round-trip time in ticks, if a response to `round` completes the current heartbeat measurement.
    pub(crate) fn round_trip(&mut self, round: ReadRound) -> Option<u32> {
        self.timed_round.take_if(|(timed, _)| *timed <= round).map(|(_, ticks)| ticks)
    }

    /// Handles a response to a heartbeat of this term; `log` is the leader's.
    pub(crate) fn on_heartbeat_response(&mut self, reply: HeartbeatReply, log: &LogView) -> ProgressDiagnosis {
        self.silent_ticks = 0;
        self.is_link_busy = false;
        self.waiting_for = reply.waiting_for;
        if self.is_fenced() || reply.round <= self.acknowledged_round {
            return ProgressDiagnosis::Nothing;
        }
        self.acknowledged_round = reply.round;
        if let Some((round, matched)) = self.must_still_hold
            && round <= reply.round
        {
            self.must_still_hold = None;
            if reply.last_durable < matched {
                return self.fence(reply.last_durable);
            }
        }
        // If the follower awaits the payload of an entry that the leader has compacted, probe again, so that the
        // follower is offered a snapshot. The payload may have been deleted on all members by now, and a snapshot lists
        // only payloads that still exist.
        let has_sent =
            matches!(self.state, ReplicationState::Replicate | ReplicationState::Probe(ProbeWait::ForResponse));
        if has_sent && self.waiting_for.is_some_and(|index| index <= log.anchor().position.index) {
            self.probe();
            return ProgressDiagnosis::Nothing;
        }
        if self.state == ReplicationState::Probe(ProbeWait::ForSignOfLife) && self.delayed_round < reply.round {
            self.probe();
            return ProgressDiagnosis::Nothing;
        }
        let response_is_due = !self.inflight.is_empty()
            || self.fill_state != AppendFillState::None
            || self.state != ReplicationState::Replicate;
        if !response_is_due || self.waiting_for.is_some() {
            self.wait = AckWait::default();
            self.timed_entry = None;
            return ProgressDiagnosis::Nothing;
        }
        if self.wait.after < reply.round {
            self.wait.responses = self.wait.responses.saturating_add(1);
        }
        let late = self.wait.responses >= RESPONSES_BEFORE_PROBE && self.wait.ticks >= self.acknowledged.timeout();
        if late && self.state != ReplicationState::Snapshot {
            self.probe();
        }
        ProgressDiagnosis::Nothing
    }

    /// Records that a message to the follower was dropped. The follower may be down, so probing resumes only after its
    /// next heartbeat response.
    pub(crate) fn unreachable(&mut self) {
        if matches!(self.state, ReplicationState::Probe(_) | ReplicationState::Replicate) {
            self.probe();
            self.state = ReplicationState::Probe(ProbeWait::ForSignOfLife);
            self.timed_entry = None;
        }
    }

    /// Returns to probing, in a new replication stream, from the first entry that isn't known to match.
    fn probe(&mut self) {
        // If no matching entry is known yet, leave `next_index` where the last probe put it.
        if self.match_index > LogIndex::ZERO {
            self.next_index = self.match_index.next();
        }
        self.state = ReplicationState::Probe(ProbeWait::None);
        self.stream = ReplicationStreamEpoch(self.stream.0.saturating_add(1));
        self.sent_through = self.match_index;
        self.inflight.clear();
        self.fill_state = AppendFillState::None;
        self.await_acknowledgement();
    }

    fn fence(&mut self, reported: LogIndex) -> ProgressDiagnosis {
        let matched = self.match_index;
        self.probe();
        self.state = ReplicationState::Fenced;
        self.match_index = LogIndex::ZERO;
        ProgressDiagnosis::Regressed { matched, reported }
    }

    pub(crate) fn status(&self) -> ProgressStatus {
        ProgressStatus {
            state: match self.state {
                ReplicationState::Probe(_) => ProgressState::Probe,
                ReplicationState::Replicate => ProgressState::Replicate,
                ReplicationState::Snapshot => ProgressState::Snapshot,
                ReplicationState::Fenced => ProgressState::Fenced,
            },
            match_index: self.match_index,
            next_index: self.next_index,
            inflight_messages: self.inflight.messages(),
            inflight_bytes: self.inflight.bytes(),
            silent_ticks: self.silent_ticks,
            waiting_for: self.waiting_for,
        }
    }
}

/// Returns the next index to send after a conflict at `prev_index`. It skips whole terms, so about one probe is needed
/// per term in which the logs differ (Raft paper, end of section 5.3).
fn next_probe(prev_index: LogIndex, hint: ConflictHint, log: &LogView) -> LogIndex {
    let Some(their_term) = hint.term else {
        // The follower's log is too short. Continue after its last entry, or earlier if the leader's entry at that
        // index has a later term.
        let candidate = hint.last.index.min(prev_index.previous());
        let ours = log.newest_within(candidate, hint.last.term);
        return ours.next();
    };
    // Find the leader's newest entry before the conflict whose term is at most the follower's: all later entries
    // certainly differ.
    let ours = log.newest_within(prev_index.previous(), their_term);
    if log.term_at(ours) == Some(their_term) { ours.next() } else { hint.first_index.min(ours.next()) }
}
