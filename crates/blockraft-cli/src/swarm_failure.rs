//! Errors of commands about the IPFS network, and what to do about members that weren't reached.

use blockraft_client::types::GiveUpReason;
use blockraft_client::{DagError, NodeId, SELF_KEY, SwarmError, SwarmFailureKind};
use blockraft_input::escape::escaped;

use crate::exit::{CliExitCode, CommandError, causes, of_dag};

/// The fatal command error for a failed swarm request.
pub(crate) fn swarm_failure(error: &SwarmError) -> CommandError {
    let hint = match error {
        SwarmError::NoKey { .. } => Some(
            "`blockraft key list` shows the keys, and `blockraft key gen NAME` makes one. To remove a lost key, give its \
             IPNS name",
        ),
        SwarmError::Conflict { name, .. } if name == SELF_KEY => {
            Some("each member has its own: choose one with --of ID")
        }
        SwarmError::Conflict { .. } => Some(CONFLICT_HINT),
        SwarmError::Cluster(DagError::Refused { reason: GiveUpReason::Forbidden, .. }) => {
            Some("only the client `admin` may store, export and remove keys, and publish and unpublish names")
        }
        _ => None,
    };
    CommandError {
        hint: hint.map(str::to_owned),
        ..CommandError::new(exit_of(error), escaped(causes(error)).to_string()).caused_by(error)
    }
}

pub(crate) fn exit_of(error: &SwarmError) -> CliExitCode {
    match error {
        SwarmError::Cluster(error) => of_dag(error),
        SwarmError::Failed { fault: SwarmFailureKind::Absent, .. } => CliExitCode::Absent,
        SwarmError::NoKey { unasked, .. } if unasked.is_empty() => CliExitCode::Absent,
        SwarmError::Unfetched { status, .. } if status.missing.is_some() => CliExitCode::Absent,
        _ => CliExitCode::Failed,
    }
}

/// Formats node ids as `node 1` or `nodes 1, 2`.
pub(crate) fn nodes(nodes: &[NodeId]) -> String {
    let ids: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    format!("node{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(", "))
}

pub(crate) const CONFLICT_HINT: &str = "give one of them another name with `blockraft key rename --of ID NAME OTHER`";
