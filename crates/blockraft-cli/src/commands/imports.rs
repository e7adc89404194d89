//! `blockraft imports`.

use blockraft_client::{Client, DagError, OpenImport};
use blockraft_input::value;
use blockraft_types::{ImportId, LogIndex};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::commands::pin::failure;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;

/// Each upload of files opens an import. `gc` spares all blocks that were put, found or unpinned since then.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum ImportsCommand {
    /// List the open imports, oldest first
    Ls(ImportsLsArguments),
    /// Close imports. An upload still in progress fails if garbage collection then deletes one of its blocks
    End(ImportsEndArguments),
}

#[derive(Debug, Args)]
pub(crate) struct ImportsLsArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct ImportsEndArguments {
    /// The import ids, as printed by `imports ls`
    #[arg(value_name = "ID", required_unless_present = "all", value_parser = parse_id)]
    ids: Vec<ImportId>,
    /// Close all open imports
    #[arg(long, conflicts_with = "ids")]
    all: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: ImportsCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    match command {
        ImportsCommand::Ls(arguments) => list(arguments, output).await,
        ImportsCommand::End(arguments) => end(arguments, output).await,
    }
}

async fn list(arguments: ImportsLsArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    for OpenImport { id, is_held_by_node, idle_seconds, lease_seconds, .. } in open(&client).await? {
        let holder = if is_held_by_node { "node" } else { "client" };
        let object = || {
            json!({
                "id": id.to_string(), "holder": holder, "idle_seconds": idle_seconds, "lease_seconds": lease_seconds,
            })
        };
        output.line(format_args!("{id}  {holder}  idle for {idle_seconds} s of {lease_seconds} s"), object)?;
    }
    client.close().await;
    Ok(CliExitCode::Done)
}

async fn end(arguments: ImportsEndArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let ImportsEndArguments { ids, all, connection } = arguments;
    let client = connection.connect().await?;
    let ids = if all { open(&client).await?.iter().map(|import| import.id).collect() } else { ids };
    let mut exit = CliExitCode::Done;
    for id in ids {
        let word = match client.end_import(id).await {
            Ok(()) => "ended",
            Err(DagError::ImportExpired) if all => continue,
            Err(DagError::ImportExpired) => {
                exit = exit.max(CliExitCode::Absent);
                "not open"
            }
            Err(error) => {
                let failure = failure(&error);
                exit =
                    exit.max(output.skip(CommandError { message: format!("{id}: {}", failure.message), ..failure })?);
                continue;
            }
        };
        output.line(format_args!("{id}  {word}"), || json!({ "id": id.to_string(), "outcome": word }))?;
    }
    client.close().await;
    Ok(exit)
}

async fn open(client: &Client) -> Result<Vec<OpenImport>, CommandError> {
    client.imports().await.map_err(|error| failure(&error))
}

fn parse_id(text: &str) -> Result<ImportId, &'static str> {
    let id = |(opened, number): (&str, &str)| {
        Some(ImportId { opened: LogIndex(opened.parse().ok()?), number: number.parse().ok()? })
    };
    value::clean(text)
        .split_once('.')
        .and_then(id)
        .ok_or("an id looks like 12.3456; `blockraft imports ls` prints the ids")
}

const AFTER_HELP: &str = "\
Examples:
  blockraft imports ls
  blockraft imports end 12.3456

An import is a lease that protects an upload from garbage collection. It is held
by the client, or by a node for uploads over HTTP. It expires when its idle time
reaches the lease time. A running client renews it every 60 s. Listing imports
requires the `admin` credentials.

Prints `ID  client|node  idle for N s of LEASE s`.
JSON of ls: {\"id\", \"holder\", \"idle_seconds\", \"lease_seconds\"}
JSON of end: {\"id\", \"outcome\": \"ended\" | \"not open\"}
Exit code 3: one of the given imports is not open.";
