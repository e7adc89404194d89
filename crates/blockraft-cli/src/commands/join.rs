//! `blockraft join`.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use blockraft_input::shell::ShellCommand;
use blockraft_server::token::JoinToken;
use clap::Args;
use serde_json::json;

use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::value_parsers;

/// Make the data directory of an invited node.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct JoinArguments {
    /// The join token file written by `blockraft members invite`
    #[arg(long, value_name = "FILE", value_parser = value_parsers::path())]
    token: PathBuf,
    /// The data directory to create. It must be empty or not exist
    #[arg(long, value_name = "DIR", value_parser = value_parsers::path())]
    data: PathBuf,
}

pub(crate) fn run(arguments: &JoinArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let JoinArguments { token: file, data } = arguments;
    let failed = |error: &(dyn std::error::Error + 'static)| {
        CommandError::failed(format_args!("joining with {}", file.display()), error)
    };
    let token = JoinToken::read(file).map_err(|error| failed(&error))?;
    token.join(data).map_err(|error| failed(&error))?;
    // Delete the token, so that it can't be used twice: a second data directory with the same identity wouldn't know
    // how the first one has voted.
    if let Err(error) = fs::remove_file(file) {
        output.complain(format_args!("{} must be deleted, and couldn't be: {error}", file.display()));
    }
    output.line(
        format_args!("formatted {} for node {}, which listens on {}", data.display(), token.node, listens(token.address)),
        || json!({ "node": token.node.0, "address": token.address.to_string(), "data_dir": data.display().to_string() }),
    )?;
    output.remark(format_args!("next: {}", ShellCommand::new("blockraft serve").option("--data", data.display())));
    Ok(CliExitCode::Done)
}

fn listens(address: SocketAddr) -> String {
    match address.ip().is_unspecified() {
        true => format!("all addresses of this machine, port {}", address.port()),
        false => address.to_string(),
    }
}

const AFTER_HELP: &str = "\
Example:
  blockraft join --token node-4.token --data node-4 && blockraft serve --data node-4

A join token is for one use only, and the command deletes it. The node identity
in the token belongs permanently to the new data directory.

JSON: {\"node\", \"address\": 0.0.0.0:PORT if the node listens on all interfaces,
  \"data_dir\"}";
