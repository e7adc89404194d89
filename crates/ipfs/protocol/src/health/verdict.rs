//! Summarizes the members' reports in one verdict: healthy, degraded or no quorum.

use core::fmt;

use blockraft_types::{NodeId, Role};

use crate::client::GroupStatus;
use crate::health::diagnosis::{misses_packed_blocks, problems};
use crate::health::keys::{conflicting_key_name, damaged_copies, first_and_count, keyless_names};
use crate::health::names::NodeNames;
use crate::health::next_step::RecommendedAction;
use crate::health::observation::ClusterObservations;
use crate::health::problem::{HealthProblem, ProblemKind, counted};
use crate::health::quorum::{follows, is_quorum, reaches, spare_voters, voters};

/// The health of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthVerdict {
    /// The overall state: healthy, degraded or no quorum.
    pub state: HealthState,
    /// How many more voters can fail, whichever they are, before writes stop or a block may be unreadable.
    pub tolerates: u64,
    /// What is wrong, the most urgent problem first.
    pub problems: Vec<HealthProblem>,
    /// What to do about the first problem, without a final full stop.
    pub next_step: Option<String>,
    step: Option<RecommendedAction>,
    /// The IPNS names whose key no responding member has. They are separate from `problems`, because [`ProblemKind`] is
    /// exhaustive and can't get new variants.
    keyless: Vec<String>,
    /// A key name that is used by more than one IPNS key, if there is such a conflict.
    key_conflict: Option<String>,
    /// The members with a damaged copy of an IPNS key, and its IPNS name.
    damaged_keys: Vec<(NodeId, String)>,
    leader: Option<NodeId>,
    members: usize,
    names: NodeNames,
}

/// The health of a cluster in a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HealthState {
    /// Nothing is wrong.
    Healthy,
    /// The cluster has a quorum, but needs attention.
    Degraded,
    /// No leader has a majority of the voters.
    NoQuorum,
}

impl HealthState {
    /// All states, from the best to the worst.
    pub const ALL: [Self; 3] = [Self::Healthy, Self::Degraded, Self::NoQuorum];

    /// Returns the state's name as all user interfaces display it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::NoQuorum => "no quorum",
        }
    }
}

impl HealthVerdict {
    /// Assesses the cluster's health from the members' reports.
    #[must_use]
    pub fn of(seen: &ClusterObservations) -> Self {
        let view = seen.view().filter(|view| !view.members.is_empty());
        let leader = view.and_then(|view| leader_with_quorum(seen, view));
        let mut problems = view.map(|view| problems(seen, view)).unwrap_or_default();
        if leader.is_none() {
            // Without a leader, drop the problems of members that follow no leader: the missing quorum is their cause,
            // and is reported instead.
            problems.retain(|problem| !matches!(problem.kind, ProblemKind::NotFollowing(_)));
            problems.extend(missing_quorum(seen, view).map(HealthProblem::of_cluster));
        }
        problems.sort_by_key(|problem| problem.kind.rank());
        let keyless = view.map(|view| keyless_names(seen, view)).unwrap_or_default();
        let damaged_keys = view.map(|view| damaged_copies(seen, view, &keyless)).unwrap_or_default();
        let key_conflict = view.and_then(|view| conflicting_key_name(seen, view));
        let state = match leader {
            None => HealthState::NoQuorum,
            Some(_)
                if problems.is_empty() && keyless.is_empty() && key_conflict.is_none() && damaged_keys.is_empty() =>
            {
                HealthState::Healthy
            }
            Some(_) => HealthState::Degraded,
        };
        let step = RecommendedAction::after_split(seen)
            .or_else(|| RecommendedAction::after_undo(seen, &problems, leader.is_some()))
            .or_else(|| RecommendedAction::of(&problems, view));
        let step = match step {
            // Importing missing keys takes priority over `bucket adopt`: published IPNS names expire, while the bucket
            // can wait.
            None | Some(RecommendedAction::AdoptBucket) if !keyless.is_empty() => Some(RecommendedAction::ImportKeys),
            None if !damaged_keys.is_empty() => Some(RecommendedAction::RepairKey),
            None if key_conflict.is_some() => Some(RecommendedAction::RenameKey),
            // Don't advise waiting for a healthy cluster: missing or conflicting keys need the operator, so the wait
            // would time out.
            Some(RecommendedAction::AwaitHealth) if !keyless.is_empty() || key_conflict.is_some() => {
                Some(RecommendedAction::CheckAgain)
            }
            step => step,
        };
        Self {
            state,
            tolerates: view.filter(|_| leader.is_some()).map_or(0, |view| tolerated(seen, view, &problems)),
            next_step: step.as_ref().map(ToString::to_string),
            step,
            keyless,
            key_conflict,
            damaged_keys,
            problems,
            leader,
            members: view.map_or(0, |view| view.members.len()),
            names: NodeNames::default(),
        }
    }

    /// Makes the texts of the summary and of the recommended action refer to members by their `names`.
    #[must_use]
    pub fn with_names(self, names: NodeNames) -> Self {
        Self { next_step: self.step.as_ref().map(|step| step.describe(&names)), names, ..self }
    }

    /// Returns the recommended action as an enum; [`next_step`](Self::next_step) is its text.
    #[must_use]
    pub const fn step(&self) -> Option<&RecommendedAction> {
        self.step.as_ref()
    }

    /// Returns a message for everything that is wrong, each with the affected node: the [`problems`](Self::problems),
    /// then missing IPNS keys, a duplicate key name, and damaged key files.
    #[must_use]
    pub fn findings(&self) -> Vec<(Option<NodeId>, String)> {
        let keyless =
            first_and_count(&self.keyless).map(|names| format!("no responding member has the key of {names}"));
        let conflict = self.key_conflict.as_ref().map(|name| format!("several IPNS keys have the name {name:?}"));
        self.problems
            .iter()
            .map(|it| (it.node, it.describe(&self.names)))
            .chain(keyless.into_iter().chain(conflict).map(|text| (None, text)))
            .chain(self.damaged_keys.iter().map(|(node, id)| {
                let member = self.names.label(*node);
                (Some(*node), format!("{member} has a damaged or unreadable key file for the IPNS name {id}"))
            }))
            .collect()
    }

    /// Whether the verdict explains why a write failed or timed out.
    #[must_use]
    pub fn explains_failed_writes(&self) -> bool {
        let refuses = |it: &HealthProblem| matches!(it.kind, ProblemKind::Replaced | ProblemKind::Removed(Some(_)));
        self.state == HealthState::NoQuorum || self.problems.iter().any(refuses)
    }

    /// Returns a one-line summary without a final full stop: the problems, or if there are none, the member count and
    /// the leader.
    #[must_use]
    pub fn summary(&self) -> String {
        let findings: Vec<String> = self.findings().into_iter().map(|(_, text)| text).collect();
        let leader = self.leader.filter(|_| findings.is_empty()).map(|leader| self.names.label(leader));
        match (leader, self.members) {
            (Some(leader), 1) => format!("{leader} is up, and is the only member"),
            (Some(leader), members) => format!("all {members} members are up, and {leader} is the leader"),
            (None, _) => findings.join("; "),
        }
    }

    /// The summary, the tolerated failures and the next step, as sentences.
    #[must_use]
    pub fn detail(&self) -> String {
        let failures = counted(self.tolerates, "voter failure");
        let tolerance = match (self.state, self.tolerates) {
            (HealthState::NoQuorum, _) => String::new(),
            (HealthState::Healthy, 0) => " The cluster tolerates no failure; that takes three voters.".to_owned(),
            (HealthState::Healthy, _) => format!(" The cluster tolerates {failures}."),
            (HealthState::Degraded, 0) => {
                " The cluster still has a quorum, but tolerates no further failure.".to_owned()
            }
            (HealthState::Degraded, _) => format!(" The cluster still has a quorum, and tolerates {failures}."),
        };
        let step = self.next_step.as_ref().map(|step| format!(" {step}.")).unwrap_or_default();
        format!("{}.{tolerance}{step}", self.summary())
    }
}

impl fmt::Display for HealthVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.state.as_str(), self.detail())
    }
}

/// Returns the leader, if a majority of the voters follow it.
///
/// A member that doesn't respond to the observer still counts as following, unless the leader is disconnected from it
/// too. This works because a leader without a majority steps down within an election timeout or two, and its followers
/// then forget it.
fn leader_with_quorum(seen: &ClusterObservations, view: &GroupStatus) -> Option<NodeId> {
    let leader = view.leader.filter(|_| !seen.has_read_failed)?;
    let counts = |node| match seen.group(node) {
        Some(own) => follows(own, view) && seen.superseded_by(node).is_none(),
        None => reaches(view, node) || !(view.role == Role::Leader || node == leader),
    };
    (counts(leader) && is_quorum(view, counts)).then_some(leader)
}

/// Returns the problem that explains why there is no quorum. Returns `None` if some voters have been told that they
/// were removed: that is the cause, and the cluster that removed them may be working.
fn missing_quorum(seen: &ClusterObservations, view: Option<&GroupStatus>) -> Option<ProblemKind> {
    let Some(view) = view else { return Some(ProblemKind::NoMembers) };
    if voters(view).any(|node| seen.superseded_by(node).is_some()) {
        return None;
    }
    let votes = |node| seen.is_up(node) && seen.group(node).is_none_or(|own| own.lost_tail.is_none());
    let needs_silent_voters = !is_quorum(view, votes) && !voters(view).all(|node| seen.is_up(node));
    Some(if needs_silent_voters { ProblemKind::TooFewVoters } else { ProblemKind::NoLeader })
}

fn tolerated(seen: &ClusterObservations, view: &GroupStatus, problems: &[HealthProblem]) -> u64 {
    let affects = |problem: &HealthProblem, node| {
        problem.kind == ProblemKind::Replaced || (problem.node == Some(node) && !problem.kind.is_harmless_to_quorum())
    };
    let is_reliable = |node| !problems.iter().any(|it| affects(it, node)) && !misses_packed_blocks(seen, node);
    spare_voters(view, is_reliable).map_or(0, |spare| spare as u64)
}
