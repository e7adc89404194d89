//! `blockraft lost-key`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_catalog::ReferenceTarget;
use blockraft_client::{Client, Consistency, DagError, ReferenceChange};
use blockraft_input::text;
use blockraft_server::certificates::CaDirectory;
use blockraft_server::internal::client_records::{keys_to_revoke, members_without_records};
use blockraft_server::revoked_keys::{
    REVOKED_KEYS_MAX, REVOKED_KEYS_PREFIX, RevokedKeyRecord, holder, key_of, reference_name,
};
use blockraft_transport_quic::{ClientName, KeyFingerprint, held_certificates};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::commands::pin::failure;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::output::Output;
use crate::value_parsers;

/// Refuse keys that somebody else may have, such as those of a stolen laptop.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum LostKeyCommand {
    /// Revoke a key on all nodes and close its connections
    Add(AddArguments),
    /// List the revoked keys
    Ls(LsArguments),
    /// Undo the revocation of a key
    Rm(RmArguments),
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// The client whose keys to revoke, or the fingerprint of one key
    #[arg(value_name = "NAME|FINGERPRINT", required_unless_present = "certificate", value_parser = named)]
    whose: Option<KeySelector>,
    /// Revoke the key of this certificate file, such as a node's node.pem
    #[arg(long, value_name = "FILE", conflicts_with = "whose", value_parser = value_parsers::path())]
    certificate: Option<PathBuf>,
    /// The CA directory that `init` created, or a member's volume. Its client keys are revoked with those that the
    /// cluster has recorded
    #[arg(long, value_name = "DIR", default_value = "blockraft-data", value_parser = value_parsers::path())]
    ca: PathBuf,
    /// Revoke the key even if a member or this client is using it
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct LsArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RmArguments {
    /// The client whose keys to accept again, or the fingerprint of one key
    #[arg(value_name = "NAME|FINGERPRINT", value_parser = named)]
    whose: KeySelector,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Clone, Debug)]
enum KeySelector {
    Key(KeyFingerprint),
    Client(ClientName),
}

/// An entry in the list of revoked keys, which is stored as a reference. `target` is that reference's current value,
/// which a compare-and-swap must expect.
struct RevokedKeyEntry {
    key: KeyFingerprint,
    target: ReferenceTarget,
    record: RevokedKeyRecord,
}

pub(crate) async fn run(command: LostKeyCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    match command {
        LostKeyCommand::Add(arguments) => add(arguments, output).await,
        LostKeyCommand::Ls(arguments) => list(arguments, output).await,
        LostKeyCommand::Rm(arguments) => remove(arguments, output).await,
    }
}

async fn add(arguments: AddArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let AddArguments { whose: selector, certificate, ca, force, connection } = arguments;
    let own = connection.credentials()?.key_fingerprint();
    let own = own.map_err(|error| CommandError::failed("reading this client's certificate", &error))?;
    let mut connected = None;
    let keys = match (selector, certificate) {
        (Some(KeySelector::Key(key)), _) => vec![(key, String::new())],
        (Some(KeySelector::Client(name)), _) => {
            let client = connected.insert(connection.connect().await?);
            let recorded = keys_to_revoke(client, &name).await.map_err(|error| failure(&error))?;
            for node in members_without_records(client).await.map_err(|error| failure(&error))? {
                output.warn(format_args!(
                    "node {node} hasn't replicated its client records; if it has issued a key to {name}, also run this \
                     command with its volume as --ca"
                ));
            }
            keys_of_client(&ca, &name, recorded, own, force, output)?
        }
        (None, Some(file)) => keys_in(&file)?,
        (None, None) => return Err(CommandError::usage("name a client, a fingerprint or a file")),
    };
    if !force && keys.iter().any(|(key, _)| *key == own) {
        let message = "this client uses that key, so revoking it would lock the client out".to_owned();
        let hint = "get a new key with `blockraft client renew` and try again; --force revokes the key anyway";
        return Err(CommandError::new(CliExitCode::Failed, message).hint(hint));
    }
    let client = match connected {
        Some(client) => client,
        None => connection.connect().await?,
    };
    if !force {
        check_members(&client, &keys).await?;
    }
    let listed = listed(&client, output).await?;
    if listed.len() + keys.len() > REVOKED_KEYS_MAX {
        let message = format!("the revocation list has {} keys; the limit is {REVOKED_KEYS_MAX}", listed.len());
        let hint = "use `blockraft lost-key rm` to remove keys whose certificates have expired".to_owned();
        return Err(CommandError::new(CliExitCode::Failed, message).hint(hint));
    }
    let since = client.cluster_time().await.now() / 1_000;
    for (key, holder) in keys {
        let target = ReferenceTarget::of_record(&RevokedKeyRecord { holder: holder.clone(), since });
        let target = target.map_err(|error| CommandError::failed("creating the revocation record of a key", &error))?;
        let change = ReferenceChange { name: reference_name(&key), expected: None, target: Some(target.0) };
        let outcome = match client.change_reference(change).await {
            Ok(()) => "refused",
            Err(DagError::ReferenceDiffers) => "already refused",
            Err(error) => return Err(failure(&error)),
        };
        show(&key, &holder, outcome, output)?;
    }
    output.remark("every node that is connected to the cluster refuses it within 5 seconds");
    client.close().await;
    Ok(CliExitCode::Done)
}

/// Returns the keys to revoke for client `name`: those in the CA directory `ca`, and those that the cluster has
/// recorded. The key that this command connects with (`own`) is normally left out if the client has another one.
fn keys_of_client(
    ca: &Path,
    name: &ClientName,
    recorded: Vec<KeyFingerprint>,
    own: KeyFingerprint,
    force: bool,
    output: &Output,
) -> Result<Vec<(KeyFingerprint, String)>, CommandError> {
    let mut keys = match CaDirectory::open(ca).and_then(|dir| dir.keys_of(name)) {
        Ok(keys) => keys,
        // Fail if the CA directory exists but is unreadable, since it may have keys that the cluster hasn't recorded. A
        // missing directory is tolerated only if the cluster has recorded keys.
        Err(error) if recorded.is_empty() || !matches!(ca.try_exists(), Ok(false)) => {
            return Err(CommandError::certificate(&error));
        }
        Err(error) => {
            output.warn(format_args!("only the keys that the cluster has recorded are revoked: {}", causes(&error)));
            Vec::new()
        }
    };
    // With --force, revoke the key that this command connects with if it is the client's only key in the CA directory.
    // Decide that before adding the keys that the cluster has recorded, which must not affect the decision.
    let revokes_own = force && keys == [own];
    let others: Vec<_> = recorded.into_iter().filter(|key| !keys.contains(key)).collect();
    keys.extend(others);
    if keys.is_empty() {
        let message = format!("{} knows no key of a client called {name}, and neither does the cluster", ca.display());
        let hint = "see `blockraft client list`, or name the key's fingerprint or --certificate".to_owned();
        return Err(CommandError::new(CliExitCode::Failed, message).hint(hint));
    }
    if keys.len() > 1 && keys.contains(&own) {
        keys.retain(|key| *key != own);
        if revokes_own {
            // Revoke the key that this command connects with last, since revoking it closes the connection.
            keys.push(own);
        } else {
            output
                .remark("the key that this command uses stays valid; to revoke it, first run `blockraft client renew`");
        }
    }
    Ok(keys.into_iter().map(|key| (key, format!("client {name}"))).collect())
}

fn keys_in(file: &Path) -> Result<Vec<(KeyFingerprint, String)>, CommandError> {
    let text = File::open(file).and_then(|file| text::read(file, text::BYTES_MAX));
    let text = text.map_err(|error| CommandError::failed(format_args!("reading {}", file.display()), &error))?;
    // Use the first certificate in the file: the node's or client's own certificate comes before the CA certificates.
    let Some(held) = held_certificates(&text).into_iter().next() else {
        let message = format!("{} has no certificate of a node or client", file.display());
        return Err(CommandError::new(CliExitCode::Failed, message));
    };
    Ok(vec![(held.key, holder(&held.subject))])
}

/// Refuses to revoke a key that a member still uses.
async fn check_members(client: &Client, keys: &[(KeyFingerprint, String)]) -> Result<(), CommandError> {
    for (member, _status) in client.status_all().await {
        let node = member.node;
        let used = client.key_of(node);
        // If the member didn't respond, its current key is unknown, so assume that it uses any key that was issued to
        // it.
        let is_used = |(key, holder): &(KeyFingerprint, String)| match used {
            Some(used) => *key == used,
            None => *holder == format!("node {node}"),
        };
        if keys.iter().any(is_used) {
            let uses = if used.is_some() { "uses" } else { "doesn't respond, and may use" };
            let message = format!("node {node} {uses} that key, and would be cut off from the cluster");
            let hint = format!(
                "give node {node} a new key with `blockraft members renew` and try again after 5 seconds, or \
                 remove a stolen node with `blockraft members remove {node}`; --force revokes the key anyway"
            );
            return Err(CommandError::new(CliExitCode::Failed, message).hint(hint));
        }
    }
    Ok(())
}

async fn list(arguments: LsArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    for RevokedKeyEntry { key, record: RevokedKeyRecord { holder, since }, .. } in listed(&client, output).await? {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let age = match now.saturating_sub(since) / 86_400 {
            0 => "refused since today".to_owned(),
            1 => "refused for a day".to_owned(),
            days => format!("refused for {days} days"),
        };
        output.line(
            format_args!("{key}  {}  {age}", in_words(&holder)),
            || json!({ "key": key.to_string(), "holder": shown(&holder), "since": since }),
        )?;
    }
    client.close().await;
    Ok(CliExitCode::Done)
}

async fn remove(arguments: RmArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let RmArguments { whose: selector, connection } = arguments;
    let client = connection.connect().await?;
    let is_meant = |listed: &RevokedKeyEntry| match &selector {
        KeySelector::Key(key) => listed.key == *key,
        KeySelector::Client(name) => listed.record.holder == format!("client {name}"),
    };
    let mut exit = CliExitCode::Absent;
    for RevokedKeyEntry { key, target, record } in listed(&client, output).await?.into_iter().filter(is_meant) {
        let change = ReferenceChange { name: reference_name(&key), expected: Some(target.0), target: None };
        client.change_reference(change).await.map_err(|error| failure(&error))?;
        show(&key, &record.holder, "accepted again", output)?;
        exit = CliExitCode::Done;
    }
    if exit == CliExitCode::Absent {
        output.complain("no such key is on the revocation list");
    }
    client.close().await;
    Ok(exit)
}

async fn listed(client: &Client, output: &Output) -> Result<Vec<RevokedKeyEntry>, CommandError> {
    let mut keys = Vec::new();
    let mut after = None;
    loop {
        let page = client.references(REVOKED_KEYS_PREFIX, after.as_deref(), u32::MAX, Consistency::Linearizable).await;
        let page = page.map_err(|error| failure(&error))?;
        for reference in page.references {
            let target = ReferenceTarget(reference.current.target);
            match key_of(&reference.name) {
                Some(key) => {
                    // List the key even if its revocation record can't be decoded, because nodes refuse the key
                    // regardless.
                    let record = target.record().unwrap_or(RevokedKeyRecord { holder: String::new(), since: 0 });
                    keys.push(RevokedKeyEntry { key, target, record });
                }
                None => output.complain(format_args!(
                    "{}: the revocation record's name contains no key fingerprint",
                    reference.name
                )),
            }
        }
        after = page.next;
        if after.is_none() {
            return Ok(keys);
        }
    }
}

fn show(key: &KeyFingerprint, holder: &str, outcome: &str, output: &mut Output) -> Result<(), CommandError> {
    output.line(
        format_args!("{key}  {}  {outcome}", in_words(holder)),
        || json!({ "key": key.to_string(), "holder": shown(holder), "outcome": outcome }),
    )
}

fn in_words(holder: &str) -> &str {
    shown(holder).unwrap_or("-")
}

fn shown(holder: &str) -> Option<&str> {
    (!holder.is_empty()).then_some(holder)
}

fn named(text: &str) -> Result<KeySelector, String> {
    if let Ok(key) = value_parsers::name(text) {
        return Ok(KeySelector::Key(key));
    }
    value_parsers::name(text)
        .map(KeySelector::Client)
        .map_err(|_| "expected a client's name or 64 hexadecimal digits".to_owned())
}

const AFTER_HELP: &str = "\
Examples:
  blockraft lost-key add laptop --ca cluster             all keys ever issued to `laptop`
  blockraft lost-key add --certificate backup/node.pem   the key in a stolen copy of a node
  blockraft lost-key ls
  blockraft lost-key rm laptop

Within 5 seconds, every node rejects a revoked key and closes its connections. A
partitioned node does so once it reconnects. The name of the client or member
stays valid: issue a new key with `blockraft client renew` or
`blockraft members renew`.

Changing the revocation list requires the `admin` credentials. If those are
compromised, renew them first, then run `lost-key add admin` to revoke the
earlier keys. Other members keep their current `admin` keys. If the CA key
(ca.key) is compromised, create a new cluster.

A fingerprint is the SHA-256 hash of the public key:
  openssl x509 -in node.pem -pubkey -noout | openssl pkey -pubin -outform DER | sha256sum

JSON: {\"key\", \"holder\": null if only a fingerprint was given, \"outcome\":
  \"refused\" | \"already refused\" | \"accepted again\"}
JSON of ls: {\"key\", \"holder\", \"since\": Unix time in seconds}";
