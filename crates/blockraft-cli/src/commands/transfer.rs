//! `blockraft members transfer`.

use blockraft_client::{LeaderTransfer, LeaderTransferRefusal, LeadershipTransferError};
use clap::Args;
use serde_json::json;

use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::member_name::MemberIdOrName;
use crate::output::Output;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct LeaderTransferArguments {
    /// The new leader, by id or name. By default, the most up-to-date other voter
    #[arg(value_name = "MEMBER")]
    member: Option<MemberIdOrName>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: LeaderTransferArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let LeaderTransferArguments { member, connection } = arguments;
    let to = match &member {
        Some(member) => Some(connection.id_of(member).await?),
        None => None,
    };
    let client = connection.connect().await?;
    let result = client.transfer_leadership(to).await;
    client.close().await;
    let (leader, outcome) = match result.map_err(|error| failure(&error))? {
        LeaderTransfer::Changed(leader) => (leader, "changed"),
        LeaderTransfer::AlreadySo(leader) => {
            output.remark("nothing was changed");
            (leader, "already so")
        }
    };
    output.line(format_args!("node {leader} is the leader"), || json!({ "outcome": outcome, "leader": leader.0 }))?;
    Ok(CliExitCode::Done)
}

fn failure(error: &LeadershipTransferError) -> CommandError {
    let failure = CommandError::failed("transferring leadership", error);
    match error {
        LeadershipTransferError::Refused(
            LeaderTransferRefusal::NotAMember(_) | LeaderTransferRefusal::NotAVoter(_),
        ) => failure.hint("choose a voter from `blockraft members list`"),
        LeadershipTransferError::Forbidden | LeadershipTransferError::OldRelease { .. } => failure,
        LeadershipTransferError::Unknown { .. } => {
            CommandError { exit: CliExitCode::Unknown, ..failure }.hint(SEE_STATUS)
        }
        _ => failure.hint(SEE_STATUS),
    }
}

const SEE_STATUS: &str = "`blockraft status` shows the current leader and the state of each member";

const AFTER_HELP: &str = "\
Examples:
  blockraft members transfer
  blockraft members transfer db-2

The new leader must be a voter that is up, up to date and has free disk space.
Writes pause during the election. The command requires the `admin` credentials,
and succeeds if the member is already the leader.

JSON: {\"outcome\": \"changed\" | \"already so\", \"leader\"}";
