//! `blockraft owner`.

use blockraft_catalog::Owner;
use blockraft_client::{ListedOwner, OwnerUpdate};
use blockraft_input::escape::escaped;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::commands::owner_lookup::find_owner;
use crate::commands::{pin, reference};
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::size;
use crate::value_parsers;

/// An owner is a user of the cluster, with pins, tokens and a quota of its own.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum OwnerCommand {
    /// Create an owner (a user or tenant), or change its quota and permissions
    Set(SetArguments),
    /// List all owners with their usage
    Ls(LsArguments),
    /// Remove an owner that has no tokens, pins or uploads
    Rm(OwnerArguments),
}

#[derive(Debug, Args)]
pub(crate) struct SetArguments {
    /// The maximum total size of the owner's pins and unpinned uploads, such as 10GiB
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    quota: Option<u64>,
    /// Remove the quota
    #[arg(long, conflicts_with = "quota")]
    no_quota: bool,
    /// Allow the owner to update this reference; may be repeated
    #[arg(long = "ref", value_name = "NAME", value_parser = reference::parse_name)]
    grant: Vec<String>,
    /// Revoke the permission to update this reference; may be repeated
    #[arg(long = "no-ref", value_name = "NAME", value_parser = reference::parse_name)]
    revoke: Vec<String>,
    /// Allow the owner to share pins publicly, by giving them names that begin with public/
    #[arg(long)]
    share: bool,
    /// Revoke the permission to share. Remove the owner's shared pins first
    #[arg(long, conflicts_with = "share")]
    no_share: bool,
    #[command(flatten)]
    of: OwnerArguments,
}

#[derive(Debug, Args)]
pub(crate) struct LsArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct OwnerArguments {
    /// The owner's name: 1 to 64 characters from a-z A-Z 0-9 - . _ @
    #[arg(value_name = "OWNER", value_parser = value_parsers::name::<Owner>)]
    owner: Owner,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: OwnerCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    match command {
        OwnerCommand::Set(arguments) => set(arguments, output).await,
        OwnerCommand::Ls(arguments) => list(arguments, output).await,
        OwnerCommand::Rm(arguments) => remove(arguments, output).await,
    }
}

async fn set(arguments: SetArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let SetArguments { quota, no_quota, grant, revoke, share, no_share, of } = arguments;
    if let Some(name) = grant.iter().find(|name| revoke.contains(name)) {
        return Err(CommandError::usage(format!("give {} to either --ref or --no-ref", escaped(name))));
    }
    let mut update = OwnerUpdate::default();
    update.quota = (no_quota || quota.is_some()).then_some(quota);
    update.may_share = (share || no_share).then_some(share);
    update.grant = grant;
    update.revoke = revoke.clone();
    let client = of.connection.connect().await?;
    let before = find_owner(&client, &of.owner).await.map_err(|error| pin::failure(&error))?;
    client.set_owner(of.owner.as_str(), update).await.map_err(|error| pin::failure(&error))?;
    if before.is_none() {
        remark_on_new(&of.owner, quota, output);
    }
    let granted = before.map(|owner| owner.references).unwrap_or_default();
    for name in revoke.iter().filter(|name| !granted.contains(name)) {
        output.warn(escaped(format_args!("{} had no reference {name}; see `blockraft owner ls`", of.owner)));
    }
    print_outcome(&of.owner, "set", output)?;
    client.close().await;
    Ok(CliExitCode::Done)
}

pub(crate) fn remark_on_new(owner: &Owner, quota: Option<u64>, output: &Output) {
    let limit = if quota.is_some() { "" } else { ", and has no quota" };
    output.remark(format_args!("The owner {owner} is new{limit}."));
}

async fn list(arguments: LsArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    let mut after = None::<String>;
    loop {
        let mut page = client.owners(after.as_deref()).await.map_err(|error| pin::failure(&error))?;
        let garbage = client.owner_garbage(&page).await.map_err(|error| pin::failure(&error))?;
        page.iter().zip(garbage).try_for_each(|(owner, garbage)| show(owner, garbage, output))?;
        let Some(last) = page.pop() else { break };
        after = Some(last.name);
    }
    client.close().await;
    Ok(CliExitCode::Done)
}

fn show(owner: &ListedOwner, garbage: u64, output: &mut Output) -> Result<(), CommandError> {
    let ListedOwner { name, quota, may_share, references, pins, pinned_bytes, uploaded_bytes, .. } = owner;
    let used = pinned_bytes.saturating_add(*uploaded_bytes);
    let limit = quota.map(|quota| format!(" of {}", size::human(quota))).unwrap_or_default();
    let mut parts = vec![name.clone(), format!("{}{limit} used", size::human(used)), format!("{pins} pins")];
    parts.extend((*uploaded_bytes > 0).then(|| format!("{} unpinned", size::human(*uploaded_bytes))));
    parts.extend((garbage > 0).then(|| format!("{} garbage", size::human(garbage))));
    parts.extend(may_share.then(|| "may share".to_owned()));
    parts.extend(references.iter().map(|name| format!("ref {}", escaped(name))));
    output.line(parts.join("  "), || {
        json!({
            "name": name, "quota": quota, "used": used, "pins": pins, "pinned_bytes": pinned_bytes,
            "uploaded_bytes": uploaded_bytes, "references": references, "share": may_share,
            "garbage_bytes": garbage,
        })
    })
}

async fn remove(arguments: OwnerArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let OwnerArguments { owner, connection } = arguments;
    let client = connection.connect().await?;
    let existed = client.remove_owner(owner.as_str()).await.map_err(|error| pin::failure(&error))?;
    print_outcome(&owner, if existed { "removed" } else { "no such owner" }, output)?;
    client.close().await;
    Ok(if existed { CliExitCode::Done } else { CliExitCode::Absent })
}

fn print_outcome(owner: &Owner, word: &str, output: &mut Output) -> Result<(), CommandError> {
    output.line(format_args!("{owner}  {word}"), || json!({ "name": owner.as_str(), "outcome": word }))
}

const AFTER_HELP: &str = "\
Examples:
  blockraft owner set alice --quota 20GiB
  blockraft owner set web --ref site --share
  blockraft owner ls
  blockraft owner rm alice

To create an access token for an owner, run
`blockraft token add NAME --owner OWNER`.

JSON of set and rm: {\"name\", \"outcome\"}
JSON of ls: {\"name\", \"quota\", \"used\", \"pins\", \"pinned_bytes\", \"uploaded_bytes\",
  \"references\", \"share\", \"garbage_bytes\"}";
