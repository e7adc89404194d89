//! `blockraft ref`.

mod rollback;

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_catalog::{Label, ReferenceTarget, ReservedReferenceKind};
use blockraft_client::{Client, Consistency, DagError, Import, Reference, ReferenceChange, ReferenceVersion};
use blockraft_files::dag::path::ContentPath;
use blockraft_http::{is_symbolic_link, redirects_warnings};
use blockraft_input::escape::escaped;
use blockraft_input::shell::ShellCommand;
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::block_counter::BlockCounter;
use crate::commands::pin::{NAME_BYTES_MAX, failure, open_import, resolved};
use crate::connection::{ConnectionArguments, ConsistencyArgument, parse_cid, parse_path};
use crate::exit::{CliExitCode, CommandError, causes, of_dag};
use crate::output::{Output, OutputFormat};
use crate::removals::PinRemovals;
use crate::span::utc;
use crate::value_parsers;
use crate::versions::{self, StagingPin};

/// A reference is a stable name for a changing CID, like a branch in Git.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum RefCommand {
    /// List references
    Ls(RefLsArguments),
    /// Print the CID of a reference
    Get(RefGetArguments),
    /// Set or move a reference, and pin its CID
    Set(Box<RefSetArguments>),
    /// Delete references and unpin the versions that they keep; other pins and all blocks remain
    Rm(RefRmArguments),
    /// Print the current and previous CIDs of a reference, newest first
    Log {
        /// Also print when each CID was set, in UTC
        #[arg(short, long)]
        long: bool,
        #[command(flatten)]
        reference: RefGetArguments,
    },
    /// Show or set how many versions a reference keeps pinned
    Keep(RefKeepArguments),
}

#[derive(Debug, Args)]
pub(crate) struct RefKeepArguments {
    /// The name
    #[arg(value_name = "NAME", value_parser = parse_stored_name)]
    name: String,
    /// The number of versions, including the current one; 0 restores the default, which keeps only that one
    #[arg(value_name = "N", value_parser = versions::number(0))]
    versions: Option<u8>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RefLsArguments {
    /// List only the names with this prefix
    #[arg(value_name = "PREFIX", default_value = "")]
    prefix: String,
    #[command(flatten)]
    consistency: ConsistencyArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RefGetArguments {
    /// The name
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    consistency: ConsistencyArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RefSetArguments {
    /// The name: 1 to 255 bytes, such as site or releases/latest
    #[arg(value_name = "NAME", value_parser = parse_name)]
    name: String,
    /// The new CID, or a path such as CID/name
    #[arg(value_name = "CID", value_parser = parse_path)]
    cid: ContentPath,
    /// Fail unless the reference has this CID now
    #[arg(long, value_name = "CID", value_parser = parse_cid)]
    expect: Option<Cid>,
    /// Fail if the reference exists
    #[arg(long, conflicts_with = "expect")]
    new: bool,
    /// Accept a CID with missing blocks, and add no unnamed pin. The reference still keeps the blocks that are present
    #[arg(long)]
    no_pin: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RefRmArguments {
    /// The names
    #[arg(value_name = "NAME", required = true, value_parser = parse_stored_name)]
    names: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: RefCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    match command {
        RefCommand::Ls(arguments) => list(arguments, output).await,
        RefCommand::Get(arguments) => get(arguments, ReferenceView::Current, output).await,
        RefCommand::Log { long, reference } => get(reference, ReferenceView::History { long }, output).await,
        RefCommand::Set(arguments) => set(*arguments, output).await,
        RefCommand::Keep(arguments) => keep(arguments, output).await,
        RefCommand::Rm(arguments) => remove(arguments, output).await,
    }
}

async fn list(arguments: RefLsArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let RefLsArguments { prefix, consistency, connection } = arguments;
    value_parsers::warn_of_label(&prefix, output);
    let client = connection.connect().await?;
    let mut after: Option<String> = None;
    loop {
        let page = client.references(&prefix, after.as_deref(), u32::MAX, consistency.get()).await;
        let page = page.map_err(|error| failure(&error))?;
        for reference in page.references {
            let name = &reference.name;
            let target = &reference.current.target;
            if is_reserved(name) && !is_reserved(&prefix) {
                continue;
            }
            output.line(format_args!("{target}  {}", escaped(name)), || object(name, &reference.current))?;
        }
        // Reserved references can fill many pages, so skip past them unless the prefix asks for them.
        let skips = page.next.as_deref().is_some_and(is_reserved) && !is_reserved(&prefix);
        after = page.next.max(skips.then(|| format!("{RESERVED}{}", char::MAX)));
        if after.is_none() {
            break;
        }
    }
    client.close().await;
    Ok(CliExitCode::Done)
}

#[derive(Clone, Copy, Debug)]
enum ReferenceView {
    Current,
    History { long: bool },
}

async fn get(
    arguments: RefGetArguments,
    shown: ReferenceView,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let RefGetArguments { name, consistency, connection } = arguments;
    value_parsers::warn_of_label(&name, output);
    let client = connection.connect().await?;
    let found = client.reference(&name, consistency.get()).await.map_err(|error| failure(&error))?;
    let times = match shown {
        ReferenceView::History { long } if long || output.format() == OutputFormat::Json => {
            times(&client, &name, consistency.get()).await.map_err(|error| failure(&error))?
        }
        _ => BTreeMap::new(),
    };
    client.close().await;
    let Reference { current, history } = found.ok_or_else(|| absent(&name))?;
    let ReferenceView::History { long } = shown else {
        return output.line(&current.target, || object(&name, &current)).map(|()| CliExitCode::Done);
    };
    for setting in [current].iter().chain(&history) {
        let cid = &setting.target;
        let time = times.get(&setting.set.index.0).copied();
        let text = if long { format!("{cid}  {}", time.map_or("-".to_owned(), utc)) } else { cid.to_string() };
        let mut object = object(&name, setting);
        if let Some(time) = time {
            object["time"] = json!(time);
        }
        output.line(text, || object)?;
    }
    Ok(CliExitCode::Done)
}

/// Returns the time of each change to the reference `name`, in seconds since 1970, keyed by the change's log index.
async fn times(client: &Client, name: &str, consistency: Consistency) -> Result<BTreeMap<u64, u64>, DagError> {
    let Some(times) = Label::new(name).ok().and_then(|name| name.times_reference()) else { return Ok(BTreeMap::new()) };
    let found = client.reference(times.as_str(), consistency).await?;
    let records = found.into_iter().flat_map(|Reference { current, history }| history.into_iter().chain([current]));
    Ok(records.filter_map(|record| ReferenceTarget(record.target).record::<(u64, u64)>().ok()).collect())
}

async fn set(arguments: RefSetArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let RefSetArguments { name, cid, expect, new, no_pin, connection } = arguments;
    let client = connection.connect().await?;
    let cid = resolved(&client, cid).await?;
    refuse_link(&client, &cid).await?;
    let expected = match (new, expect) {
        (false, None) => ExpectedCid::Anything,
        (_, expect) => ExpectedCid::Exactly(expect),
    };
    if let ExpectedCid::Exactly(cid) = &expected
        && current(&client, &name).await? != *cid
    {
        // Check the expected CID before pinning the new target, so that a mismatch leaves no pin behind.
        return Err(differs(&client, &name).await?);
    }
    let mut staging = StagingPin::default();
    if !no_pin {
        staging = StagingPin::of(&client, &name, None).await.map_err(|error| failed(&name, &error))?;
    }
    let removals = PinRemovals::of_versions(&client, &name, output).await;
    let before = if no_pin {
        change(&client, None, &name, expected, Some(&cid)).await?
    } else if let Some(before) = Box::pin(roll_back(&client, &name, &expected, &cid)).await? {
        Some(before)
    } else {
        Box::pin(pin_and_move(&client, &name, &staging, expected, &cid, output)).await?
    };
    removals.report(&client, output).await;
    if !no_pin {
        warn_of_redirects(&client, &cid, output).await;
    }
    client.close().await;
    let word = match &before {
        None => "set",
        Some(before) if *before == cid => "unchanged",
        Some(_) => "moved",
    };
    let pinned = if no_pin { "" } else { ", pinned" };
    output.line(
        format_args!("{cid}  {}  {word}{pinned}", escaped(&name)),
        || json!({ "name": name, "cid": cid.to_string(), "before": before.as_ref().map(Cid::to_string), "outcome": word, "pinned": !no_pin }),
    )?;
    if let Some(before) = before.filter(|before| *before != cid && !staging.is_version()) {
        output.remark(format_args!(
            "The previous CID was {before}. Its unnamed pin, if any, remains, so you can roll back. To free the \
             space, run `blockraft pin rm --nameless {before}`."
        ));
    }
    Ok(CliExitCode::Done)
}

/// Moves a reference back to `cid` if that is one of its earlier targets that a tenant has pinned, and returns the
/// previous CID. Otherwise changes nothing and returns `None`.
async fn roll_back(
    client: &Client,
    name: &str,
    expected: &ExpectedCid,
    cid: &Cid,
) -> Result<Option<Cid>, CommandError> {
    let expected = match expected {
        ExpectedCid::Anything => None,
        ExpectedCid::Exactly(Some(expected)) => Some(expected),
        ExpectedCid::Exactly(None) => return Ok(None),
    };
    match rollback::to_tenant_version(client, name, expected, cid).await {
        Err(DagError::ReferenceDiffers) => Err(differs(client, name).await?),
        before => before.map_err(|error| failed(name, &error)),
    }
}

/// Pins `cid` on behalf of the operator, and points the reference `name` at it. Returns the CID that the reference
/// pointed to before.
async fn pin_and_move(
    client: &Client,
    name: &str,
    staging: &StagingPin,
    expected: ExpectedCid,
    cid: &Cid,
    output: &Output,
) -> Result<Option<Cid>, CommandError> {
    let (pins, options) = staging.pins(client).await;
    let pin = pins.add(cid, &options);
    BlockCounter::new(output.format()).of_pin(client, cid, pin).await.map_err(|error| CommandError {
        message: format!("{} wasn't set: pinning {cid}: {}", escaped(name), causes(&error)),
        hint: (of_dag(&error) == CliExitCode::Absent)
            .then(|| "--no-pin sets a reference to blocks that aren't all in the cluster".to_owned()),
        ..failure(&error)
    })?;
    // Change the reference through an import, which fails unless the target is pinned: another client may have removed
    // the pin meanwhile.
    let import = open_import(client).await.map_err(|error| failed(name, &error))?;
    let before = change(client, Some(&**import.import()), name, expected, Some(cid)).await;
    import.end().await;
    if !has_moved(&before, cid) {
        staging.undo(client, cid).await;
    }
    before
}

async fn keep(arguments: RefKeepArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let RefKeepArguments { name, versions, connection } = arguments;
    value_parsers::warn_of_label(&name, output);
    let client = connection.connect().await?;
    let shown = escaped(&name);
    let target = current(&client, &name).await?;
    if let Some(versions) = versions {
        let removals = PinRemovals::of_versions(&client, &name, output).await;
        client.keep_versions(&name, versions).await.map_err(|error| failure(&error))?;
        removals.report(&client, output).await;
    }
    let kept = client.kept_versions(&name).await.map_err(|error| failure(&error))?;
    client.close().await;
    output.line(
        format_args!("{shown}  keeps {}{}", kept.in_force, if kept.is_site { ", site" } else { "" }),
        || json!({ "name": name, "keep": kept.in_force, "site": kept.is_site }),
    )?;
    if target.is_none() {
        output.warn(format_args!("there is no reference {shown} yet"));
    }
    Ok(CliExitCode::Done)
}

/// Fails if `target` is a symbolic link, since a web site would serve the link's text instead of its content.
async fn refuse_link(client: &Client, target: &Cid) -> Result<(), CommandError> {
    if is_symbolic_link(client, target).await {
        return Err(CommandError::usage(format!("{target} is a symbolic link, so the reference wasn't changed"))
            .hint("use the CID of the link's target"));
    }
    Ok(())
}

/// Warns of errors in the `_redirects` file of a new target.
pub(crate) async fn warn_of_redirects(client: &Client, root: &Cid, output: &Output) {
    for warning in redirects_warnings(client, root).await {
        output.warn(escaped(format_args!("{root}/{warning}")));
    }
}

async fn remove(arguments: RefRmArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    let mut exit = CliExitCode::Done;
    let mut deleted = Vec::new();
    for name in &arguments.names {
        value_parsers::warn_of_label(name, output);
        let removals = PinRemovals::of_versions(&client, name, output).await;
        match change(&client, None, name, ExpectedCid::Anything, None).await {
            Ok(before) => {
                removals.report(&client, output).await;
                deleted.extend(before.is_some().then_some(name));
                let word = if before.is_some() { "deleted" } else { "absent" };
                let before = before.as_ref().map(Cid::to_string);
                output.line(
                    format_args!("{}  {word}", escaped(name)),
                    || json!({ "name": name, "before": before, "outcome": word }),
                )?;
                exit = exit.max(if before.is_some() { CliExitCode::Done } else { CliExitCode::Absent });
            }
            Err(failure) => exit = exit.max(output.skip(failure)?),
        }
    }
    warn_of_published(&client, &deleted, output).await;
    client.close().await;
    Ok(exit)
}

/// Warns if any of the `deleted` references is published under an IPNS name. Lookup errors are ignored, so that they
/// don't fail the deletion.
async fn warn_of_published(client: &Client, deleted: &[&String], output: &Output) {
    if deleted.is_empty() {
        return;
    }
    // Listing the published keys requires finding a member with a swarm, so first check in the catalog whether any IPNS
    // name is published at all.
    if let Ok(bindings) = client.references(BINDINGS, None, 1, Consistency::Local).await
        && !bindings.references.is_empty()
        && let Ok(keys) = client.published_keys().await
    {
        for key in &keys {
            if let Some(reference) = key.reference.as_ref().filter(|reference| deleted.contains(reference)) {
                output.warn(escaped(format_args!(
                    "{reference} is published as {}, whose last record stays valid until it expires; set the reference \
                     again, or run `{}`",
                    key.id,
                    ShellCommand::new("blockraft name unpublish").option("--key", key.name.as_ref().unwrap_or(&key.id))
                )));
            }
        }
    }
}

/// The precondition of a reference change: the CID that the reference must currently point to.
#[derive(Clone, Debug)]
enum ExpectedCid {
    /// No precondition: the reference may point to any CID, or may not exist.
    Anything,
    /// Exactly this CID; `None` if the reference must not exist.
    Exactly(Option<Cid>),
}

/// Points the reference `name` at `target` and ends `import`, in one atomic step. Prints the change, and the earlier
/// versions that it unpinned.
pub(crate) async fn publish(
    client: &Client,
    import: &Import,
    name: &str,
    staging: &StagingPin,
    target: &Cid,
    output: &Output,
) -> Result<(), CommandError> {
    if let Err(failure) = refuse_link(client, target).await {
        staging.undo(client, target).await;
        return Err(failure);
    }
    let removals = PinRemovals::of_versions(client, name, output).await;
    let before = change(client, Some(import), name, ExpectedCid::Anything, Some(target)).await;
    if !has_moved(&before, target) {
        staging.undo(client, target).await;
    }
    before?;
    output.remark(format_args!("The reference {} names {target}.", escaped(name)));
    let finished = staging.finish(client, name).await;
    removals.report(client, output).await;
    finished.map_err(|error| CommandError {
        message: format!("{} was set, but applying --keep failed: {}", escaped(name), causes(&error)),
        ..failure(&error)
    })
}

fn has_moved(before: &Result<Option<Cid>, CommandError>, target: &Cid) -> bool {
    before.as_ref().is_ok_and(|before| before.as_ref() != Some(target))
}

/// Sets or deletes a reference and, if `import` is given, ends that import in the same atomic step. Returns the
/// previous CID.
///
/// Without an expected CID, a concurrent change isn't an error: the change is retried.
async fn change(
    client: &Client,
    import: Option<&Import>,
    name: &str,
    expected: ExpectedCid,
    target: Option<&Cid>,
) -> Result<Option<Cid>, CommandError> {
    for _ in 0..ATTEMPTS_MAX {
        let before = match &expected {
            ExpectedCid::Exactly(cid) => cid.clone(),
            ExpectedCid::Anything => current(client, name).await?,
        };
        if before.as_ref() == target {
            return Ok(before);
        }
        let change = ReferenceChange { name: name.to_owned(), expected: before.clone(), target: target.cloned() };
        let changed = match import {
            Some(import) => import.publish(change).await,
            None => client.change_reference(change).await,
        };
        match (changed, &expected) {
            (Ok(()), _) => return Ok(before),
            (Err(DagError::ReferenceDiffers), ExpectedCid::Anything) => {}
            (Err(DagError::ReferenceDiffers), _) => return Err(differs(client, name).await?),
            (Err(error), _) => return Err(failed(name, &error)),
        }
    }
    let message = format!("{}: too many concurrent changes of the reference; try again", escaped(name));
    Err(CommandError::new(CliExitCode::Failed, message))
}

async fn current(client: &Client, name: &str) -> Result<Option<Cid>, CommandError> {
    let found = client.reference(name, Consistency::Linearizable).await.map_err(|error| failed(name, &error))?;
    Ok(found.map(|reference| reference.current.target))
}

async fn differs(client: &Client, name: &str) -> Result<CommandError, CommandError> {
    let message = match current(client, name).await? {
        Some(cid) => format!("{} wasn't changed: its CID is {cid}", escaped(name)),
        None => format!("{} wasn't changed: it doesn't exist", escaped(name)),
    };
    Ok(CommandError::new(CliExitCode::Failed, message))
}

fn failed(name: &str, error: &DagError) -> CommandError {
    let hint = (of_dag(error) == CliExitCode::Unknown)
        .then(|| format!("`{}` shows whether it changed", ShellCommand::new("blockraft ref get").operand(name)));
    CommandError { message: format!("{}: {}", escaped(name), causes(error)), hint, ..failure(error) }
}

fn absent(name: &str) -> CommandError {
    CommandError::new(CliExitCode::Absent, format!("there is no reference {}", escaped(name)))
}

fn object(name: &str, setting: &ReferenceVersion) -> Value {
    json!({ "name": name, "cid": setting.target.to_string(), "index": setting.set.index.0 })
}

/// Parses the name of a reference that users may set.
pub(crate) fn parse_name(text: &str) -> Result<String, String> {
    value_parsers::check_label(text)?;
    parse_stored_name(text)
}

/// Parses the name of a reference that users may delete.
fn parse_stored_name(text: &str) -> Result<String, String> {
    match text {
        "" => Err("a name must not be empty".to_owned()),
        _ if text.len() > NAME_BYTES_MAX => Err(format!("the name must be at most {NAME_BYTES_MAX} bytes long")),
        _ if is_reserved(text) => Err(format!("names that begin with {RESERVED} are reserved")),
        _ => Ok(text.to_owned()),
    }
}

pub(crate) fn is_reserved(name: &str) -> bool {
    name.starts_with(RESERVED)
}

/// The prefix of the reference names that are reserved for internal use.
const RESERVED: &str = ReservedReferenceKind::NAMESPACE;

/// The prefix of the references that record what is published under an IPNS name.
const BINDINGS: &str = ReservedReferenceKind::IpnsName.prefix();

/// The maximum number of attempts to change a reference while other clients change it concurrently.
const ATTEMPTS_MAX: usize = 100;

const AFTER_HELP: &str = "\
Examples:
  blockraft ref set site bafybei…                     set or move a reference
  blockraft ref set site bafybei… --expect bafybeh…   only if nobody has moved it meanwhile
  blockraft get \"$(blockraft ref get site)/\" --output copy
  blockraft ref ls releases/
  blockraft ref log site --long
  blockraft ref keep site 3                           keep only the last 3 versions pinned

A reference keeps its current content pinned until it moves or is deleted. That pin is named
blockraft/ref/NAME, and neither `pin rm` nor expiry removes it. Unless you pass --no-pin or have
set a number with `keep`, `set` also adds an unnamed pin, which remains after the next move.
A rollback to a tenant's version adds no pin of yours, and the version remains the tenant's.
Without --json, `set`, `keep` and `rm` list the versions that they unpin on standard error.

Every update creates a version, even with --no-pin. A version with missing blocks waits for them,
and doesn't displace a complete one. Rolling back to a kept version makes it the newest. An
interrupted deployment can leave a temporary pin of the same name, which expires after a day.
A NAME of more than 241 bytes keeps no versions. Its content gets an ordinary pin named
blockraft/long-ref, which remains after the next move.

`log` shows the current CID and up to 8 previous ones. A time is `-` if it wasn't recorded.

Prints `CID  name` for ls, the CID for get, one CID per line for log (`CID  time` with --long),
`CID  name  set|moved|unchanged` for set, `name  keeps N` for keep, `name  deleted|absent` for rm.
Exit code 3: the reference doesn't exist, or a block to be pinned is missing.
JSON: {\"name\", \"cid\", \"index\": the log entry that set the CID}; log adds \"time\": Unix time if any
set: {\"name\", \"cid\", \"before\", \"outcome\", \"pinned\"}; rm: {\"name\", \"before\", \"outcome\"}
keep: {\"name\", \"keep\", \"site\"}";

#[cfg(test)]
mod tests {
    #[test]
    fn a_time_is_printed_as_it_is_typed() {
        for text in ["1970-01-01T00:00:00Z", "2028-02-29T01:02:03Z", "2100-12-31T23:59:59Z"] {
            assert_eq!(super::utc(blockraft_input::date::parse(text).unwrap().0.unsigned_abs()), text);
        }
    }
}
