//! `blockraft authority`.

use std::path::PathBuf;

use blockraft_client::MemberAddress;
use blockraft_client::status::furthest;
use blockraft_server::certificates::{CaDirectory, CertificateError};
use blockraft_transport_quic::{ClientConnection, Credentials};
use blockraft_types::ClusterId;
use clap::{Args, Subcommand};
use futures::future::join_all;
use serde_json::json;

use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::output::Output;
use crate::validity;
use crate::value_parsers;

/// Replace the authority that signs the certificates of members and clients, while the cluster runs.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum AuthorityCommand {
    /// Create a new certificate authority (CA) that signs all future certificates. The old CA stays trusted
    Renew(RenewArguments),
    /// Stop trusting the old CA, once all members and clients have certificates from the new one
    Retire(RetireArguments),
}

#[derive(Debug, Args)]
pub(crate) struct RenewArguments {
    #[command(flatten)]
    authority: AuthorityArgument,
}

#[derive(Debug, Args)]
pub(crate) struct RetireArguments {
    #[command(flatten)]
    authority: AuthorityArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
struct AuthorityArgument {
    /// The directory with the CA key: the one that `init` created, or the volume of a member that was started with a
    /// cluster secret
    #[arg(long, value_name = "DIR", default_value = "blockraft-data", value_parser = value_parsers::path())]
    ca: PathBuf,
}

pub(crate) async fn run(command: AuthorityCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let failed = |error: CertificateError| CommandError::certificate(&error);
    let (AuthorityCommand::Renew(RenewArguments { authority })
    | AuthorityCommand::Retire(RetireArguments { authority, .. })) = &command;
    let mut dir = CaDirectory::open(&authority.ca).map_err(failed)?;
    match command {
        AuthorityCommand::Renew(_) => {
            let days = dir.renew_authority().map_err(failed)?.days_left();
            output.line(
                format_args!("the new authority: {}", validity::in_words(days)),
                || json!({ "authority_days": days }),
            )?;
            output.remark(
                "next: run `blockraft members renew` for each member and \
                 `blockraft client renew` for each client, restart running clients, then run \
                 `blockraft authority retire`",
            );
            output.remark(WITH_A_SECRET);
        }
        AuthorityCommand::Retire(RetireArguments { connection, .. }) => {
            let outcome = match dir.check_unused() {
                Err(CertificateError::NoPredecessor) => "already so",
                unused => {
                    unused.map_err(failed)?;
                    check_client(&dir, &connection)?;
                    check_members(&dir, &connection).await?;
                    dir.drop_predecessor().map_err(failed)?;
                    "changed"
                }
            };
            output.line(outcome, || json!({ "outcome": outcome }))?;
            output.remark(
                "next: run `blockraft members renew` for each member and `blockraft client renew` for each \
                 client, and replace any copy of the CA directory that `renew_from` names; until then they \
                 still trust the old CA",
            );
            output.remark(WITH_A_SECRET);
        }
    }
    Ok(CliExitCode::Done)
}

/// Checks that the user's own client certificate was issued by the new certificate authority (CA), not the old one.
fn check_client(dir: &CaDirectory, connection: &ConnectionArguments) -> Result<(), CommandError> {
    if dir.authority().has_issued(&connection.credentials()?) {
        return Ok(());
    }
    let message = "this client's certificate was signed by the old authority (CA)".to_owned();
    let hint = "nothing was changed; give it a new one with `blockraft client renew --client DIR`".to_owned();
    Err(CommandError::new(CliExitCode::Failed, message).hint(hint))
}

/// Checks that every member is reachable, and no longer depends on the old certificate authority (CA).
async fn check_members(dir: &CaDirectory, connection: &ConnectionArguments) -> Result<(), CommandError> {
    let shown = dir.authority().without_predecessor(&connection.credentials()?);
    let client = connection.connect().await?;
    let members = client.status_all().await;
    client.close().await;
    let newest = furthest(&members).and_then(|status| status.groups.first());
    let named = newest.iter().flat_map(|group| &group.members).map(|member| member.node);
    let unknown = named.filter(|node| members.iter().all(|(member, _)| member.node != *node));
    let unknown = unknown.map(|node| format!("node {node}: its address is unknown"));
    let meeting = members.iter().map(|(member, _)| meet(member, &shown, dir.bootstrap_record.cluster));
    let failed: Vec<String> = join_all(meeting).await.into_iter().filter_map(Result::err).chain(unknown).collect();
    if failed.is_empty() {
        return Ok(());
    }
    let message = format!("some members still need the old CA, or can't be reached: {}", failed.join("; "));
    let hint = "nothing was changed; `blockraft members renew` gives a member a certificate from the new CA, and \
        `blockraft members remove` removes a lost member";
    Err(CommandError::new(CliExitCode::Failed, message).hint(hint))
}

/// Connects to `member` to check that it and this client accept each other's certificates without the old CA.
async fn meet(member: &MemberAddress, shown: &Credentials, cluster: ClusterId) -> Result<(), String> {
    let failed = |why: &str| format!("node {}: {why}", member.node);
    let connected = ClientConnection::connect(&member.address, shown, cluster).await;
    let connection = connected.map_err(|error| failed(&causes(&error)))?;
    if connection.node() != member.node {
        return Err(failed(&format!("node {} responds at {}", connection.node(), member.address)));
    }
    // Wait until the member has accepted the client's certificate. A successful connect doesn't prove that, because the
    // member checks the certificate only at the end of the handshake.
    let proven = connection.prove().await;
    connection.close().await;
    proven.map_err(|error| failed(&format!("presenting a certificate of the new CA: {}", causes(&error))))
}

const WITH_A_SECRET: &str = "\
members that start with a secret need no `members renew`: restart them with the output of `blockraft secret --ca DIR`";

const AFTER_HELP: &str = "\
The certificate authority (CA) is valid for ten years, and `blockraft status`
warns 90 days before it expires. You can rotate it at any time:

  1. Create the new CA:
       blockraft authority renew --ca cluster
  2. Renew each member and each client, in any order. Both CAs are trusted
     meanwhile, so old certificates still work:
       blockraft members renew --data node-1 --ca cluster
       blockraft client renew --client admin --ca cluster
  3. Replace all copies of the CA directory, such as the one that `renew_from`
     names in blockraft.toml. Restart clients to load their new certificates.
  4. Retire the old CA. This changes nothing if a member is unreachable, or if
     a member or client still needs the old CA:
       blockraft authority retire --ca cluster
  5. Renew each member and client again, and replace the copies again.

JSON of renew: {\"authority_days\": days until the new CA expires}
JSON of retire: {\"outcome\": \"changed\" | \"already so\"}";
