//! Chooses the one step that an operator should take next, and formats it as a message.

use core::fmt;

use blockraft_input::shell::ShellCommand;
use blockraft_types::NodeId;

use crate::client::{CatalogAlarm, GroupStatus};
use crate::health::diagnosis::address_of;
use crate::health::names::NodeNames;
use crate::health::observation::{ClusterObservations, replaced_by};
use crate::health::problem::{HealthProblem, ProblemKind};
use crate::health::quorum::{is_member, is_quorum, reaches, voters};

/// What to do about a cluster's most urgent problem. It is displayed as sentences, without a final full stop.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecommendedAction {
    /// Start any member, since none responds.
    StartCluster,
    /// Start or reconnect these voters, which restores the quorum.
    StartVoters(Vec<NodeId>),
    /// Restart these voters with their original data: there is no quorum without some voters that currently run on
    /// empty volumes.
    RestoreVolumes(Vec<NodeId>),
    /// Wait for an election.
    AwaitElection,
    /// Stop removed nodes permanently.
    StopRemoved {
        /// The removed nodes.
        nodes: Vec<NodeId>,
        /// The voter that reports these nodes as removed, if known.
        by: Option<NodeId>,
    },
    /// Stop all members, and use the cluster that replaced this one.
    UseSuccessor,
    /// Start a member, or replace it.
    Start {
        /// The member to start or replace.
        node: NodeId,
        /// Whether other members are connected to it although it doesn't respond to the observer, which suggests a
        /// changed address.
        may_have_moved: bool,
    },
    /// Admit a node that was started on an empty volume, or restart it with its original volume.
    Admit {
        /// The member at whose address the node with the empty volume is running.
        node: NodeId,
        /// The member's address, if known.
        address: Option<String>,
    },
    /// Check this member's disk, and restart the member.
    CheckDisk(NodeId),
    /// Free space on this member's disk.
    FreeSpace(NodeId),
    /// Check the network between a member and these others.
    Connect(NodeId, Vec<NodeId>),
    /// Check the network between this member and the leader.
    ConnectToLeader(NodeId),
    /// Rebuild this member's catalog.
    RebuildCatalog(NodeId),
    /// Export the pinned data, then run `blockraft scrub --accept-counts`: all catalogs have the same wrong reference
    /// counts.
    AcceptCounts,
    /// Compare the catalogs.
    CompareCatalogs,
    /// Fix the members' access to the bucket.
    FixBucket,
    /// Run a scrub to list the lost content, and add that content again.
    AddLostContent,
    /// Correct this member's clock.
    SetClock(NodeId),
    /// Wait until the cluster is healthy.
    AwaitHealth,
    /// Keep all members running, and check the status again later, when another action will be recommended.
    CheckAgain,
    /// Retry, and then check this member's log output, because its health couldn't be determined.
    CheckLog(NodeId),
    /// Run `blockraft bucket adopt`, which takes over the bucket's objects from before a forced recovery or a takeover.
    AdoptBucket,
    /// Import lost IPNS keys, or give them up.
    ImportKeys,
    /// Finish undoing a forced recovery: lift the fence on the members that still consider themselves removed by it.
    LiftFences {
        /// The members that still consider themselves removed by the forced recovery.
        nodes: Vec<NodeId>,
        /// The node on which the forced recovery was run.
        by: NodeId,
    },
    /// Wipe and replace a member whose forced recovery was undone.
    ReplaceDisk {
        /// The member to wipe and replace.
        node: NodeId,
        /// The member's address, if known.
        address: Option<String>,
    },
    /// Run a new forced recovery without these voters: their own forced recovery was undone, and the other voters
    /// aren't a majority.
    RecoverWithout(Vec<NodeId>),
    /// Rename one of the IPNS keys that have the same name.
    RenameKey,
    /// Investigate why a member hasn't replaced its damaged IPNS key file with an intact copy.
    RepairKey,
    /// Wipe the nodes that formed a second cluster, and add them to the original cluster.
    Rejoin {
        /// The nodes of the second cluster, which have fenced themselves and refuse writes.
        nodes: Vec<NodeId>,
        /// A member of the original cluster.
        by: NodeId,
    },
}

impl RecommendedAction {
    /// Returns the `Rejoin` action if some nodes formed a second cluster and have fenced themselves.
    pub(crate) fn after_split(seen: &ClusterObservations) -> Option<Self> {
        let by = seen.replaced_by()?;
        let fenced = seen.reports().filter(|report| replaced_by(report).is_some());
        Some(Self::Rejoin { nodes: fenced.map(|report| report.status.node).collect(), by })
    }

    /// Returns the action to take if a member's forced recovery was undone and its disk hasn't been replaced yet. This
    /// takes priority over the ordinary actions, which could restart the member on that disk or prefer its history.
    pub(crate) fn after_undo(seen: &ClusterObservations, problems: &[HealthProblem], has_quorum: bool) -> Option<Self> {
        let view = seen.view()?;
        let is_undone = |node: &NodeId| {
            let mut undone = seen.reports().flat_map(|report| report.undone_recoveries.iter().copied());
            is_member(view, *node) && seen.report(*node).is_none() && undone.any(|it| it == *node)
        };
        let undone: Vec<NodeId> = view.members.iter().map(|member| member.node).filter(is_undone).collect();
        let node = undone.iter().find(|node| seen.is_up(**node)).or(undone.first()).copied()?;
        if let Some(by) = seen.reports().filter_map(|report| report.superseded_by).find(is_undone) {
            let fenced = seen.reports().filter(|report| report.superseded_by == Some(by));
            return Some(Self::LiftFences { nodes: fenced.map(|report| report.status.node).collect(), by });
        }
        if problems.iter().any(|problem| matches!(problem.kind, ProblemKind::Removed(Some(_)))) {
            // Some node has been told of its removal by a member whose recovery wasn't undone. Fall back to the
            // ordinary actions: if that member was force-recovered later, its recovery decides which members remain.
            return None;
        }
        if has_quorum || seen.is_up(node) {
            return Some(Self::ReplaceDisk { node, address: address_of(seen, node) });
        }
        if !is_quorum(view, |voter| !undone.contains(&voter)) {
            return Some(Self::RecoverWithout(undone));
        }
        let is_other = |problem: &&HealthProblem| problem.node.is_none_or(|node| !undone.contains(&node));
        Self::of(&problems.iter().filter(is_other).cloned().collect::<Vec<_>>(), Some(view))
    }

    /// Returns the action that solves the first of `problems`, which are sorted by urgency.
    pub(crate) fn of(problems: &[HealthProblem], view: Option<&GroupStatus>) -> Option<Self> {
        let (first, others) = problems.split_first()?;
        let node = first.node;
        Some(match &first.kind {
            ProblemKind::NoMembers => Self::StartCluster,
            ProblemKind::TooFewVoters => restore_quorum(others, view?),
            ProblemKind::NoLeader => {
                let prevents_election = |it: &&HealthProblem| {
                    matches!(it.kind, ProblemKind::DiskFailed | ProblemKind::DiskStalled | ProblemKind::CutOff(..))
                };
                let causes: Vec<HealthProblem> = others.iter().filter(prevents_election).cloned().collect();
                Self::of(&causes, view).unwrap_or(Self::AwaitElection)
            }
            ProblemKind::Removed(by) => {
                let nodes = nodes_with(problems, |kind| matches!(kind, ProblemKind::Removed(_)));
                Self::StopRemoved { nodes, by: *by }
            }
            ProblemKind::Replaced => Self::UseSuccessor,
            // A node that looks down, but is still connected to the cluster, may have changed its address: it can dial
            // the other members from there, but clients can't find it.
            ProblemKind::Down(_) => Self::Start { node: node?, may_have_moved: reaches(view?, node?) },
            ProblemKind::NotAdmitted(address) => Self::Admit { node: node?, address: address.clone() },
            ProblemKind::DiskFailed | ProblemKind::DiskStalled => Self::CheckDisk(node?),
            ProblemKind::DiskFull(_) => Self::FreeSpace(node?),
            ProblemKind::CutOff(peers, _) => Self::Connect(node?, peers.clone()),
            ProblemKind::NotFollowing(_) => Self::ConnectToLeader(node?),
            ProblemKind::Catalogs(Some(CatalogAlarm::Differs(nodes))) => {
                nodes.first().copied().map_or(Self::CompareCatalogs, Self::RebuildCatalog)
            }
            ProblemKind::Catalogs(Some(CatalogAlarm::Miscounted)) => Self::AcceptCounts,
            ProblemKind::Catalogs(_) => Self::CompareCatalogs,
            ProblemKind::BucketFailing(_) => Self::FixBucket,
            ProblemKind::DamagedPacks(_) | ProblemKind::Unrepairable(_) => Self::AddLostContent,
            ProblemKind::Clock(_) => Self::SetClock(node?),
            ProblemKind::LostLogEnd | ProblemKind::CatchingUp(_) | ProblemKind::LacksCopies => {
                // Don't advise waiting for a healthy cluster while the bucket awaits adoption: that needs the operator,
                // so the wait would time out.
                match others.iter().any(|it| it.kind == ProblemKind::AwaitsAdoption) {
                    true => Self::CheckAgain,
                    false => Self::AwaitHealth,
                }
            }
            ProblemKind::HealthUnknown(_) => Self::CheckLog(node?),
            ProblemKind::AwaitsAdoption => Self::AdoptBucket,
        })
    }
}

impl fmt::Display for RecommendedAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, &NodeNames::default())
    }
}

impl RecommendedAction {
    pub(crate) fn describe(&self, names: &NodeNames) -> String {
        let mut text = String::new();
        self.write(&mut text, names).expect("writing to a String can't fail");
        text
    }

    /// Writes the advice for the operator. The prose uses members' names, but suggested commands use ids, which are
    /// never ambiguous.
    fn write(&self, f: &mut impl fmt::Write, names: &NodeNames) -> fmt::Result {
        let label = |node: &NodeId| names.label(*node);
        let listed = |nodes: &[NodeId]| names.list(nodes);
        match self {
            Self::StartCluster => f.write_str("Start the nodes, or check the network"),
            Self::StartVoters(nodes) => write!(f, "Start or reconnect {}. {RECOVER}", listed(nodes)),
            Self::RestoreVolumes(nodes) => write!(f, "Restart {} with the original data. {RECOVER}", listed(nodes)),
            Self::AwaitElection => f.write_str(
                "Wait a few seconds for the election. If this lasts, start the members that are down, and check the \
                 nodes' logs and the network between them",
            ),
            Self::StopRemoved { nodes, by } => {
                write!(f, "Stop {} permanently, then run `blockraft members save`", listed(nodes))?;
                let Some(by) = by.as_ref().map(label) else { return Ok(()) };
                write!(
                    f,
                    ". If a forced recovery on {by} was a mistake, stop {by} instead, wipe its disk, \
                     and run `blockraft recover --data DIR --lift-fence` on each removed node while it is stopped"
                )
            }
            Self::UseSuccessor => f.write_str(
                "Stop its members, keep their disks, and use the cluster that replaced it. To keep this cluster \
                 instead, stop the other one permanently, and do what `blockraft bucket status` says",
            ),
            Self::Start { node, may_have_moved } => {
                write!(f, "Start {}, or check the network. If it hangs, restart it.", label(node))?;
                if *may_have_moved {
                    write!(f, " If its address has changed, {MOVE}.")?;
                }
                write!(
                    f,
                    " If it is permanently lost, run `blockraft members remove {node}`, and add a new member as \
                     described in `blockraft members --help`"
                )
            }
            Self::Admit { node, address } => write!(
                f,
                "If the volume of {} is lost, run `{}`; otherwise restart it with \
                 that volume",
                label(node),
                ShellCommand::new("blockraft members admit").operand(address.as_deref().unwrap_or("HOST:PORT"))
            ),
            Self::CheckDisk(node) => write!(
                f,
                "Check the disk of {}, then restart the node. If the disk is failing, replace the member",
                label(node)
            ),
            Self::FreeSpace(node) => {
                write!(f, "Enlarge the disk of {}, or remove pins and run `blockraft gc --remove`", label(node))
            }
            Self::Connect(node, peers) => write!(
                f,
                "Check that UDP passes between {} and {}, at the addresses in `blockraft members list`. If an \
                 address has changed, {MOVE}",
                label(node),
                listed(peers)
            ),
            Self::ConnectToLeader(node) => {
                write!(f, "If this lasts, check the network between {} and the leader", label(node))
            }
            Self::RebuildCatalog(node) => write!(
                f,
                "Stop {}, run `blockraft rebuild-catalog --data DIR` on its data directory and start it, wait \
                 for `catalog_rebuilt` in its log, then run `blockraft scrub`",
                label(node)
            ),
            Self::AcceptCounts => {
                f.write_str("Save the pinned data with `blockraft export`, then run `blockraft scrub --accept-counts`")
            }
            Self::CompareCatalogs => f.write_str("Run `blockraft scrub --holds`"),
            Self::FixBucket => f.write_str("Run `blockraft bucket status`, and fix the error that it shows"),
            Self::AddLostContent => {
                f.write_str("Run `blockraft scrub`, and add the content that it lists as lost again")
            }
            Self::SetClock(node) => write!(f, "Correct the clock of {}, for example with NTP", label(node)),
            Self::AwaitHealth => {
                f.write_str("Keep all members running, and wait with `blockraft status --check --wait 600`")
            }
            Self::CheckAgain => f.write_str("Keep all members running, and check again with `blockraft status`"),
            Self::CheckLog(node) => write!(f, "Try again, then check the log of {}", label(node)),
            Self::AdoptBucket => {
                f.write_str("Once the old members can't return, run `blockraft bucket adopt --accept-data-loss`")
            }
            Self::ImportKeys => f.write_str(
                "Enable the swarm on each member that had one, and check its log for unreadable key files. If the key \
                 stays lost, then before its published name expires, run \
                 `blockraft key import --backup TARGET --encryption-key FILE`, or `blockraft key import NAME FILE`. \
                 To give the key up, run `blockraft name unpublish --key IPNS_NAME` if it is published, and \
                 `blockraft key rm IPNS_NAME`",
            ),
            Self::RepairKey => f.write_str(
                "The member fetches an intact copy within seconds. If this persists, look for `swarm_trouble` in its \
                 log, and check the disk and the permissions of the files in its directory swarm/keys",
            ),
            Self::RenameKey => f.write_str(
                "Compare the keys with `blockraft key list`, and run `blockraft key rename NAME NEW_NAME --of MEMBER`",
            ),
            Self::LiftFences { nodes, by } => write!(
                f,
                "The forced recovery of {} was undone, so stop it and wipe its disk. Then stop {}, run \
                 `blockraft recover --data DIR --lift-fence` on each, and start them again",
                label(by),
                listed(nodes)
            ),
            Self::ReplaceDisk { node, address } => write!(
                f,
                "The forced recovery of {} was undone, so never run it on its old disk: stop it, and wipe that disk. \
                 Then start it on an empty volume, and run `{}`; in a cluster created by \
                 `init`, run `blockraft members remove {node}`, and add a new member as described in \
                 `blockraft members --help`",
                label(node),
                ShellCommand::new("blockraft members admit").operand(address.as_deref().unwrap_or("HOST:PORT"))
            ),
            Self::Rejoin { nodes, by } => write!(
                f,
                "The original cluster continues with {}; a bootstrap on an empty volume, or a forced recovery that was \
                 undone, has made a second one. Stop {}, and wipe the data. Then start again with the complete member \
                 list, and run `blockraft members admit` in the original cluster; if it was created by `init`, see \
                 `blockraft members --help`",
                label(by),
                listed(nodes)
            ),
            Self::RecoverWithout(nodes) => write!(
                f,
                "The forced recovery of {} was undone, and the other voters are not a majority. Stop all members, and \
                 begin a forced recovery of another one with `blockraft recover --data DIR`",
                listed(nodes)
            ),
        }
    }
}

/// Chooses how to restore a lost quorum. Voters must be restarted, because no member can be admitted, removed or
/// replaced without a quorum.
fn restore_quorum(problems: &[HealthProblem], view: &GroupStatus) -> RecommendedAction {
    let voters_with = |has: fn(&ProblemKind) -> bool| -> Vec<NodeId> {
        nodes_with(problems, has).into_iter().filter(|node| voters(view).any(|voter| voter == *node)).collect()
    };
    let down = voters_with(|kind| matches!(kind, ProblemKind::Down(_)));
    let empty = voters_with(|kind| matches!(kind, ProblemKind::NotAdmitted(_)));
    match !down.is_empty() && is_quorum(view, |node| !empty.contains(&node)) {
        true => RecommendedAction::StartVoters(down),
        false => RecommendedAction::RestoreVolumes([down, empty].concat()),
    }
}

fn nodes_with(problems: &[HealthProblem], has: fn(&ProblemKind) -> bool) -> Vec<NodeId> {
    problems.iter().filter(|problem| has(&problem.kind)).filter_map(|problem| problem.node).collect()
}

/// The advice for a member whose address has changed. It covers both clusters created from a secret and clusters
/// created by `init`, because reports don't say which kind a cluster is.
const MOVE: &str = "restart the members with the new member list; in a cluster created by `init`, run \
                    `blockraft members move --data DIR --address HOST:PORT`";

const RECOVER: &str = "If a majority is permanently lost, stop the remaining members and begin a forced recovery with \
                       `blockraft recover --data DIR`";
