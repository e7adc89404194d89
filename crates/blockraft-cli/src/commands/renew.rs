//! `blockraft members renew`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use blockraft_input::shell::ShellCommand;
use blockraft_server::certificates::CaDirectory;
use blockraft_server::renewal_token::RenewalToken;
use blockraft_transport_quic::pki::authority::CertificateValidity;
use blockraft_transport_quic::pki::files::write_secret;
use blockraft_types::{Incarnation, NodeId};
use clap::Args;
use serde_json::json;

use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::member_name::MemberIdOrName;
use crate::output::Output;
use crate::validity;
use crate::value_parsers;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct RenewArguments {
    /// With --out: the member to write a renewal token for, by id or name
    #[arg(value_name = "MEMBER")]
    member: Option<MemberIdOrName>,
    /// The member's data directory. The member may be running
    #[arg(long, value_name = "DIR", value_parser = value_parsers::path())]
    data: Option<PathBuf>,
    /// The directory with the CA key: the one that `init` created, or the volume of a member that was started with a
    /// cluster secret
    #[arg(long, value_name = "DIR", default_value = "blockraft-data", value_parser = value_parsers::path())]
    ca: PathBuf,
    /// The token file to write. Keep it secret: it contains the node's private key
    #[arg(long, visible_alias = "output", value_name = "FILE", value_parser = value_parsers::path())]
    out: Option<PathBuf>,
    /// How long the token is valid, such as 24 (hours) or 7d
    #[arg(long, value_name = "HOURS", default_value_t = 24, conflicts_with = "data", value_parser = value_parsers::hours(1..=8_760))]
    valid: u64,
    /// The incarnation from the member's node.toml. Required if the member joined after bootstrap and is unreachable
    #[arg(long, value_name = "HEX", conflicts_with = "data")]
    incarnation: Option<Incarnation>,
    /// Install the certificate from this renewal token instead of signing one with --ca
    #[arg(long, value_name = "FILE", conflicts_with = "ca", value_parser = value_parsers::path())]
    token: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: &RenewArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let named = arguments.connection.id_if_given(arguments.member.as_ref()).await?;
    let (node, validity) = match (named, &arguments.out, &arguments.data, &arguments.token) {
        (None, None, Some(data), None) => CaDirectory::open(&arguments.ca)
            .and_then(|dir| dir.renew_node(data))
            .map_err(|error| CommandError::certificate(&error))?,
        (None, None, Some(data), Some(path)) => RenewalToken::read(path)
            .and_then(|token| token.renew(data))
            .map_err(|error| CommandError::failed(format_args!("renewing with {}", path.display()), &error))?,
        (Some(node), Some(out), None, None) => (node, write_token(arguments, node, out).await?),
        _ => return Err(CommandError::usage("specify `--data DIR`, or `ID --out FILE`, or `--data DIR --token FILE`")),
    };
    let days = validity.days_left();
    let holder = if arguments.out.is_some() { "the token of node" } else { "node" };
    output.line(
        format_args!("{holder} {node}: {}", validity::in_words(days)),
        || json!({ "node": node.0, "certificate_days": days }),
    )?;
    if let Some(out) = &arguments.out {
        output.remark(format_args!(
            "next, where node {node} runs: {}, then delete the token",
            ShellCommand::new("blockraft members renew --data DIR").option("--token", out.display())
        ));
    }
    Ok(CliExitCode::Done)
}

async fn write_token(
    arguments: &RenewArguments,
    node: NodeId,
    out: &Path,
) -> Result<CertificateValidity, CommandError> {
    let dir = CaDirectory::open(&arguments.ca).map_err(|error| CommandError::certificate(&error))?;
    let at_birth =
        dir.bootstrap_record.members.iter().find(|member| member.node == node).map(|member| member.incarnation);
    let incarnation = match arguments.incarnation.or(at_birth) {
        Some(incarnation) => incarnation,
        None => ask_incarnation(&arguments.connection, &dir, node).await.map_err(|failure| {
            failure.hint(format!("use --incarnation to name the first incarnation in node.toml of node {node}"))
        })?,
    };
    let issued = RenewalToken::issue(&dir, node, incarnation, Duration::from_secs(arguments.valid * 3_600));
    let (token, validity) = issued.map_err(|error| CommandError::certificate(&error))?;
    write_secret(out, token.to_text().as_bytes())
        .map_err(|error| CommandError::failed(format_args!("writing {}", out.display()), &error))?;
    Ok(validity)
}

/// Asks the member `node` for its incarnation, since the CA directory records only those of the initial members.
async fn ask_incarnation(
    connection: &ConnectionArguments,
    dir: &CaDirectory,
    node: NodeId,
) -> Result<Incarnation, CommandError> {
    let client = connection.connect().await?;
    let responses = client.status_all().await;
    client.close().await;
    let mut statuses = responses.into_iter().filter_map(|(_, status)| status.ok());
    let found = statuses.find(|status| status.node == node && status.cluster == dir.bootstrap_record.cluster);
    let message = format!("node {node} doesn't respond, or is not a member of the CA's cluster");
    found.map(|status| status.incarnation).ok_or(CommandError::new(CliExitCode::Failed, message))
}

const AFTER_HELP: &str = "\
If the CA key is on the member's machine:
  blockraft members renew --data node-3 --ca cluster

If the CA key is on another machine:
  blockraft members renew 3 --ca cluster --out node-3.token     (where ca.key is)
  blockraft members renew --data node-3 --token node-3.token    (on the member's machine)
Delete the token afterwards, because it contains the node's private key.

A running member loads its new certificate within seconds. The cluster only has
to be running if you give a name instead of an id, or if you write a token
without --incarnation for a member that joined after bootstrap.";
