//! `blockraft files chroot`.

use blockraft_blocks::Cid;
use blockraft_catalog::MFS_REFERENCE;
use blockraft_client::{Client, Consistency};
use blockraft_files::mfs::checked_root;
use clap::Args;
use serde_json::json;

use crate::commands::pin::{failure, open_import};
use crate::connection::{ConnectionArguments, parse_cid};
use crate::exit::{CliExitCode, CommandError};
use crate::file_failure::file_failure;
use crate::migration::mfs::{ATTEMPTS_MAX, publish};
use crate::output::Output;

/// Replace the root of MFS (`ipfs files`), even if the current root is lost.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct ChrootArguments {
    /// The new root: a directory stored in the cluster. Defaults to an empty directory
    #[arg(value_name = "CID", value_parser = parse_cid)]
    cid: Option<Cid>,
    /// Confirm that the current MFS content may be garbage collected, unless it is pinned or part of the new root
    #[arg(long)]
    confirm: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: ChrootArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    if !arguments.confirm {
        return Err(CommandError::usage(
            "this replaces all MFS content, which may then be garbage collected; add --confirm",
        ));
    }
    let client = arguments.connection.connect().await?;
    let import = open_import(&client).await.map_err(|error| failure(&error))?;
    let replaced = replace(&client, arguments.cid).await;
    import.end().await;
    client.close().await;
    let (before, root) = replaced?;
    output.line(&root, || json!({ "cid": root.to_string(), "before": before.as_ref().map(Cid::to_string) }))?;
    if let Some(before) = before.filter(|before| *before != root) {
        output.remark(format_args!("The root before was {before}."));
    }
    Ok(CliExitCode::Done)
}

/// Replaces the root directory of MFS, and returns the previous root and the new one.
async fn replace(client: &Client, root: Option<Cid>) -> Result<(Option<Cid>, Cid), CommandError> {
    let root = checked_root(client, root).await.map_err(|error| file_failure("preparing the new root", &error))?;
    for _ in 0..ATTEMPTS_MAX {
        let found = client.reference(MFS_REFERENCE, Consistency::Linearizable).await;
        let before = found.map_err(|error| failure(&error))?.map(|reference| reference.current.target);
        if publish(client, before.clone(), root.clone()).await.map_err(|error| failure(&error))? {
            return Ok((before, root));
        }
    }
    let message = "other clients keep changing MFS; stop them, and try again".to_owned();
    Err(CommandError::new(CliExitCode::Failed, message))
}

const AFTER_HELP: &str = "\
Examples:
  blockraft ref log blockraft/files            list recent MFS roots
  blockraft files chroot --confirm bafybei…    roll back to one of them
  blockraft files chroot --confirm             reset MFS to an empty directory

Requires the `admin` credentials. Prints the new root.
JSON: {\"cid\", \"before\"}";
