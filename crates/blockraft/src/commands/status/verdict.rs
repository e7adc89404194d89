//! Sums up the members' responses as healthy, degraded or no quorum.

use blockraft_client::InspectError;
use blockraft_client::condition::{Condition, is_quorum, store_trouble};
use blockraft_client::status::furthest;
use blockraft_types::{NodeId, Role};
use blockraft_wire::client::{Connection, GroupStatus, MemberKind};

use crate::commands::bucket::report;
use crate::commands::status::asked::{Asked, Heard, cut_off, group, newest_bucket, of_node};
use crate::commands::status::catalogs;
use crate::exit::Exit;

#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) word: &'static str,
    /// The reasons, and the next step.
    pub(super) detail: String,
    /// The exit code of `status --check`.
    pub(super) exit: Exit,
}

impl Verdict {
    pub(super) fn of(heard: &Heard) -> Self {
        let Some((leader, view)) = leader_with_quorum(&heard.nodes).filter(|_| !heard.is_quorum_lost) else {
            return Self { word: "no quorum", detail: without_quorum(&heard.nodes), exit: Exit::NoQuorum };
        };
        let (problems, steps): (Vec<_>, Vec<_>) = problems(heard, view).into_iter().unzip();
        if let Some(step) = steps.first() {
            let detail = format!("{}. The cluster still has a quorum. {step}.", problems.join("; "));
            return Self { word: "degraded", detail, exit: Exit::Degraded };
        }
        let detail = match view.members.len() {
            1 => format!("node {leader} is up, and is the only member."),
            members => format!("all {members} members are up, and node {leader} is the leader."),
        };
        Self { word: "healthy", detail, exit: Exit::Done }
    }
}

/// The newest leader with its own status, or with a follower's if this client doesn't reach the leader.
///
/// A leader without a majority steps down within an election timeout or two, and its followers then forget it. So a
/// member that doesn't respond to this client counts for the leader, unless the leader is disconnected from it too.
fn leader_with_quorum(nodes: &[Asked]) -> Option<(NodeId, &GroupStatus)> {
    let witness = group(furthest(nodes)?)?;
    let leader = witness.leader?;
    let view = of_node(nodes, leader).unwrap_or(witness);
    let is_down = |node| view.members.iter().any(|member| member.node == node && member.connection == Connection::Down);
    let counts = |node| match of_node(nodes, node) {
        Some(own) => follows(own, witness),
        None => !(is_down(node) && (view.role == Role::Leader || node == leader)),
    };
    (counts(leader) && is_quorum(view, counts)).then_some((leader, view))
}

fn follows(own: &GroupStatus, view: &GroupStatus) -> bool {
    (own.term, own.leader) == (view.term, view.leader)
}

fn without_quorum(nodes: &[Asked]) -> String {
    let Some(view) = furthest(nodes).and_then(group).filter(|view| !view.members.is_empty()) else {
        return "no member responds. Start the nodes, or check the network.".to_owned();
    };
    let responds = |node| of_node(nodes, node).is_some();
    if is_quorum(view, responds) {
        return "a majority of the voters responds but has no leader, so writes fail. An election takes a few seconds; \
                if this lasts, check the nodes' logs and the network between them."
            .to_owned();
    }
    let silent = view.members.iter().filter(|member| member.kind != MemberKind::Learner && !responds(member.node));
    let silent: Vec<String> = silent.map(|member| format!("node {}", member.node)).collect();
    format!(
        "too few voters respond, so writes fail. Start or reconnect {}. If a majority is permanently lost, see \
         `blockraft recover --help`.",
        silent.join(", ")
    )
}

/// Each problem of a cluster that has a quorum, with its next step.
fn problems(heard: &Heard, view: &GroupStatus) -> Vec<(String, &'static str)> {
    let Heard { nodes, healths, buckets, audits, .. } = heard;
    let mut found = Vec::new();
    let bucket = newest_bucket(nodes, buckets);
    // The report of a member that is down may be outdated.
    let reports = bucket.iter().flat_map(|it| &it.members).filter(|it| of_node(nodes, it.node).is_some());
    let is_replaced =
        reports.filter_map(|it| it.trouble.as_ref()).any(|it| REPLACED.iter().any(|words| it.contains(words)));
    if is_replaced {
        found.push(("this cluster was replaced, and accepts no writes".to_owned(), "Run `blockraft bucket status`"));
    }
    if catalogs::fault(nodes, audits).is_some() {
        found.push(("the members' catalogs are inconsistent".to_owned(), "Run `blockraft scrub --holds`"));
    }
    for member in &view.members {
        let node = member.node;
        let condition = Condition::of(node, nodes, healths);
        let is_unknown = matches!(healths.get(&node), Some(Err(error)) if !matches!(error, InspectError::OldRelease));
        let (problem, step) = match of_node(nodes, node) {
            None => ("does not respond", "Start the node, or check the network"),
            Some(own) if !follows(own, view) => ("does not follow the current leader", CHECK_NETWORK),
            Some(_) if condition.health.as_ref().and_then(store_trouble).is_some() => {
                ("cannot write to its disk", "Check the disk and its free space")
            }
            Some(own) if own.lost_tail.is_some() || condition.catch_up.is_some() => {
                ("is catching up", "Keep all members running until it is up to date")
            }
            Some(_) if !condition.troubles().is_empty() => {
                ("may have damaged or missing blocks", "If this lasts, run `blockraft scrub`")
            }
            Some(_) if is_unknown => ("did not report its health", "Try again, then check the node's log"),
            Some(_) => continue,
        };
        let learner = if member.kind == MemberKind::Learner { " (a learner)" } else { "" };
        found.push((format!("node {node}{learner} {problem}"), step));
    }
    let is_member = |node| view.members.iter().any(|member| member.node == node);
    if let Some((one, other)) = cut_off(nodes).into_iter().find(|(one, other)| is_member(*one) && is_member(*other)) {
        found.push((format!("node {one} is not connected to node {other}"), CHECK_NETWORK));
    }
    if !is_replaced && bucket.is_some_and(|bucket| !report::troubles(bucket).is_empty()) {
        found.push(("the bucket needs attention".to_owned(), "Run `blockraft bucket status`"));
    }
    found
}

/// Members report their bucket failures only as text.
const REPLACED: [&str; 2] = ["has taken over the prefix", "has a newer state than this cluster"];

const CHECK_NETWORK: &str = "If this lasts, check the network between the members";
