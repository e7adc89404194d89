//! `blockraft files`.

use blockraft_blocks::Codec;
use blockraft_client::ClientWithConsistency;
use blockraft_files::dag::entry::Entry;
use blockraft_files::dag::path::ContentPath;
use blockraft_files::{Content, OpenRootError, list, open, resolve};
use blockraft_input::escape::escaped;
use clap::{Args, Subcommand};
use futures::StreamExt;
use serde_json::json;

use crate::commands::chroot::{self, ChrootArguments};
use crate::connection::{ConnectionArguments, ConsistencyArgument, parse_path};
use crate::exit::{CliExitCode, CommandError};
use crate::file_failure::file_failure;
use crate::output::Output;

/// List a folder: CIDs, sizes and names.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, subcommand_negates_reqs = true, args_conflicts_with_subcommands = true)]
pub(crate) struct FilesArguments {
    /// The directory: a CID, CID/name, /ipfs/CID/name, ipfs://CID/name or a gateway URL
    #[arg(value_name = "PATH", value_parser = parse_path, required = true)]
    path: Option<ContentPath>,
    #[command(subcommand)]
    command: Option<FilesCommand>,
    #[command(flatten)]
    consistency: ConsistencyArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Subcommand)]
enum FilesCommand {
    Chroot(Box<ChrootArguments>),
}

pub(crate) async fn run(arguments: FilesArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    if let Some(FilesCommand::Chroot(arguments)) = arguments.command {
        return chroot::run(*arguments, output).await;
    }
    let path = arguments.path.ok_or_else(|| CommandError::usage("specify the directory to list"))?;
    let client = arguments.connection.connect().await?;
    let access = arguments.consistency.access(&client);
    let attempt = format!("listing {}", escaped(&path));
    let last_name = path.names.last().cloned();
    let root = resolve(&access, path).await.map_err(|error| file_failure(&attempt, &error))?;
    let content = open(&access, &root).await.map_err(|error| file_failure(&attempt, &error))?;
    let mut exit = CliExitCode::Done;
    if content == Content::Directory {
        let looked = list(&access, root).map(|entry| async {
            let entry = entry?;
            let content = look(&access, &entry).await;
            Ok((entry, content))
        });
        let mut looked = std::pin::pin!(looked.buffered(ENTRIES_AT_ONCE));
        while let Some(looked) = looked.next().await {
            let (entry, content) =
                looked.map_err(|error: blockraft_files::ListError| file_failure(&attempt, &error))?;
            exit = exit.max(print(&entry, content, output)?);
        }
    } else {
        let name = last_name.unwrap_or_else(|| root.to_string().into());
        exit = print(&Entry { name, cid: root, total_size: 0 }, Ok(content), output)?;
    }
    client.close().await;
    Ok(exit)
}

/// Determines the type and size of a directory entry. A raw block isn't fetched: it is always a file, with the size
/// given in the entry.
async fn look(access: &ClientWithConsistency, entry: &Entry) -> Result<Content, OpenRootError> {
    match entry.cid.codec() {
        Codec::RAW => Ok(Content::File { bytes: entry.total_size }),
        _ => open(access, &entry.cid).await,
    }
}

fn print(
    entry: &Entry,
    content: Result<Content, OpenRootError>,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let cid = &entry.cid;
    let name = String::from_utf8_lossy(&entry.name);
    let mut kind = "unknown";
    let mut bytes = None;
    let mut target = None;
    let mut error = None;
    let mut exit = CliExitCode::Done;
    match content {
        Ok(Content::File { bytes: length }) => {
            kind = "file";
            bytes = Some(length);
        }
        Ok(Content::Directory) => kind = "folder",
        Ok(Content::Symlink { target: to }) => {
            target = Some(String::from_utf8_lossy(&to).into_owned());
            kind = "link";
        }
        Err(failed) => {
            let failure = file_failure(format_args!("looking at {}", escaped(&name)), &failed);
            output.complain_of(&failure);
            exit = failure.exit;
            error = Some(failure.message);
        }
    }
    let length = bytes.map_or_else(|| "-".to_owned(), |bytes| bytes.to_string());
    let end = match &target {
        Some(target) => format!(" -> {}", escaped(target)),
        None if kind == "folder" => "/".to_owned(),
        None => String::new(),
    };
    output.line(format_args!("{cid}  {length}  {}{end}", escaped(&name)), || {
        json!({
            "name": name, "cid": cid.to_string(), "kind": kind, "bytes": bytes, "target": target, "error": error,
        })
    })?;
    Ok(exit)
}

/// The maximum number of directory entries whose type and size are looked up concurrently.
const ENTRIES_AT_ONCE: usize = 32;

const AFTER_HELP: &str = "\
Examples:
  blockraft files bafybei…
  blockraft files ipfs://bafybei…/photos

This is the equivalent of `ipfs ls`. To list all blocks in the cluster, use
`blockraft ls`.

Prints `CID  bytes  name`. Directory names end with `/`.
JSON: {\"name\", \"cid\", \"kind\": \"file\" | \"folder\" | \"link\" | \"unknown\", \"bytes\",
  \"target\", \"error\"}";
