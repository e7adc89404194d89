//! The IPNS keys and the peer id of a Kubo repository, for `blockraft import`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use blockraft_client::{Client, KeySet, NodeId, PrivateKey, SELF_KEY, SwarmError, SwarmFailureKind};
use blockraft_input::escape::escaped;
use blockraft_input::shell::ShellCommand;
use blockraft_input::text;
use blockraft_swarm::{check_key_name, ipns_name_of};
use clap::Args;
use multibase::Base;
use serde_json::{Value, json};

use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::member_name::MemberIdOrName;
use crate::migration::block_copier::{MigrationRunMode, admin_refusal};
use crate::output::Output;
use crate::swarm_failure::{nodes, swarm_failure};
use crate::{key_file, value_parsers};

#[derive(Clone, Debug, Args)]
pub(crate) struct KuboKeys {
    /// Copy the IPNS keys of a Kubo repository, such as ~/.ipfs, to all members
    #[arg(long, value_name = "REPOSITORY", value_parser = value_parsers::path(), conflicts_with_all = ["files", "no_pin", "reference", "keep"])]
    keys: Option<PathBuf>,
    /// Give that repository's key `self` to this member. It takes over Kubo's default IPNS name and, after a restart,
    /// Kubo's peer id
    #[arg(long, value_name = "MEMBER", requires = "keys", conflicts_with_all = ["files", "no_pin", "reference", "keep"])]
    peer_id: Option<MemberIdOrName>,
}

/// The destination of a key migration: the cluster's keys, and whether this run may add to them.
struct KeyDestination {
    set: KeySet,
    effect: MigrationRunMode,
    /// An error, with the reason, if this client can't store keys.
    permission: Result<(), &'static str>,
    /// Maps the IPNS name of each key that this run has stored (or, in a dry run, would store) to the key's name.
    added: BTreeMap<String, String>,
}

/// A private key read from the Kubo repository.
struct KuboKey {
    /// The IPNS name that is derived from the key.
    id: String,
    private: PrivateKey,
    file: PathBuf,
}

impl KuboKeys {
    pub(crate) fn repository(&self) -> Option<&Path> {
        self.keys.as_deref()
    }

    /// Migrates the Kubo repository's keys if `--keys` was given, and prints one result line per key.
    pub(crate) async fn bring(
        &self,
        effect: MigrationRunMode,
        client: &Client,
        connection: &ConnectionArguments,
        output: &mut Output,
    ) -> Result<CliExitCode, CommandError> {
        let Some(repository) = &self.keys else { return Ok(CliExitCode::Done) };
        let files = keystore(repository).map_err(|error| {
            CommandError::failed(format_args!("reading the keystore of {}", escaped(repository.display())), &error)
                .hint("--keys takes the directory of a Kubo repository, such as ~/.ipfs")
        })?;
        let member = connection.id_if_given(self.peer_id.as_ref()).await?;
        let set = client.key_set().await.map_err(|error| swarm_failure(&error))?;
        let mut exit = CliExitCode::Done;
        let permission = admin_refusal(client).await.map_or(Ok(()), |_| Err("only the client admin can store keys"));
        let mut target = KeyDestination { set, effect, permission, added: BTreeMap::new() };
        for (name, file) in files {
            let key = key_file::read(&file).map_err(|failure| failure.message).and_then(|key| KuboKey::new(key, file));
            let outcome = async { store(&mut target, &name, key.as_ref()?).await }.await;
            exit = exit.max(print(&name, key.ok(), &outcome, effect, output)?);
        }
        let key = identity(repository.join("config"));
        let outcome = async { store_own(&target, member, key.as_ref()?).await }.await;
        let own_exit = print(SELF_KEY, key.ok(), &outcome, effect, output)?;
        output.flush()?;
        if effect == MigrationRunMode::Move {
            if let (Some(member), Ok(_)) = (member, outcome) {
                output.remark(format_args!("node {member} takes Kubo's peer id when it starts: stop Kubo before that"));
            }
            output.remark(
                "publish each name at the cluster before Kubo's last record expires: see \
                    `blockraft name --help`",
            );
        }
        Ok(if member.is_some() { exit.max(own_exit) } else { exit })
    }
}

impl KuboKey {
    fn new(private: PrivateKey, file: PathBuf) -> Result<Self, String> {
        let id = ipns_name_of(private.expose()).map_err(|error| format!("{}: {error}", file.display()))?;
        Ok(Self { id, private, file })
    }
}

/// Lists the name and file of each key in Kubo's keystore, sorted. A file name is `key_` followed by the key's name in
/// base 32; old repositories use the plain key name.
fn keystore(repository: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(repository.join("keystore"))? {
        let entry = entry?;
        let file = entry.file_name().to_string_lossy().into_owned();
        let name =
            file.strip_prefix("key_").and_then(|name| String::from_utf8(Base::Base32Lower.decode(name).ok()?).ok());
        if !file.starts_with('.') {
            files.push((name.unwrap_or(file), entry.path()));
        }
    }
    files.sort();
    Ok(files)
}

/// Reads the private key behind Kubo's peer id from its config file. Error messages never quote the file's contents.
fn identity(config: PathBuf) -> Result<KuboKey, String> {
    let read = File::open(&config).and_then(|file| text::read(file, CONFIG_BYTES_MAX));
    let read = read.map_err(|error| format!("reading {}: {error}", config.display()))?;
    let path = config.display();
    let settings: Value = serde_json::from_str(&read).map_err(|error| format!("{path} is not valid JSON: {error}"))?;
    let text = settings.pointer("/Identity/PrivKey").ok_or_else(|| format!("{path} has no Identity.PrivKey"))?;
    let private = text.as_str().and_then(|text| PrivateKey::new(Base::Base64Pad.decode(text).ok()?));
    KuboKey::new(private.ok_or_else(|| format!("Identity.PrivKey in {path} is not a key in base64"))?, config)
}

/// The result of migrating one key: a status word to print, or the reason why the key wasn't migrated.
type KeyOutcome = Result<&'static str, String>;

async fn store(target: &mut KeyDestination, name: &str, key: &KuboKey) -> KeyOutcome {
    let set = &target.set;
    let list = set.list();
    let advice = format!("run `{}`", ShellCommand::new("blockraft key import OTHER_NAME").operand(key.file.display()));
    let known =
        list.keys.iter().find(|known| known.id == key.id && known.name.as_ref().is_some_and(|name| name != SELF_KEY));
    if known.is_none() && list.keys.iter().any(|other| other.name.as_deref() == Some(name)) {
        return Err(format!("the cluster already has a different key with this name: {advice}"));
    }
    if known.is_some_and(|known| known.lacking.is_empty()) {
        return all_reached(list.unasked.values()).map(|()| PRESENT);
    }
    target.permission?;
    let name = known.and_then(|known| known.name.as_deref()).unwrap_or(name);
    check_key_name(name).map_err(|error| format!("{error}; {advice}"))?;
    let first = target.added.entry(key.id.clone()).or_insert_with(|| name.to_owned());
    if first != name {
        return Err(format!("it is the same key as {first}; use that name"));
    }
    if target.effect == MigrationRunMode::DryRun {
        return all_reached(list.unasked.values()).map(|()| WOULD_BE_STORED);
    }
    match set.import(name, key.private.clone()).await {
        Ok(change) => all_reached(change.left.values()).map(|()| STORED),
        Err(error @ SwarmError::Failed { fault: SwarmFailureKind::Invalid, .. }) => Err(format!("{error}; {advice}")),
        Err(error) => Err(reason(&error)),
    }
}

/// Makes a key that doesn't come from a Kubo repository the peer key of `member`, with the same checks as for Kubo's
/// peer key.
pub(crate) async fn store_peer_key(set: KeySet, member: NodeId, id: String, private: PrivateKey) -> Result<(), String> {
    let target = KeyDestination { set, effect: MigrationRunMode::Move, permission: Ok(()), added: BTreeMap::new() };
    store_own(&target, Some(member), &KuboKey { id, private, file: PathBuf::new() }).await.map(drop)
}

/// Makes `key` the peer key of `member`, after checking that no other member has the same peer id.
async fn store_own(target: &KeyDestination, member: Option<NodeId>, key: &KuboKey) -> KeyOutcome {
    let set = &target.set;
    let list = target.set.list();
    if let Some(known) = list.keys.iter().find(|known| known.id == key.id && known.name.as_deref() == Some(SELF_KEY)) {
        if member.is_none_or(|member| known.holders == [member]) {
            return Ok(PRESENT);
        }
        let advice = "to free it, move swarm/keys/self out of that data directory, and restart that node";
        return Err(format!("{} has this peer id already; {advice}", nodes(&known.holders)));
    }
    let member = member.ok_or("the peer id and the default IPNS name are migrated only with --peer-id MEMBER")?;
    all_reached(list.unasked.values())?;
    if !list.asked.contains(&member) {
        return Err(format!("node {member} is not a member with a swarm: choose among {}", nodes(&list.asked)));
    }
    target.permission?;
    match target.effect {
        MigrationRunMode::DryRun => Ok(WOULD_BE_STORED),
        MigrationRunMode::Move => {
            set.set_peer_key(member, key.private.clone()).await.map(|_| STORED).map_err(|error| reason(&error))
        }
    }
}

/// Fails if a request to any member failed. Members whose swarm is disabled are ignored, since they need no keys.
fn all_reached<'a>(mut errors: impl Iterator<Item = &'a SwarmError>) -> Result<(), String> {
    let error = errors.find(|error| !matches!(error, SwarmError::Failed { fault: SwarmFailureKind::Off, .. }));
    error.map_or(Ok(()), |error| Err(format!("{}; afterwards, repeat the command", causes(error))))
}

fn reason(error: &SwarmError) -> String {
    let CommandError { message, hint, .. } = swarm_failure(error);
    hint.map_or_else(|| message.clone(), |hint| format!("{message}; {hint}"))
}

fn print(
    name: &str,
    key: Option<KuboKey>,
    outcome: &KeyOutcome,
    effect: MigrationRunMode,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let id = key.map(|key| key.id);
    let error = outcome.as_ref().err();
    let outcome = outcome.as_ref().unwrap_or(&"stays behind");
    let cause = error.map(|error| format!(": {error}"));
    output.line(
        escaped(format!("{}  {name}  {outcome}{}", id.as_deref().unwrap_or("-"), cause.unwrap_or_default())),
        || effect.marked(json!({ "key": name, "id": id, "outcome": outcome, "error": error })),
    )?;
    Ok(if error.is_some() { CliExitCode::Failed } else { CliExitCode::Done })
}

/// The warning that keys aren't migrated, shown when `--keys` isn't given.
pub(crate) const LEFT_BEHIND: &str =
    "IPNS keys and the peer id are migrated only with `blockraft import --keys REPOSITORY --peer-id MEMBER`";

const STORED: &str = "stored";
const WOULD_BE_STORED: &str = "would be stored";
const PRESENT: &str = "present";

const CONFIG_BYTES_MAX: u64 = 16 << 20;
