//! `blockraft members can-stop`.

use std::time::Duration;

use blockraft_client::{CanStopDecision, StopSafetyVerdict};
use blockraft_protocol::health::{HealthProblem, ProblemKind};
use blockraft_server::internal::recorded_names;
use clap::Args;
use serde_json::json;

use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::member_name::MemberIdOrName;
use crate::output::Output;
use crate::value_parsers;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct CanStopArguments {
    /// The member to stop, by id or name
    #[arg(value_name = "MEMBER")]
    member: MemberIdOrName,
    /// How long to wait for the member to become safe to stop
    #[arg(long, value_name = "SECONDS", default_value_t = 2, value_parser = value_parsers::seconds(1..=86_400))]
    wait: u64,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: CanStopArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let node = arguments.connection.id_of(&arguments.member).await?;
    let client = arguments.connection.connect().await?;
    let names = recorded_names(&client).await;
    let label = names.label(node);
    let StopSafetyVerdict { verdict, health, .. } =
        client.can_stop_named(node, Duration::from_secs(arguments.wait), &names).await;
    client.close().await;
    let reasons = match verdict {
        CanStopDecision::Yes => Vec::new(),
        CanStopDecision::NotNow(reasons) => reasons,
        CanStopDecision::NoMember => {
            return Err(
                CommandError::usage(format!("node {node} is not a member")).hint("see `blockraft members list`")
            );
        }
        _ => vec!["the other voters are not a majority; that requires three or more voters".to_owned()],
    };
    let is_own = |problem: &HealthProblem| problem.node == Some(node);
    let is_down = health.problems.iter().any(|it| is_own(it) && matches!(it.kind, ProblemKind::Down(_)));
    let is_impaired = health.tolerates == 0 && !health.problems.iter().all(is_own);
    let lines = reasons.join("\n  ");
    let (exit, text) = match reasons.is_empty() {
        true if is_impaired => {
            (CliExitCode::Done, format!("yes: stopping {label} makes nothing worse, but {}", health.summary()))
        }
        true => (CliExitCode::Done, format!("yes: the cluster works without {label}")),
        false if is_down => {
            (CliExitCode::Failed, format!("no: {label} does not respond, and the cluster may need it\n  {lines}"))
        }
        false => (CliExitCode::Failed, format!("no: keep {label} running\n  {lines}")),
    };
    output.line(text, || json!({ "node": node.0, "can_stop": reasons.is_empty(), "reasons": reasons }))?;
    Ok(exit)
}

const AFTER_HELP: &str = "\
Example:
  blockraft members can-stop 2 --wait 600 && systemctl restart blockraft

A member can stop if the other healthy voters form a quorum. A voter is healthy
if it responds, reaches the others, is up to date, has a working disk and is
missing no blocks. During a membership change, both the old and the new voters
need a quorum. The check takes no lock, so stop only one node at a time.

Problems that the stop cannot make worse do not count: blocks that all voters
lack, and full disks if this member's disk is full too or writes already fail.
A voter that cannot use the bucket counts only if it has all blocks locally.
The only holder of an IPNS key must wait until another member has fetched it,
which requires a swarm on that member.

JSON: {\"node\", \"can_stop\", \"reasons\"}
Exit codes: 0 safe to stop, 1 not safe, 2 no such member, 5 no node reachable.";
