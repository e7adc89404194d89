//! `blockraft key`.

mod from_backup;

use std::path::PathBuf;

use blockraft_client::{ClusterKey, KeyChangeOutcome, KeySet, NodeId, SELF_KEY, SwarmError, SwarmFailureKind};
use blockraft_input::escape::escaped;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::commands::key::from_backup::KeyFromBackupArguments;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::member_name::MemberIdOrName;
use crate::output::Output;
use crate::swarm_failure::{CONFLICT_HINT, exit_of, nodes, swarm_failure};
use crate::{key_file, kubo_keys, value_parsers};

/// Keys for IPNS names. Each member with a swarm keeps them as files; only encrypted backups include them.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum KeyCommand {
    /// Generate a new key and store it on all members
    Gen(GenArguments),
    /// Import a key from `ipfs key export` or a PEM file, or keys from a backup, and store them on all members
    Import(Box<ImportArguments>),
    /// Write a private key to a file or a pipe
    Export(ExportArguments),
    /// List the keys, their references, and the members that lack them
    #[command(visible_alias = "ls")]
    List(ConnectionArguments),
    /// Copy keys now to the members that do not have them. Members also fetch keys by themselves
    Copy(CopyArguments),
    /// Rename a key on all members. Its IPNS name stays the same
    Rename(RenameArguments),
    /// Delete a key from all members
    Rm(RmArguments),
}

#[derive(Debug, Args)]
pub(crate) struct GenArguments {
    /// The name of the key
    #[arg(value_parser = value_parsers::name::<String>)]
    name: String,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
#[command(after_help = IMPORT_HELP)]
pub(crate) struct ImportArguments {
    /// The name of the key. With --backup, it may be an IPNS name, and defaults to all keys
    #[arg(value_parser = value_parsers::name::<String>, required_unless_present = "backup")]
    name: Option<String>,
    /// The private key file, or `-` for standard input
    #[arg(value_parser = value_parsers::path(), required_unless_present = "backup")]
    file: Option<PathBuf>,
    #[command(flatten)]
    saved: KeyFromBackupArguments,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct ExportArguments {
    /// The name of the key
    #[arg(value_parser = value_parsers::name::<String>)]
    name: String,
    /// Write to this new file, readable only by its owner, instead of to standard output
    #[arg(short, long, visible_alias = "out", value_name = "FILE", value_parser = value_parsers::path())]
    output: Option<PathBuf>,
    #[command(flatten)]
    keys: KeyHolderArguments,
}

#[derive(Debug, Args)]
pub(crate) struct CopyArguments {
    /// The name of the key. Defaults to all keys
    #[arg(value_parser = value_parsers::name::<String>)]
    name: Option<String>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RenameArguments {
    /// The current name of the key
    #[arg(value_parser = value_parsers::name::<String>)]
    name: String,
    /// The new name
    #[arg(value_parser = value_parsers::name::<String>)]
    new_name: String,
    #[command(flatten)]
    keys: KeyHolderArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RmArguments {
    /// The name of the key, or the IPNS name of a lost key
    #[arg(value_parser = value_parsers::name::<String>)]
    name: String,
    #[command(flatten)]
    keys: KeyHolderArguments,
}

/// The cluster, and the member whose key a name stands for.
#[derive(Debug, Args)]
pub(crate) struct KeyHolderArguments {
    /// Use this member's key, if members have different keys with the same name, such as `self`
    #[arg(long, value_name = "MEMBER")]
    of: Option<MemberIdOrName>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

impl KeyHolderArguments {
    /// Connects to the cluster, and runs `work` with the IPNS keys of all members. If the user chose a member, a name
    /// that members use for different keys resolves to the key of that member.
    pub(crate) async fn with<T>(
        &self,
        work: impl AsyncFnOnce(KeySet) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        let of = self.connection.id_if_given(self.of.as_ref()).await?;
        with_keys(&self.connection, async |keys| work(of.into_iter().fold(keys, KeySet::of_member)).await).await
    }
}

pub(crate) async fn run(command: KeyCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let failure = |error| swarm_failure(&error);
    match command {
        KeyCommand::Gen(GenArguments { name, connection }) => {
            let made = with_keys(&connection, async |keys| keys.generate(&name).await.map_err(failure)).await?;
            report(&name, "stored", &made, output)
        }
        KeyCommand::Import(arguments) => Box::pin(import(*arguments, output)).await,
        KeyCommand::Export(arguments) => export(arguments, output).await,
        KeyCommand::List(connection) => with_keys(&connection, async |keys| list(&keys, output)).await,
        KeyCommand::Copy(CopyArguments { name, connection }) => {
            with_keys(&connection, async |keys| copy(&keys, name.as_deref(), output).await).await
        }
        KeyCommand::Rename(RenameArguments { name, new_name, keys }) => {
            let renamed = keys.with(async |keys| keys.rename(&name, &new_name).await.map_err(failure)).await?;
            report(&new_name, "renamed", &renamed, output)
        }
        KeyCommand::Rm(RmArguments { name, keys }) => {
            let removed = keys.with(async |keys| keys.remove(&name).await.map_err(failure)).await?;
            report(&name, "removed", &removed, output)
        }
    }
}

async fn with_keys<T>(
    connection: &ConnectionArguments,
    work: impl AsyncFnOnce(KeySet) -> Result<T, CommandError>,
) -> Result<T, CommandError> {
    let client = connection.connect().await?;
    let done = work(client.key_set().await.map_err(|error| swarm_failure(&error))?).await;
    client.close().await;
    done
}

async fn import(arguments: ImportArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let ImportArguments { name, file, saved, connection } = arguments;
    if let (Some(name), Some(file)) = (&name, file) {
        let key = key_file::read(&file)?;
        let importing = async |keys: KeySet| keys.import(name, key).await.map_err(|error| swarm_failure(&error));
        return report(name, "stored", &with_keys(&connection, importing).await?, output);
    }
    let found = saved.read(name.as_deref(), output).await?;
    if let Some(member) = connection.id_if_given(saved.peer_id.as_ref()).await? {
        let [key] = &found[..] else {
            let ids = Vec::from_iter(found.iter().map(|key| key.id.as_str())).join(", ");
            return Err(CommandError::usage("several keys have this name").hint(format!("choose among {ids}")));
        };
        let storing = async |keys: KeySet| {
            let stored = kubo_keys::store_peer_key(keys, member, key.id.clone(), key.private.clone()).await;
            stored.map_err(|message| CommandError::new(CliExitCode::Failed, message))
        };
        with_keys(&connection, storing).await?;
        output.line(
            format_args!("{}  {SELF_KEY}  stored at node {member}", key.id),
            || json!({ "name": SELF_KEY, "id": key.id, "nodes": [member.0], "left": [] }),
        )?;
        output.remark(format_args!(
            "Node {member} takes this peer id when it starts. Its former holder must not be running."
        ));
        return Ok(CliExitCode::Done);
    }
    let storing = async |keys: KeySet| {
        let mut exit = CliExitCode::Done;
        let mut skipped = Vec::new();
        for key in &found {
            if name.is_none() && !key.is_needed(keys.list()) {
                skipped.push(key.name.as_str());
                continue;
            }
            let name = key.name_in(keys.list());
            exit = exit.max(match keys.import(name, key.private.clone()).await {
                Ok(stored) => report(name, "stored", &stored, output)?,
                Err(error) => output.skip(swarm_failure(&error))?,
            });
        }
        if !skipped.is_empty() {
            output.remark(format_args!("Peer keys that weren't imported: {}. See --peer-id.", skipped.join(", ")));
        }
        Ok(exit)
    };
    with_keys(&connection, storing).await
}

async fn export(arguments: ExportArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let ExportArguments { name, output: path, keys } = arguments;
    if path.is_none() {
        key_file::check_stdout(output.format())?;
    }
    let exporting = async |keys: KeySet| Ok((keys.get(&name)?.id.clone(), keys.export(&name).await?));
    let (id, key) = keys.with(async |keys| exporting(keys).await.map_err(|error| swarm_failure(&error))).await?;
    match path {
        None => key_file::print(&key, output)?,
        Some(path) => {
            key_file::write(&key, &path)?;
            let file = path.display().to_string();
            output.line(
                format_args!("{id}  {}  written to {}", escaped(&name), escaped(&file)),
                || json!({ "name": name, "id": id, "file": file }),
            )?;
        }
    }
    Ok(CliExitCode::Done)
}

fn list(keys: &KeySet, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let list = keys.list();
    for ClusterKey { name, id, reference, holders, lacking, .. } in &list.keys {
        let mut parts = vec![id.clone(), escaped(name.as_deref().unwrap_or("(no key)")).to_string()];
        parts.extend(reference.iter().map(|reference| format!("publishes {}", escaped(reference))));
        parts.extend((!holders.is_empty()).then(|| format!("at {}", nodes(holders))));
        parts.extend((!lacking.is_empty()).then(|| format!("missing at {}", nodes(lacking))));
        output.line(escaped(parts.join("  ")), || {
            json!({ "name": name, "id": id, "reference": reference, "nodes": ids(holders), "missing": ids(lacking) })
        })?;
    }
    output.flush()?;
    for error in list.unasked.values() {
        output.warn(escaped(format_args!("a member's keys aren't listed: {}", causes(error))));
    }
    for conflict in list.names().into_iter().filter_map(|name| keys.get(name).err()) {
        output.warn(escaped(format_args!("{conflict}: {CONFLICT_HINT}")));
    }
    if list.keys.iter().any(|key| key.name.is_none()) {
        output.warn("no responding member has the keys shown as (no key): see `blockraft status`");
    }
    if list.names().into_iter().any(|name| keys.get(name).is_ok_and(|key| !key.lacking.is_empty())) {
        output.remark("Members fetch missing keys by themselves. If a key stays missing, look for `swarm_trouble` in that member's log");
    }
    Ok(CliExitCode::Done)
}

async fn copy(keys: &KeySet, only: Option<&str>, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let list = keys.list();
    let mut exit = CliExitCode::Done;
    for name in only.map_or_else(|| list.names(), |name| vec![name]) {
        match keys.copy(name).await {
            Ok(mut copied) => {
                print(name, "copied", &copied, output)?;
                copied.left.retain(|node, _| !list.unasked.contains_key(node));
                exit = exit.max(warn_of_members(copied.left.values(), output));
            }
            Err(error) => {
                exit = exit.max(exit_of(&error));
                output.report(&swarm_failure(&error));
            }
        }
    }
    Ok(exit.max(warn_of_members(list.unasked.values(), output)))
}

/// Prints the outcome of a key change, and warns about the members that haven't applied it.
fn report(
    name: &str,
    outcome: &str,
    change: &KeyChangeOutcome,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    print(name, outcome, change, output)?;
    let exit = warn_of_members(change.left.values(), output);
    // A durable key change counts as a success even if some members missed it, since they will catch up. The exception
    // is a member that rejected it, for example because another key has that name there.
    let is_refusal = |error: &SwarmError| matches!(error, SwarmError::Failed { fault: SwarmFailureKind::Invalid, .. });
    Ok(if change.is_durable && !change.left.values().any(is_refusal) { CliExitCode::Done } else { exit })
}

fn print(name: &str, outcome: &str, change: &KeyChangeOutcome, output: &mut Output) -> Result<(), CommandError> {
    let KeyChangeOutcome { id, changed, left, .. } = change;
    let location = if changed.is_empty() { "unchanged".to_owned() } else { format!("{outcome} at {}", nodes(changed)) };
    let left: Vec<NodeId> = left.keys().copied().collect();
    output.line(
        format_args!("{id}  {}  {location}", escaped(name)),
        || json!({ "name": name, "id": id, "nodes": ids(changed), "left": ids(&left) }),
    )?;
    output.flush()
}

/// Warns about each member that a key change hasn't reached, and returns the exit code. A member whose swarm is
/// disabled needs no keys, and doesn't count as a failure.
fn warn_of_members<'a>(errors: impl Iterator<Item = &'a SwarmError>, output: &Output) -> CliExitCode {
    let mut exit = CliExitCode::Done;
    for error in errors {
        if matches!(error, SwarmError::Failed { fault: SwarmFailureKind::Off, .. }) {
            output.warn(escaped(format_args!(
                "{}; the member gets no key changes until its swarm is enabled",
                causes(error)
            )));
            continue;
        }
        output.warn(escaped(format_args!("{}; the member catches up by itself", causes(error))));
        exit = exit.max(exit_of(error)).max(CliExitCode::Failed);
    }
    exit
}

fn ids(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}

const IMPORT_HELP: &str = "\
Examples:
  blockraft key import site site.key
  blockraft key import --backup /mnt/backups --encryption-key backup.key
  blockraft key import former-node-1 --peer-id 2 --backup /mnt/backups --encryption-key backup.key

--backup reads the newest backup, and earlier ones for keys that it is missing.
It restores no blocks. Keys that you removed after the backup return too. If the
cluster has another key of the same name, rename that one and repeat the command.

The peer key of node N is called former-node-N. Unless you name it, it is only
imported if a published name needs it.";

const AFTER_HELP: &str = "\
Examples:
  blockraft key gen site
  blockraft key export site --output site.key   only encrypted backups have keys
  blockraft key import site site.key            also reads `ipfs key export` files
  blockraft key list

All commands except `list` require the `admin` credentials. No command
overwrites a key. If a member is skipped, a warning names it, and it gets the
change when it returns. The exit code is 0 once the change is committed, and a
new key is on a majority of the voters that may have an IPFS swarm. `copy` needs
all members with a swarm.

A node stores up to 1,000 keys: Ed25519, secp256k1, ECDSA P-256, or RSA of 2,048,
3,072 or 4,096 bits. A name has at most 64 bytes, with no slash, control
character or leading dot. Unpublish a key's IPNS name before you remove the key.
To give up a lost key, pass its IPNS name to `rm` while all members respond.

JSON: {\"name\", \"id\": the IPNS name, \"nodes\": the changed members, \"left\": the
  skipped members}
JSON of list: {\"name\": null for a key that no responding member has, \"id\",
  \"reference\", \"nodes\", \"missing\"}
JSON of export --output: {\"name\", \"id\", \"file\"}";
