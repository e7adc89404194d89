//! The input of the health assessment: what an observer, which is a client or a node, learned about each member.

use core::time::Duration;

use blockraft_types::NodeId;

use crate::client::{BucketStatus, GroupStatus, MemberReport, PeerReport};
use crate::health::quorum::{is_member, is_quorum};

/// The result of asking every member once.
#[derive(Clone, Debug, Default)]
pub struct ClusterObservations {
    /// The nodes that were asked, in the order of their ids.
    pub members: Vec<NodeObservation>,
    /// Whether a linearizable read failed. The observer tries one if [`needs_read`](Self::needs_read) is true.
    pub has_read_failed: bool,
}

/// What the observer learned about one node.
#[derive(Clone, Debug)]
pub struct NodeObservation {
    /// The node.
    pub node: NodeId,
    /// The address at which the observer tried to reach the node.
    pub address: Option<String>,
    /// The node's report, or the reason why there is none.
    pub report: Result<MemberReport, MissingReportReason>,
    /// If the report contains only the node's status: why the rest is missing.
    pub incomplete: Option<String>,
    /// The node's clock, compared with the observer's.
    pub clock: Option<ClockOffset>,
}

/// Why a node gave no report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MissingReportReason {
    /// The node does not respond. The cause is `None` if the observer knows nothing more.
    Unreachable(Option<String>),
    /// The process at the node's address was started on an empty volume, and is waiting to be admitted to the cluster.
    NotAdmitted,
}

/// How many seconds a node's clock is ahead of the observer's. The round trip makes this a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockOffset {
    min: i64,
    max: i64,
}

impl ClockOffset {
    /// Computes the clock offset from a report that was requested at `sent` and arrived at `received`. Both are the
    /// observer's time since 1970.
    #[must_use]
    pub fn of(report: &MemberReport, sent: Duration, received: Duration) -> Option<Self> {
        let signed = |seconds| i64::try_from(seconds).unwrap_or(i64::MAX);
        let clock = signed(report.clock?);
        // Don't assume that `sent` is before `received`: the observer's clock may have been adjusted in between.
        let [one, other] = [sent, received].map(|time| clock.saturating_sub(signed(time.as_secs())));
        Some(Self { min: one.min(other), max: one.max(other) })
    }

    /// No offset, as for the observer's own clock.
    pub const ZERO: Self = Self { min: 0, max: 0 };

    /// The seconds by which this clock is certainly ahead of `other`; negative if it is behind.
    pub(crate) fn ahead_of(self, other: Self) -> i64 {
        self.min.saturating_sub(other.max).max(0).saturating_add(self.max.saturating_sub(other.min).min(0))
    }
}

impl NodeObservation {
    /// Creates an observation without an address or a clock offset.
    #[must_use]
    pub const fn new(node: NodeId, report: Result<MemberReport, MissingReportReason>) -> Self {
        Self { node, address: None, report, incomplete: None, clock: None }
    }
}

impl ClusterObservations {
    /// The observation of one node.
    #[must_use]
    pub fn of(&self, node: NodeId) -> Option<&NodeObservation> {
        self.members.iter().find(|member| member.node == node)
    }

    /// Returns the report of `node`. A report from a node that still runs with the state of an undone forced recovery
    /// is ignored.
    #[must_use]
    pub fn report(&self, node: NodeId) -> Option<&MemberReport> {
        self.of(node)?.report.as_ref().ok().filter(|report| !self.is_undone(report))
    }

    /// Returns the most up-to-date report. It prefers nodes that know a leader, then the highest term, then the highest
    /// commit index.
    ///
    /// If a node reports that a voter told it of its removal, and that voter responds, only the members of that voter's
    /// cluster are considered.
    #[must_use]
    pub fn newest(&self) -> Option<&MemberReport> {
        let successors = self.reports().filter_map(|report| self.group(report.superseded_by?));
        let successor = successors.max_by_key(|group| group.term);
        let is_current =
            |report: &MemberReport, view| is_member(view, report.status.node) && replaced_by(report).is_none();
        let current = self.reports().filter(|it| successor.is_none_or(|view| is_current(it, view)));
        current.max_by_key(|report| report.group().map(|it| (it.leader.is_some(), it.term, it.commit_index)))
    }

    /// Returns the bucket status from the [newest](Self::newest) report.
    #[must_use]
    pub fn bucket(&self) -> Option<&BucketStatus> {
        self.newest()?.bucket.as_ref()
    }

    /// Whether only a linearizable read can tell if there is a quorum: a leader is reported, but fewer than a majority
    /// of the voters responded.
    ///
    /// The silent members may be down, or just unreachable for the observer. The other members' reports don't settle
    /// this, because they take seconds to notice a failure.
    #[must_use]
    pub fn needs_read(&self) -> bool {
        self.view().is_some_and(|view| view.leader.is_some() && !is_quorum(view, |node| self.is_up(node)))
    }

    /// Returns a copy without the connection error messages, which may reveal details of the operator's network.
    #[must_use]
    pub fn without_causes(&self) -> Self {
        let mut copy = self.clone();
        for member in &mut copy.members {
            match &mut member.report {
                Ok(report) => report.peers.iter_mut().for_each(|peer| peer.connect_failure = None),
                Err(MissingReportReason::Unreachable(cause)) => *cause = None,
                Err(MissingReportReason::NotAdmitted) => {}
            }
        }
        copy
    }

    /// Whether `report` comes from a cluster that was created by a forced recovery, which some member has since undone.
    pub(crate) fn is_undone(&self, report: &MemberReport) -> bool {
        self.all_reports().any(|other| Self::has_undone(other, report))
    }

    /// Whether `member` has undone the forced recovery that created the cluster reported by `recovered`. Such a cluster
    /// includes the recovered node but not `member`, and has a later term.
    #[must_use]
    pub fn has_undone(member: &MemberReport, recovered: &MemberReport) -> bool {
        let Some(group) = recovered.group() else { return false };
        !is_member(group, member.status.node)
            && member.group().is_some_and(|own| own.term < group.term)
            && member.undone_recoveries.iter().any(|node| is_member(group, *node))
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = &MemberReport> + Clone {
        self.all_reports().filter(|report| !self.is_undone(report))
    }

    pub(crate) fn all_reports(&self) -> impl Iterator<Item = &MemberReport> + Clone {
        self.members.iter().filter_map(|member| member.report.as_ref().ok())
    }

    pub(crate) fn group(&self, node: NodeId) -> Option<&GroupStatus> {
        self.report(node)?.group()
    }

    /// Returns the group status used as the authoritative member list: the leader's own if available, or else that of
    /// the newest report.
    pub(crate) fn view(&self) -> Option<&GroupStatus> {
        let newest = self.newest()?.group()?;
        let leader = newest.leader.and_then(|leader| self.group(leader));
        let is_current = |own: &&GroupStatus| (own.term, own.leader) == (newest.term, newest.leader);
        Some(leader.filter(is_current).unwrap_or(newest))
    }

    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        self.of(node).is_some_and(|member| member.report.is_ok())
    }

    pub(crate) fn superseded_by(&self, node: NodeId) -> Option<NodeId> {
        self.report(node)?.superseded_by
    }

    /// If a responding node has fenced itself after meeting a node with a different cluster history, returns that other
    /// node.
    #[must_use]
    pub fn replaced_by(&self) -> Option<NodeId> {
        self.reports().find_map(replaced_by)
    }

    /// Returns the other nodes' reports on their connections to `node`.
    pub(crate) fn peer_reports_about(&self, node: NodeId) -> impl Iterator<Item = &PeerReport> {
        self.reports().flat_map(|report| &report.peers).filter(move |peer| peer.node == node)
    }
}

/// If the reporting node has fenced itself after meeting a node with a different cluster history, returns that other
/// node. After an ordinary removal, `superseded_by` is a member of the node's own group, and the result is `None`.
pub(crate) fn replaced_by(report: &MemberReport) -> Option<NodeId> {
    report.superseded_by.filter(|by| report.group().is_some_and(|own| !is_member(own, *by)))
}
