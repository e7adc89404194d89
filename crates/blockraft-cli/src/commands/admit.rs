//! `blockraft members admit`.

use blockraft_client::{ChangeMembersError, ClientConfig, MemberAddress};
use blockraft_input::escape::escaped;
use blockraft_input::value;
use blockraft_server::{AdmitMemberError, AdmittedMember, address, admit};
use blockraft_transport::PeerAddress;
use clap::Args;
use serde_json::json;

use crate::commands::copying;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, of_unavailable};
use crate::output::Output;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct AdmitArguments {
    /// The name or HOST:PORT of the waiting member, as given to `serve --members`
    #[arg(value_name = "MEMBER", value_parser = parse_waiting)]
    waiting: MemberAwaitingAdmission,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Clone, Debug)]
enum MemberAwaitingAdmission {
    At(PeerAddress),
    Named(String),
}

fn parse_waiting(text: &str) -> Result<MemberAwaitingAdmission, address::AddressError> {
    match text.contains(':') {
        true => address::parse(text).map(MemberAwaitingAdmission::At),
        false => Ok(MemberAwaitingAdmission::Named(value::clean(text).to_lowercase())),
    }
}

pub(crate) async fn run(arguments: AdmitArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let AdmitArguments { waiting, connection } = arguments;
    let address = match waiting {
        MemberAwaitingAdmission::At(address) => address,
        MemberAwaitingAdmission::Named(name) => address_of(&name, &connection).await?,
    };
    let config = ClientConfig { prefer: connection.preferred().await?, ..connection.config()? };
    let admitted = copying::report_during(Box::pin(admit(&config, &address)), &connection, output).await;
    let admitted = admitted.map_err(|error| failure(&address, &error))?;
    let AdmittedMember { node, replaced, is_voter, key_warnings, .. } = admitted;
    key_warnings.iter().for_each(|warning| output.warn(escaped(warning)));
    let state = if is_voter { "votes" } else { "is catching up, and then votes" };
    let instead: Vec<String> = replaced.iter().map(|old| format!("; node {old} was removed")).collect();
    output.line(
        format_args!("node {node} at {address} {state}{}", instead.concat()),
        || json!({ "node": node.0, "replaced": replaced, "votes": is_voter }),
    )?;
    if !is_voter {
        output.remark("`blockraft members list` shows how much it still has to copy");
    }
    let mut members = connection.saved_members();
    if !members.iter().any(|member| member.node == node) {
        members.retain(|member| member.address != address && !replaced.contains(&member.node));
        members.push(MemberAddress { node, address });
        if let Err(failure) = connection.save_members(&members) {
            output.warn(failure.message);
        }
    }
    output.remark(
        "run `blockraft members save` for each client directory, except this one and those on the members' volumes",
    );
    Ok(CliExitCode::Done)
}

async fn address_of(name: &str, connection: &ConnectionArguments) -> Result<PeerAddress, CommandError> {
    let message = match connection.names().await?.addresses(name).as_slice() {
        [address] => return Ok(address.clone()),
        [] => format!("no running member reports an address for the name {name:?}"),
        [one, other, ..] => format!("the name {name:?} is ambiguous: it stands for {one} and {other}"),
    };
    Err(CommandError::usage(message).hint("use HOST:PORT, and give all members the same --members"))
}

fn failure(address: &PeerAddress, error: &AdmitMemberError) -> CommandError {
    let failure = CommandError::failed(format_args!("admitting {address}"), error);
    match error {
        AdmitMemberError::Connect(error) => CommandError::connect(error),
        AdmitMemberError::NoNewcomer(_) => {
            failure.hint("start the member there first, with `blockraft serve --members`")
        }
        AdmitMemberError::Change(ChangeMembersError::Unknown { .. }) => {
            CommandError { exit: CliExitCode::Unknown, ..failure }.hint(AGAIN)
        }
        AdmitMemberError::Change(ChangeMembersError::Unavailable(why)) => {
            CommandError { exit: of_unavailable(why), ..failure }.hint(AGAIN)
        }
        AdmitMemberError::Change(ChangeMembersError::LastCopy { .. }) => failure.hint(
            "start the old member with its volume, or store the data again; to give the data up, first run \
             `blockraft members remove --accept-data-loss` with the old member's id",
        ),
        AdmitMemberError::TimedOut => failure.hint(AGAIN),
        _ => failure,
    }
}

const AGAIN: &str =
    "repeating the command is safe; if a majority of the volumes is lost, see `blockraft recover --help`";

const AFTER_HELP: &str = "\
The member gets a new id, copies all data, and then becomes a voter. Any
previous member with the same address is removed permanently. The command waits
up to --timeout for the promotion, and reports how much is left to copy. After
that, the member continues in the background.

JSON: {\"node\", \"replaced\": the removed ids, \"votes\"}";
