//! Finds the problems of the members, of their connections and of the whole cluster.

use core::cmp::Reverse;
use std::collections::BTreeMap;

use blockraft_types::{NodeId, Role};

use crate::client::{CatalogAlarm, GroupStatus, MemberBucketStatus, MemberKind, MemberReport, StoreHealth};
use crate::health::observation::{ClockOffset, ClusterObservations, MissingReportReason, replaced_by};
use crate::health::problem::{HealthProblem, ProblemKind};
use crate::health::quorum::{follows, is_member, reaches};

/// All problems except a missing quorum, in no particular order.
pub(crate) fn problems(seen: &ClusterObservations, view: &GroupStatus) -> Vec<HealthProblem> {
    if seen.newest().and_then(replaced_by).is_some() {
        // The observed cluster has been replaced by one with a different history. Report only that, because the
        // abandoned cluster's view of the other nodes is wrong.
        return vec![HealthProblem::of_cluster(ProblemKind::Replaced)];
    }
    let mut found: Vec<HealthProblem> =
        view.members.iter().flat_map(|member| member_problems(seen, member.node)).collect();
    // Find removed nodes that still run. A node missing from `view` counts as removed only if it says so itself, or if
    // `view` is the leader's: a follower may not know all new members yet.
    let others = seen.all_reports().filter(|report| !is_member(view, report.status.node));
    let removed = others.filter(|report| view.role == Role::Leader || report.superseded_by.is_some());
    let mut removed: BTreeMap<_, _> = removed.map(|report| (report.status.node, report.superseded_by)).collect();
    // Also look for removed nodes in the members' peer lists, which include the nodes whose connections were refused.
    // This is needed when a member collects the reports, because it doesn't query removed nodes.
    for report in members(seen, view) {
        let is_refused = |node| !is_member(view, node) && report.group().is_some_and(|own| !is_member(own, node));
        for peer in report.peers.iter().filter(|peer| is_refused(peer.node)) {
            removed.entry(peer.node).or_default().get_or_insert(report.status.node);
        }
    }
    found.extend(removed.into_iter().map(|(node, by)| problem(view, node, ProblemKind::Removed(by))));
    // Don't report a voter as down if it has told other nodes that they were removed: that proves that it is running.
    let is_successor = |node| seen.reports().any(|report| report.superseded_by == Some(node));
    found.retain(|it| !(matches!(it.kind, ProblemKind::Down(_)) && it.node.is_some_and(is_successor)));
    found.extend(cut_off(seen, view));
    found.extend(wrong_clocks(seen, view));
    let catalogs = catalog_fault(seen).map(|_| ProblemKind::Catalogs(alarm(seen).cloned()));
    found.extend(catalogs.into_iter().chain(bucket_problems(seen)).map(HealthProblem::of_cluster));
    found
}

/// Returns the problems of the member `node`, excluding those of its connections to other followers.
#[must_use]
pub fn member_problems(seen: &ClusterObservations, node: NodeId) -> Vec<HealthProblem> {
    let Some(view) = seen.view() else { return Vec::new() };
    let observation = seen.of(node);
    let kinds = match observation.map(|it| &it.report) {
        Some(Ok(report)) if seen.is_undone(report) => {
            vec![ProblemKind::NotFollowing(Some("it runs on a forced recovery that was undone".to_owned()))]
        }
        Some(Ok(report)) => {
            let unknown = observation.and_then(|it| it.incomplete.clone()).map(ProblemKind::HealthUnknown);
            reported_problems(seen, view, report).into_iter().chain(unknown).collect()
        }
        Some(Err(MissingReportReason::NotAdmitted)) => vec![ProblemKind::NotAdmitted(address_of(seen, node))],
        Some(Err(MissingReportReason::Unreachable(Some(cause)))) => vec![ProblemKind::Down(Some(cause.clone()))],
        Some(Err(MissingReportReason::Unreachable(None))) | None => {
            vec![ProblemKind::Down(seen.peer_reports_about(node).find_map(|peer| peer.connect_failure.clone()))]
        }
    };
    kinds.into_iter().map(|kind| problem(view, node, kind)).collect()
}

/// Returns the address of `node`, preferably as configured on its peers: `members admit` needs that form, and the
/// observer may know only the IP address.
pub(crate) fn address_of(seen: &ClusterObservations, node: NodeId) -> Option<String> {
    seen.peer_reports_about(node).find_map(|peer| peer.address.clone()).or_else(|| seen.of(node)?.address.clone())
}

fn reported_problems(seen: &ClusterObservations, view: &GroupStatus, report: &MemberReport) -> Vec<ProblemKind> {
    if replaced_by(report).is_some() {
        return vec![ProblemKind::NotFollowing(Some("it runs a second cluster, and refuses writes".to_owned()))];
    }
    if report.superseded_by.is_some() {
        return vec![ProblemKind::Removed(report.superseded_by)];
    }
    let Some(own) = report.group() else { return vec![ProblemKind::NotFollowing(None)] };
    let store = report.health.and_then(|health| store_problem(health.store, health.free_bytes));
    let astray = view.leader.filter(|_| !follows(own, view));
    let astray = astray.map(|leader| ProblemKind::NotFollowing(connect_failure(report, leader)));
    let copies = report.health.and_then(|health| match health.unrepairable {
        0 => health.lacks_copies.then_some(ProblemKind::LacksCopies),
        blocks => Some(ProblemKind::Unrepairable(blocks)),
    });
    let behind = catch_up(seen, report.status.node).map(|blocks| ProblemKind::CatchingUp(Some(blocks)));
    [store, astray, own.lost_tail.map(|_| ProblemKind::LostLogEnd), behind, copies].into_iter().flatten().collect()
}

pub(crate) const fn store_problem(store: StoreHealth, free_bytes: Option<u64>) -> Option<ProblemKind> {
    match store {
        StoreHealth::Working => None,
        StoreHealth::Full => Some(ProblemKind::DiskFull(free_bytes)),
        StoreHealth::Stalled => Some(ProblemKind::DiskStalled),
        _ => Some(ProblemKind::DiskFailed),
    }
}

/// Returns the catch-up progress of a lagging member, as its block count and the cluster's; `None` if it is nearly up
/// to date.
#[must_use]
pub fn catch_up(seen: &ClusterObservations, node: NodeId) -> Option<(u64, u64)> {
    let report = seen.report(node)?;
    let ahead = seen.newest()?.group()?;
    let own = report.group()?;
    let entries = ahead.last_applied.index.0.saturating_sub(own.last_applied.index.0);
    let bytes = ahead.block_bytes.saturating_sub(own.block_bytes);
    let blocks = ahead.blocks.saturating_sub(own.blocks);
    let is_far = entries > FAR_ENTRIES || (entries > 0 && (bytes > FAR_BYTES || blocks > FAR_BLOCKS));
    let done = report.health.and_then(|health| health.snapshot_blocks).or(is_far.then_some(own.blocks))?;
    Some((done.min(ahead.blocks), ahead.blocks))
}

/// Finds running members that aren't connected to each other. Each pair is reported once, as a problem of the member
/// with more broken connections.
fn cut_off(seen: &ClusterObservations, view: &GroupStatus) -> Vec<HealthProblem> {
    let settled = members(seen, view).filter(|report| report.status.uptime_ms >= CONNECTED_WITHIN_MS);
    let unreached = |report: &MemberReport| -> Vec<NodeId> {
        let is_down = |own: &GroupStatus, node| is_member(own, node) && !reaches(own, node);
        let others = settled.clone().map(|other| other.status.node);
        others.filter(|other| report.group().is_some_and(|own| is_down(own, *other))).collect()
    };
    let mut lists: Vec<_> = settled.clone().map(|report| (report, unreached(report))).collect();
    lists.sort_by_key(|(_, peers)| Reverse(peers.len()));
    let mut found = Vec::new();
    let mut pairs = Vec::new();
    for (report, mut peers) in lists {
        let node = report.status.node;
        peers.retain(|peer| !pairs.contains(&(*peer, node)));
        pairs.extend(peers.iter().map(|peer| (node, *peer)));
        let cause =
            |peer: &NodeId| connect_failure(report, *peer).or_else(|| connect_failure(seen.report(*peer)?, node));
        if !peers.is_empty() {
            let cause = peers.iter().find_map(cause);
            found.push(problem(view, node, ProblemKind::CutOff(peers, cause)));
        }
    }
    found
}

/// Finds members whose clocks differ too much from the clock that most members agree with. The observer's clock only
/// breaks ties.
fn wrong_clocks(seen: &ClusterObservations, view: &GroupStatus) -> Vec<HealthProblem> {
    let clocks = seen.members.iter().filter(|it| is_member(view, it.node)).filter_map(|it| Some((it.node, it.clock?)));
    let differs = |one: ClockOffset, other| one.ahead_of(other).unsigned_abs() > CLOCK_SECONDS_MAX;
    let dissent = |clock: &ClockOffset| {
        let others = clocks.clone().filter(|(_, other)| differs(*other, *clock)).count();
        (others, clock.ahead_of(ClockOffset::ZERO).unsigned_abs())
    };
    let Some(usual) = clocks.clone().map(|(_, clock)| clock).min_by_key(dissent) else { return Vec::new() };
    let wrong = clocks.filter(|(_, clock)| differs(*clock, usual));
    wrong.map(|(node, clock)| problem(view, node, ProblemKind::Clock(clock.ahead_of(usual)))).collect()
}

/// Describes an inconsistency between the members' catalogs, if any: the audit's alarm, or else block totals that
/// differ at the same log index.
#[must_use]
pub fn catalog_fault(seen: &ClusterObservations) -> Option<String> {
    if let Some(alarm) = alarm(seen) {
        return Some(alarm.to_string());
    }
    let mut firsts = BTreeMap::new();
    members(seen, seen.view()?).find_map(|report| {
        let node = report.status.node;
        let group = report.group()?;
        let index = group.last_applied.index;
        let totals = [group.blocks, group.block_bytes];
        let (first, expected) = *firsts.entry(index).or_insert((node, totals));
        (expected != totals).then(|| {
            format!(
                "node {first} and node {node} have different blocks after entry {index}: run `blockraft scrub --holds`, \
                 which stops garbage collection and names the member to rebuild"
            )
        })
    })
}

fn alarm(seen: &ClusterObservations) -> Option<&CatalogAlarm> {
    let latest = || members(seen, seen.view()?).filter_map(|it| it.audit.as_ref()).max_by_key(|audit| audit.index);
    seen.newest()?.audit.as_ref().or_else(latest)?.alarm.as_ref()
}

/// Whether `node` may be unable to read some blocks: it can't access the bucket, and isn't known to have a local copy
/// of every block stored there.
pub(crate) fn misses_packed_blocks(seen: &ClusterObservations, node: NodeId) -> bool {
    let fails = |kind: &ProblemKind| matches!(kind, ProblemKind::BucketFailing(nodes) if nodes.contains(&node));
    let lacking_bytes = seen.report(node).and_then(|report| report.bucket.as_ref()?.lacking_bytes);
    seen.bucket().is_some_and(|bucket| bucket.cold_blocks > 0)
        && lacking_bytes != Some(0)
        && bucket_problems(seen).iter().any(fails)
}

fn bucket_problems(seen: &ClusterObservations) -> Vec<ProblemKind> {
    let Some(bucket) = seen.bucket() else { return Vec::new() };
    let is_replaced =
        |member: &MemberBucketStatus| seen.report(member.node).is_some_and(|it| it.is_replaced == Some(true));
    if bucket.members.iter().any(is_replaced) {
        return vec![ProblemKind::Replaced];
    }
    let failing: Vec<_> = bucket.members.iter().filter(|it| it.trouble.is_some()).map(|it| it.node).collect();
    let found = [
        (!failing.is_empty()).then_some(ProblemKind::BucketFailing(failing)),
        (bucket.damaged_packs > 0).then_some(ProblemKind::DamagedPacks(bucket.damaged_packs)),
        bucket.awaits_adoption.then_some(ProblemKind::AwaitsAdoption),
    ];
    found.into_iter().flatten().collect()
}

/// Returns the reports of the current members, except those that have been told that they were removed.
fn members<'a>(seen: &'a ClusterObservations, view: &'a GroupStatus) -> impl Iterator<Item = &'a MemberReport> + Clone {
    seen.reports().filter(|report| is_member(view, report.status.node) && report.superseded_by.is_none())
}

fn connect_failure(report: &MemberReport, node: NodeId) -> Option<String> {
    report.peers.iter().find(|peer| peer.node == node)?.connect_failure.clone()
}

fn problem(view: &GroupStatus, node: NodeId, kind: ProblemKind) -> HealthProblem {
    let is_learner = view.members.iter().any(|member| member.node == node && member.kind == MemberKind::Learner);
    HealthProblem { node: Some(node), is_learner, kind }
}

/// The lag, in entries, from which a member counts as far behind. A smaller lag is usual under load.
const FAR_ENTRIES: u64 = 1_000;
const FAR_BLOCKS: u64 = 10_000;
const FAR_BYTES: u64 = 64 << 20;

/// The time, in milliseconds, that a node gets after startup to connect to the other members before missing connections
/// are reported.
const CONNECTED_WITHIN_MS: u64 = 30_000;

/// The largest tolerated clock offset, in seconds. Synchronized clocks differ by far less.
const CLOCK_SECONDS_MAX: u64 = 60;
