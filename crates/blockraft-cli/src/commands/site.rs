//! `blockraft site`.

use blockraft_client::{Client, Consistency};
use blockraft_input::escape::escaped;
use blockraft_input::value;
use blockraft_server::cluster_settings::{add_sites, list_sites, remove_site};
use blockraft_server::internal::typed::refuse_secret;
use clap::Subcommand;
use serde_json::json;

use crate::commands::cluster_config::failure;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;

#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum SiteCommand {
    /// Serve a reference under a host name, and keep the other sites
    Add {
        /// The host name, such as www.example.org
        #[arg(value_name = "HOST", value_parser = parse_part)]
        host: String,
        /// The reference whose current version is served
        #[arg(value_name = "REFERENCE", value_parser = parse_part)]
        reference: String,
        #[command(flatten)]
        connection: ConnectionArguments,
    },
    /// List the cluster's sites
    Ls {
        #[command(flatten)]
        connection: ConnectionArguments,
    },
    /// Stop serving a host name. The reference remains
    Rm {
        /// The host name
        #[arg(value_name = "HOST", value_parser = parse_part)]
        host: String,
        #[command(flatten)]
        connection: ConnectionArguments,
    },
}

pub(crate) async fn run(command: &SiteCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let (SiteCommand::Add { connection, .. } | SiteCommand::Ls { connection } | SiteCommand::Rm { connection, .. }) =
        command;
    let client = connection.connect().await?;
    let done = match command {
        SiteCommand::Add { host, reference, .. } => add(&client, host, reference, output).await,
        SiteCommand::Ls { .. } => list(&client, output).await,
        SiteCommand::Rm { host, .. } => remove(&client, host, output).await,
    };
    client.close().await;
    done
}

async fn add(client: &Client, host: &str, reference: &str, output: &mut Output) -> Result<CliExitCode, CommandError> {
    add_sites(client, &format!("{host}={reference}")).await.map_err(failure)?;
    if matches!(client.reference(reference, Consistency::Linearizable).await, Ok(None)) {
        let advice = "create it with `blockraft add --ref NAME DIR`";
        output.warn(format_args!("the reference {} doesn't exist yet: {advice}", escaped(reference)));
    }
    // A host that looks like a subdomain gateway address may conflict with the members' `http_subdomain_hosts`. The
    // client can't see that setting, so it only warns.
    let name = host.to_ascii_lowercase();
    if let Some((_, domain)) = name.split_once(".ipfs.").or_else(|| name.split_once(".ipns.")) {
        output.warn(format_args!("members with {domain} in http_subdomain_hosts can't serve {host} as a site"));
    }
    output.line(format_args!("{host}  added"), || json!({ "host": host, "outcome": "added" }))?;
    Ok(CliExitCode::Done)
}

async fn list(client: &Client, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let sites = list_sites(client).await.map_err(failure)?;
    if sites.is_none() {
        output.remark("the cluster has no sites: each member serves the http_sites of its own settings, if any");
    }
    for (host, name) in sites.iter().flatten() {
        output.line(format_args!("{host}  {}", escaped(name)), || json!({ "host": host, "reference": name }))?;
    }
    Ok(CliExitCode::Done)
}

async fn remove(client: &Client, host: &str, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let existed = remove_site(client, host).await.map_err(failure)?;
    let (word, exit) = if existed { ("removed", CliExitCode::Done) } else { ("not found", CliExitCode::Absent) };
    output.line(format_args!("{host}  {word}"), || json!({ "host": host, "outcome": word }))?;
    Ok(exit)
}

/// Parses a host or reference argument. Rejects the separators of the `http_sites` setting, with which one argument
/// could define several sites.
fn parse_part(text: &str) -> Result<String, String> {
    refuse_secret(text)?;
    let text = value::clean(text);
    if text.contains([',', '=', '\r', '\n']) {
        return Err("the host and the reference are separate arguments, without `,` or `=`".to_owned());
    }
    Ok(text.to_owned())
}

const AFTER_HELP: &str = "\
Examples:
  blockraft add --ref www public/
  blockraft site add www.example.org www
  blockraft site ls
  blockraft site rm www.example.org

These commands change the cluster's http_sites, and all members follow without a restart.
Changes require the `admin` credentials. Overlapping changes all take effect.
`rm` exits with 3 if there is no such site.

Only members with http_gateway serve sites. `blockraft status` warns if there is no such member.

JSON: {\"host\", \"outcome\"}
ls: {\"host\", \"reference\"}";
