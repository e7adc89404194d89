//! `blockraft config set`, `unset`, `get` and `ls`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io;

use blockraft_client::Client;
use blockraft_http::Denylist;
use blockraft_input::text;
use blockraft_server::cluster_settings::{self, ClusterSettingError, DENYLIST, VALUE_BYTES_MAX, is_denylist};
use blockraft_server::internal::appended_rules;
use blockraft_server::internal::typed::{path, refuse_secret};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::commands::pin;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::{Output, OutputFormat};

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Change a setting for all members, without a restart
    #[command(after_help = SET_HELP)]
    Set {
        #[command(flatten)]
        of: KeyArguments,
        /// The value, written as in the setting's environment variable; for a denylist a file, or - for standard input
        #[arg(value_name = "VALUE")]
        value: String,
        /// Add to a denylist or to http_sites instead of replacing it
        #[arg(long)]
        append: bool,
    },
    /// Remove the cluster's value, so that each member uses its own setting
    #[command(after_help = UNSET_HELP)]
    Unset(KeyArguments),
    /// Print the cluster's value of a setting
    #[command(after_help = GET_HELP)]
    Get(KeyArguments),
    /// List the cluster-wide settings
    #[command(after_help = LS_HELP)]
    Ls {
        #[command(flatten)]
        connection: ConnectionArguments,
    },
}

#[derive(Debug, Args)]
pub(crate) struct KeyArguments {
    /// The setting, as in blockraft.toml
    #[arg(value_name = "KEY", value_parser = parse_key)]
    key: String,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: &ClusterCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = match command {
        ClusterCommand::Set { of, .. } | ClusterCommand::Unset(of) | ClusterCommand::Get(of) => &of.connection,
        ClusterCommand::Ls { connection } => connection,
    };
    let client = client.connect().await?;
    let done = match command {
        ClusterCommand::Set { of, value, append: true } => append(&client, &of.key, value, output).await,
        ClusterCommand::Set { of, value, append: false } => set(&client, &of.key, value, output).await,
        ClusterCommand::Unset(of) => unset(&client, &of.key, output).await,
        ClusterCommand::Get(of) => get(&client, &of.key, output).await,
        ClusterCommand::Ls { .. } => list(&client, output).await,
    };
    client.close().await;
    done
}

async fn set(client: &Client, key: &str, value: &str, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let value = if is_denylist(key) { read_list(value)? } else { value.to_owned() };
    // Reject an empty value, so that a failed download or an unset shell variable can't clear a denylist or remove all
    // sites.
    if value.trim().is_empty() {
        let hint = format!("`blockraft config unset {key}` removes the cluster's value");
        return Err(CommandError::usage("the value is empty").hint(hint));
    }
    if key == SITES {
        let dropped = cluster_settings::replace_sites(client, &value).await.map_err(failure)?;
        if !dropped.is_empty() {
            let hosts = dropped.join(", ");
            output.warn(format_args!("no longer served: {hosts}. `blockraft site add` keeps the other sites"));
        }
    } else if is_denylist(key) {
        replace_denylist(client, key, &value, output).await?;
    } else {
        cluster_settings::set(client, key, &value).await.map_err(failure)?;
    }
    output.line(format_args!("{key}  set"), || json!({ "key": key, "outcome": "set" }))?;
    Ok(CliExitCode::Done)
}

async fn replace_denylist(client: &Client, key: &str, list: &str, output: &Output) -> Result<(), CommandError> {
    let old = current_denylist(client, key).await?;
    cluster_settings::set(client, key, list).await.map_err(failure)?;
    let lifted = old.and_then(|old| list.parse::<Denylist>().ok().map(|new| old.denials_dropped_by(&new)));
    let advice = ". Use --append to add rules, and give each public list its own key: http_denylist.NAME";
    warn_of_lifted_takedowns(lifted, if key == DENYLIST { advice } else { "" }, output);
    warn_of_ineffective_rules(client, key, list, output).await;
    Ok(())
}

async fn current_denylist(client: &Client, key: &str) -> Result<Option<Denylist>, CommandError> {
    match cluster_settings::get(client, key).await {
        Err(ClusterSettingError::Cluster(error)) => Err(pin::failure(&error)),
        // Treat a damaged denylist as absent, so that the user can still replace or remove it.
        list => Ok(list.ok().flatten().and_then(|list| list.parse().ok())),
    }
}

fn warn_of_lifted_takedowns(lifted: Option<usize>, advice: &str, output: &Output) {
    if let Some(lifted @ 1..) = lifted {
        output.warn(format_args!("takedowns lifted: {lifted}, unless other rules cover them{advice}"));
    }
}

async fn warn_of_ineffective_rules(client: &Client, key: &str, rules: &str, output: &Output) {
    // Fetch the stored denylist, which may be large, only if the new rules include an exception (`!/ipfs/`). Whether
    // other rules take effect doesn't depend on the stored list.
    let list = if rules.contains("!/ipfs/") { current_denylist(client, key).await.ok().flatten() } else { None };
    for warning in list.unwrap_or_default().warnings(rules) {
        output.warn(warning);
    }
}

async fn append(client: &Client, key: &str, value: &str, output: &mut Output) -> Result<CliExitCode, CommandError> {
    match key {
        SITES => cluster_settings::add_sites(client, value).await.map_err(failure)?,
        _ if key.starts_with(DENYLIST) => {
            let rules = read_list(value)?;
            if rules.trim().is_empty() {
                return Err(CommandError::usage("there are no rules to append"));
            }
            cluster_settings::deny_in(client, key, &rules).await.map_err(failure)?;
            warn_of_ineffective_rules(client, key, &rules, output).await;
        }
        _ => return Err(CommandError::usage("--append works only with http_denylist and http_sites")),
    }
    output.line(format_args!("{key}  appended"), || json!({ "key": key, "outcome": "appended" }))?;
    Ok(CliExitCode::Done)
}

/// Reads the denylist files given as `[NAME=]FILE` arguments, and returns their contents by cluster setting key.
pub(crate) fn read_lists(arguments: &[String]) -> Result<BTreeMap<String, String>, CommandError> {
    let mut lists = BTreeMap::new();
    for argument in arguments {
        let (key, file) = match argument.split_once('=') {
            Some((name, file)) if !name.contains('/') => (format!("{DENYLIST}.{name}"), file),
            _ => (DENYLIST.to_owned(), argument.as_str()),
        };
        if lists.insert(key.clone(), read_list(file)?).is_some() {
            return Err(CommandError::usage(format!("two files were given for the setting {key}"))
                .hint("name each list: NAME=FILE"));
        }
    }
    Ok(lists)
}

fn read_list(typed: &str) -> Result<String, CommandError> {
    // Allow twice the size limit plus a byte order mark, because the file may be in UTF-16.
    let bytes_max = 2 * VALUE_BYTES_MAX as u64 + 2;
    let failed = |source: &dyn Display, error: io::Error| match error.kind() {
        io::ErrorKind::FileTooLarge => {
            CommandError::usage(format!("a cluster-wide denylist is limited to {} MiB", VALUE_BYTES_MAX >> 20))
                .hint("keep the rest in the members' files")
        }
        _ => CommandError::failed(format_args!("reading {source}"), &error),
    };
    if typed == "-" {
        return text::read(io::stdin(), bytes_max).map_err(|error| failed(&"standard input", error));
    }
    let file = path(typed).map_err(CommandError::usage)?;
    let read = File::open(&file).and_then(|file| text::read(file, bytes_max));
    read.map_err(|error| failed(&file.display(), error))
}

async fn unset(client: &Client, key: &str, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let old = if is_denylist(key) { current_denylist(client, key).await? } else { None };
    let existed = cluster_settings::unset(client, key).await.map_err(failure)?;
    warn_of_lifted_takedowns(old.map(|old| old.denials_dropped_by(&Denylist::default())), "", output);
    let (word, exit) = if existed { ("unset", CliExitCode::Done) } else { ("not set", CliExitCode::Absent) };
    output.line(format_args!("{key}  {word}"), || json!({ "key": key, "outcome": word }))?;
    Ok(exit)
}

async fn get(client: &Client, key: &str, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let value = cluster_settings::get(client, key).await;
    if matches!(value, Err(ClusterSettingError::Foreign(_) | ClusterSettingError::Block { .. })) {
        // The stored denylist is unreadable. Print the rules that were appended to it, since the operator needs them to
        // write a replacement.
        for rule in appended_rules(client, key).await.unwrap_or_default().lines() {
            output.remark(format_args!("appended rule: {}", blockraft_input::escape::escaped(rule)));
        }
    }
    let value = value.map_err(failure)?;
    match (output.format(), &value) {
        (OutputFormat::Json, _) => output.line("", || json!({ "key": key, "value": value }))?,
        (OutputFormat::Text, None) => {
            output.remark(format_args!("the cluster has no {key}: each member uses its own setting"));
        }
        // Print a denylist exactly as stored, but always with a final newline, so that the user can append rules to the
        // output.
        (OutputFormat::Text, Some(list)) if is_denylist(key) => {
            output.bytes(format!("{}\n", list.strip_suffix('\n').unwrap_or(list)).as_bytes())?;
        }
        (OutputFormat::Text, Some(value)) => output.line(value, || Value::Null)?,
    }
    Ok(if value.is_some() { CliExitCode::Done } else { CliExitCode::Absent })
}

async fn list(client: &Client, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let mut exit = CliExitCode::Done;
    let named = cluster_settings::named_denylists(client).await.map_err(|error| pin::failure(&error))?;
    let mut values: BTreeMap<&str, _> = cluster_settings::list(client).await.map_err(|error| pin::failure(&error))?;
    for key in &named {
        if let Some(value) = cluster_settings::get(client, key).await.transpose() {
            values.insert(key.as_str(), value);
        }
    }
    for (key, value) in values {
        match value {
            Ok(value) => {
                let shown = if is_denylist(key) { &format!("lines: {}", value.lines().count()) } else { &value };
                output.line(format_args!("{key}  {shown}"), || json!({ "key": key, "value": value }))?;
            }
            Err(error) => {
                output.complain(error);
                exit = CliExitCode::Failed;
            }
        }
    }
    Ok(exit)
}

fn parse_key(text: &str) -> Result<String, String> {
    refuse_secret(text)?;
    Ok(blockraft_input::value::clean(text).to_owned())
}

pub(crate) fn failure(error: ClusterSettingError) -> CommandError {
    match error {
        ClusterSettingError::Cluster(error) => pin::failure(&error),
        ClusterSettingError::Invalid(problem) => CommandError::usage(problem),
        other => CommandError::new(CliExitCode::Failed, other.to_string()),
    }
}

const SITES: &str = "http_sites";

const SET_HELP: &str = "\
Examples:
  blockraft config set http_denylist denied.txt
  blockraft config set http_denylist more.txt --append
  blockraft config set http_denylist.badbits badbits.deny
  blockraft config set http_sites www.example.org=www,docs.example.org=docs
  blockraft config set collect continuous

Keys: http_denylist, http_sites, swarm_share, collect, collect_…, bucket_… and pin_expiry_paused.
Requires the `admin` credentials. The value replaces the cluster's previous value, and overrides
each member's own setting. A member's own denylist still applies in addition, and so does each
named list, whose key is http_denylist.NAME.

To change a single site, use `blockraft site`.

JSON: {\"key\", \"outcome\"}";

const UNSET_HELP: &str = "\
Examples:
  blockraft config unset collect

Requires the `admin` credentials. The exit code is 3 if the cluster had no value.

JSON: {\"key\", \"outcome\"}";

const GET_HELP: &str = "\
Examples:
  blockraft config get http_denylist

The exit code is 3 if the cluster has no value.

JSON: {\"key\", \"value\"}";

const LS_HELP: &str = "\
Examples:
  blockraft config ls

JSON, for each value: {\"key\", \"value\"}";
