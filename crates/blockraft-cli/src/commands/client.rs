//! `blockraft client`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use blockraft_server::certificates::{CaDirectory, IssuedClient, SigningAuthority};
use blockraft_server::internal::client_records::await_replication;
use blockraft_transport_quic::ClientName;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::validity;
use crate::value_parsers;

/// Make certificates for clients, and see when they end. Only the authority's key is needed, and no running cluster.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum ClientCommand {
    /// Create credentials for a new client
    Issue(IssueArguments),
    /// Renew a client's certificate, even if it has expired
    Renew(RenewArguments),
    /// List the clients and when their certificates expire
    List(ListArguments),
}

#[derive(Debug, Args)]
pub(crate) struct IssueArguments {
    /// The client's name: 1 to 64 characters from a-z A-Z 0-9 - _ .
    #[arg(value_name = "NAME", value_parser = name)]
    name: ClientName,
    /// The directory to create for the client's credentials
    #[arg(long, visible_alias = "output", value_name = "DIR", value_parser = value_parsers::path())]
    out: PathBuf,
    #[command(flatten)]
    authority: AuthorityArgument,
}

#[derive(Debug, Args)]
pub(crate) struct RenewArguments {
    /// The directory with the client's credentials
    #[arg(long = "client", value_name = "DIR", env = "BLOCKRAFT_CLIENT", default_value = "blockraft-data/client", value_parser = value_parsers::path())]
    dir: PathBuf,
    #[command(flatten)]
    authority: AuthorityArgument,
}

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    #[command(flatten)]
    authority: AuthorityArgument,
}

#[derive(Debug, Args)]
struct AuthorityArgument {
    /// The directory with the CA key: the one that `init` created, or the volume of a member that was started with a
    /// cluster secret
    #[arg(long, value_name = "DIR", default_value = "blockraft-data", value_parser = value_parsers::path())]
    ca: PathBuf,
}

pub(crate) fn run(command: &ClientCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let (ClientCommand::Issue(IssueArguments { authority, .. })
    | ClientCommand::Renew(RenewArguments { authority, .. })
    | ClientCommand::List(ListArguments { authority })) = command;
    let directory = CaDirectory::open(&authority.ca).map_err(|error| CommandError::certificate(&error))?;
    let clients = match command {
        ClientCommand::Issue(IssueArguments { name, out, .. }) => directory.issue_client(name, out).map(|it| vec![it]),
        ClientCommand::Renew(RenewArguments { dir, .. }) => directory.renew_client(dir).map(|it| vec![it]),
        ClientCommand::List(_) => directory.clients(),
    };
    let is_list = matches!(command, ClientCommand::List(_));
    let revoked = if is_list { directory.revoked_clients() } else { Ok(BTreeSet::new()) };
    let revoked = revoked.map_err(|error| CommandError::certificate(&error))?;
    for IssuedClient { name, validity, signer } in clients.map_err(|error| CommandError::certificate(&error))? {
        let days = validity.days_left();
        let (mark, signer) = match signer {
            SigningAuthority::Authority => ("", "authority"),
            SigningAuthority::Predecessor => (", and was signed by the old CA", "predecessor"),
        };
        let is_revoked = revoked.contains(&name);
        let state = if is_revoked { " (revoked)" } else { "" };
        output.line(format_args!("{name}: {}{mark}{state}", validity::in_words(days)), || {
            let mut client = json!({ "name": name.as_str(), "certificate_days": days, "signer": signer });
            if is_revoked {
                client["revoked"] = true.into();
            }
            client
        })?;
        if !is_list && !await_replication(&directory, &name) {
            output.warn(
                "only this volume has a record of the new key so far; its member replicates the record once it \
                 reaches a quorum",
            );
        }
    }
    Ok(CliExitCode::Done)
}

fn name(text: &str) -> Result<ClientName, String> {
    value_parsers::name(text).map_err(|_| "expected 1 to 64 characters from a-z A-Z 0-9 - _ .".to_owned())
}

const AFTER_HELP: &str = "\
Examples:
  blockraft client issue backup --ca cluster --out backup
  blockraft put --client backup notes.txt
  blockraft client renew --client backup --ca cluster
  blockraft client list --ca cluster

Anyone with client credentials can read, write and delete data. Only the client
`admin`, which `init` creates, can change the membership. A running client keeps
its old certificate until you restart it. To revoke stolen credentials, run
`blockraft lost-key add NAME`.

In a cluster created from a secret, running members share their records of
clients within seconds, so any member's volume works for --ca. `issue` and
`renew` wait up to 5 seconds for that, and warn if it is still pending.

JSON: {\"name\", \"certificate_days\": days until the newest certificate expires
  (negative if expired), \"signer\": \"authority\", or \"predecessor\" if the previous
  CA signed it, \"revoked\": true, only if the volume knows all its keys as revoked}";
