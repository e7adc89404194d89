//! The input of the rules: what an observer, which is a client or a node, learned about each member.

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
    /// Where the observer looked for the node.
    pub address: Option<String>,
    /// The node's report, or the reason why there is none.
    pub report: Result<MemberReport, MissingReportReason>,
    /// Why the report has only the node's status.
    pub incomplete: Option<String>,
    /// The node's clock, compared with the observer's.
    pub clock: Option<ClockOffset>,
}

/// Why a node gave no report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MissingReportReason {
    /// The node does not respond. The cause is `None` if the observer knows nothing more.
    Unreachable(Option<String>),
    /// A process on an empty volume waits at the node's address.
    NotAdmitted,
}

/// How many seconds a node's clock is ahead of the observer's. The round trip makes this a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockOffset {
    min: i64,
    max: i64,
}

impl ClockOffset {
    /// The offset of a report that was requested at `sent` and arrived at `received`, both since 1970.
    #[must_use]
    pub fn of(report: &MemberReport, sent: Duration, received: Duration) -> Option<Self> {
        let signed = |seconds| i64::try_from(seconds).unwrap_or(i64::MAX);
        let clock = signed(report.clock?);
        // The observer's clock may have been set in between.
        let [one, other] = [sent, received].map(|time| clock.saturating_sub(signed(time.as_secs())));
        Some(Self { min: one.min(other), max: one.max(other) })
    }

    /// The observer's own clock.
    pub const ZERO: Self = Self { min: 0, max: 0 };

    /// The seconds by which this clock is certainly ahead of `other`; negative if it is behind.
    pub(crate) fn ahead_of(self, other: Self) -> i64 {
        self.min.saturating_sub(other.max).max(0).saturating_add(self.max.saturating_sub(other.min).min(0))
    }
}

impl NodeObservation {
    /// An observation without an address and a clock.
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

    /// The report of one node, unless the node runs on a forced recovery that was undone.
    #[must_use]
    pub fn report(&self, node: NodeId) -> Option<&MemberReport> {
        self.of(node)?.report.as_ref().ok().filter(|report| !self.is_undone(report))
    }

    /// The report that is furthest ahead: of nodes that know a leader, the highest term, then the highest commit index.
    ///
    /// If a node says that it was superseded, and its successor responds, only the successor's members count.
    #[must_use]
    pub fn newest(&self) -> Option<&MemberReport> {
        let successors = self.reports().filter_map(|report| self.group(report.superseded_by?));
        let successor = successors.max_by_key(|group| group.term);
        let is_current =
            |report: &MemberReport, view| is_member(view, report.status.node) && replaced_by(report).is_none();
        let current = self.reports().filter(|it| successor.is_none_or(|view| is_current(it, view)));
        current.max_by_key(|report| report.group().map(|it| (it.leader.is_some(), it.term, it.commit_index)))
    }

    /// The bucket in the view of the [newest](Self::newest) report.
    #[must_use]
    pub fn bucket(&self) -> Option<&BucketStatus> {
        self.newest()?.bucket.as_ref()
    }

    /// Whether only a linearizable read can tell if there is a quorum.
    ///
    /// Silent members may be down, or only out of the observer's reach, and the others take seconds to notice.
    #[must_use]
    pub fn needs_read(&self) -> bool {
        self.view().is_some_and(|view| view.leader.is_some() && !is_quorum(view, |node| self.is_up(node)))
    }

    /// A copy without the texts of errors, which may describe the operator's network.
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

    /// Whether the report comes from the cluster of a forced recovery that a member has undone.
    pub(crate) fn is_undone(&self, report: &MemberReport) -> bool {
        self.all_reports().any(|other| Self::has_undone(other, report))
    }

    /// Whether `member` has undone the forced recovery behind the cluster of `recovered`. Such a cluster has the
    /// recovered node and a later term, but not that member.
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

    /// The status that decides who is a member: the newest leader's own, or else that of the newest report.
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

    /// A node from a different cluster history, if a responding node has fenced itself because of it.
    #[must_use]
    pub fn replaced_by(&self) -> Option<NodeId> {
        self.reports().find_map(replaced_by)
    }

    /// What the other nodes say about `node`.
    pub(crate) fn peer_reports_about(&self, node: NodeId) -> impl Iterator<Item = &PeerReport> {
        self.reports().flat_map(|report| &report.peers).filter(move |peer| peer.node == node)
    }
}

/// The node from a different cluster history that caused this node to fence itself. An ordinary removal is reported by
/// a member instead.
pub(crate) fn replaced_by(report: &MemberReport) -> Option<NodeId> {
    report.superseded_by.filter(|by| report.group().is_some_and(|own| !is_member(own, *by)))
}
