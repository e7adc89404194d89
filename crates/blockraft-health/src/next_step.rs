//! The one step that an operator should take next.

use blockraft_types::NodeId;
use blockraft_wire::client::{CatalogAlarm, GroupStatus};

use crate::problem::{Problem, ProblemKind, listed};
use crate::quorum::{is_quorum, reaches, voters};

/// The step that solves the first of the ranked `problems`.
pub(crate) fn next_step(problems: &[Problem], view: Option<&GroupStatus>) -> Option<String> {
    let (first, others) = problems.split_first()?;
    let node = listed(first.node.as_slice());
    Some(match &first.kind {
        ProblemKind::NoMembers => "Start the nodes, or check the network".to_owned(),
        ProblemKind::TooFewVoters => restore_quorum(others, view?),
        ProblemKind::NoLeader => {
            let prevents_election = |it: &&Problem| {
                matches!(it.kind, ProblemKind::DiskFailed | ProblemKind::DiskStalled | ProblemKind::CutOff(..))
            };
            let causes: Vec<Problem> = others.iter().filter(prevents_election).cloned().collect();
            next_step(&causes, view).unwrap_or_else(|| {
                "Wait a few seconds for the election. If this lasts, start the members that are down, and check the \
                 nodes' logs and the network between them"
                    .to_owned()
            })
        }
        ProblemKind::Removed(by) => {
            let removed = listed(&nodes_with(problems, |kind| matches!(kind, ProblemKind::Removed(_))));
            let undo = by.map(|by| {
                format!(
                    ". If a forced recovery on node {by} was a mistake, stop node {by} instead, and run \
                     `blockraft recover --data DIR --lift-fence` on each removed node while it is stopped"
                )
            });
            format!("Stop {removed} permanently, then run `blockraft members save`{}", undo.unwrap_or_default())
        }
        ProblemKind::Replaced => {
            "Stop its members, keep their disks, and use the cluster that replaced it. To keep this cluster \
             instead, see `blockraft bucket status`"
                .to_owned()
        }
        ProblemKind::Down(_) => {
            // A node at a new address dials the other members, but clients don't find it.
            let moved = match reaches(view?, first.node?) {
                true => format!(" If its address has changed, {MOVE}."),
                false => String::new(),
            };
            format!(
                "Start {node}, or check the network. If it hangs, restart it.{moved} If it is permanently lost, run \
                 `blockraft members remove {}`, and add a new member as described in `blockraft members --help`",
                first.node?
            )
        }
        ProblemKind::NotAdmitted(address) => format!(
            "If the volume of {node} is lost, run `blockraft members admit {}`; otherwise restart it with that volume",
            address.as_deref().unwrap_or("HOST:PORT")
        ),
        ProblemKind::DiskFailed | ProblemKind::DiskStalled => {
            format!("Check the disk of {node}, then restart the node. If the disk is failing, replace the member")
        }
        ProblemKind::DiskFull(_) => {
            format!("Enlarge the disk of {node}, or remove pins and run `blockraft gc --remove`")
        }
        ProblemKind::CutOff(peers, _) => format!(
            "Check that UDP passes between {node} and {}, at the addresses in `blockraft members list`. If an address \
             has changed, {MOVE}",
            listed(peers)
        ),
        ProblemKind::NotFollowing(_) => format!("If this lasts, check the network between {node} and the leader"),
        ProblemKind::Catalogs(Some(CatalogAlarm::Differs(nodes))) if !nodes.is_empty() => format!(
            "Stop node {}, run `blockraft rebuild-catalog --data DIR` on its data directory and start it, wait for \
             `catalog_rebuilt` in its log, then run `blockraft scrub`",
            nodes.first()?
        ),
        ProblemKind::Catalogs(Some(CatalogAlarm::Miscounted)) => {
            "Save the pinned data with `blockraft export`, then run `blockraft scrub --accept-counts`".to_owned()
        }
        ProblemKind::Catalogs(_) => "Run `blockraft scrub --holds`".to_owned(),
        ProblemKind::BucketFailing(_) => "Run `blockraft bucket status`, and fix the error that it shows".to_owned(),
        ProblemKind::DamagedPacks(_) | ProblemKind::Unrepairable(_) => {
            "Run `blockraft scrub`, and add the content that it lists as lost again".to_owned()
        }
        ProblemKind::Clock(_) => format!("Correct the clock of {node}, for example with NTP"),
        ProblemKind::LostLogEnd | ProblemKind::CatchingUp(_) | ProblemKind::LacksCopies => {
            // Waiting for a healthy cluster would only time out.
            match others.iter().any(|it| it.kind == ProblemKind::AwaitsAdoption) {
                true => "Keep all members running, and check again with `blockraft status`".to_owned(),
                false => "Keep all members running, and wait with `blockraft status --check --wait 600`".to_owned(),
            }
        }
        ProblemKind::HealthUnknown(_) => format!("Try again, then check the log of {node}"),
        ProblemKind::AwaitsAdoption => {
            "Once the old members can't return, run `blockraft bucket adopt --accept-data-loss`".to_owned()
        }
    })
}

/// Without a quorum, no member can be admitted, removed or replaced.
fn restore_quorum(problems: &[Problem], view: &GroupStatus) -> String {
    let voters_with = |has: fn(&ProblemKind) -> bool| -> Vec<NodeId> {
        nodes_with(problems, has).into_iter().filter(|node| voters(view).any(|voter| voter == *node)).collect()
    };
    let down = voters_with(|kind| matches!(kind, ProblemKind::Down(_)));
    let empty = voters_with(|kind| matches!(kind, ProblemKind::NotAdmitted(_)));
    let step = match !down.is_empty() && is_quorum(view, |node| !empty.contains(&node)) {
        true => format!("Start or reconnect {}", listed(&down)),
        false => format!("Restart {} with the original data", listed(&[down, empty].concat())),
    };
    format!(
        "{step}. If a majority is permanently lost, stop the remaining members and begin a forced recovery with \
         `blockraft recover --data DIR`"
    )
}

fn nodes_with(problems: &[Problem], has: fn(&ProblemKind) -> bool) -> Vec<NodeId> {
    problems.iter().filter(|problem| has(&problem.kind)).filter_map(|problem| problem.node).collect()
}

/// Reports don't tell whether a cluster was created from a secret or by `init`.
const MOVE: &str = "restart the members with the new member list; in a cluster created by `init`, run \
                    `blockraft members move --data DIR --address HOST:PORT`";
