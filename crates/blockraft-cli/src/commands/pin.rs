//! `blockraft pin`.

pub(crate) mod expiry;
mod fetch;
mod long;
pub(crate) mod outcome;
mod renewal;
mod root_list;
mod values;

use blockraft_blocks::Cid;
use blockraft_catalog::Owner;
use blockraft_client::{
    Client, CoveringPin, DagError, NamedPin, PinEdit, PinExtent, PinOptions, PinOutcome, PinSet, UnpinExtentFilter,
    UnpinOptions,
};
use blockraft_files::dag::path::ContentPath;
use blockraft_files::{PinningImport, resolve};
use blockraft_input::escape::escaped;
use blockraft_protocol::client::PinSearch;
use blockraft_protocol::client::swarm::ORIGINS_MAX;
use clap::{Args, Subcommand};
use futures::StreamExt;
use serde_json::{Value, json};

use crate::block_counter::BlockCounter;
use crate::commands::bucket;
use crate::commands::owner_lookup::find_owner;
use crate::commands::pin::expiry::Expiry;
use crate::commands::pin::outcome::{extent_name, print_outcome, word_of};
use crate::connection::{ConnectionArguments, parse_path};
use crate::exit::{CliExitCode, CommandError, causes, of_dag};
use crate::file_failure::file_failure;
use crate::interrupt::{await_imports_of, interruptible};
use crate::output::{Output, OutputFormat};
use crate::reachability::MemberReachability;
use crate::removals::{PinRemovals, is_same_root};
use crate::value_parsers;
use crate::versions::remark_on_keeper;

/// Pins protect blocks from deletion and garbage collection. A recursive pin covers a whole DAG.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum PinCommand {
    /// Pin DAGs; without --fetch, all their blocks must already be in the cluster
    Add(PinAddArguments),
    /// Remove pins, matching both CIDv0 and CIDv1; the blocks remain until deleted or garbage collected
    Rm {
        /// Remove only the pins without a name
        #[arg(long, conflicts_with = "name")]
        nameless: bool,
        #[command(flatten)]
        pins: PinArguments,
    },
    /// List all pins, or the pins that cover certain blocks
    Ls(PinLsArguments),
    /// Change the owner or the metadata of pins in place
    Edit {
        #[command(flatten)]
        values: values::PinUpdateArguments,
        #[command(flatten)]
        pins: PinArguments,
    },
    /// Change when pins expire
    Expire {
        /// A duration such as 30d, a date such as 2040-01-31T12:00:00Z, or never
        #[arg(value_name = "WHEN", value_parser = expiry::parse)]
        when: Expiry,
        /// Renew all pins whose expiry has passed: those of --owner, or else everyone's
        #[arg(long, conflicts_with_all = ["cids", "name", "direct"])]
        overdue: bool,
        #[command(flatten)]
        pins: PinArguments,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PinAddArguments {
    /// Metadata for the pins, up to 8 times; `pin ls CID` shows it
    #[arg(long, value_name = "KEY=VALUE", value_parser = values::parse_meta)]
    meta: Vec<(String, String)>,
    /// Let the pins expire: after a duration such as 30d, or at a date. Never shortens an existing pin's lifetime
    #[arg(long, value_name = "WHEN", value_parser = expiry::parse)]
    expires: Option<Expiry>,
    /// Fetch missing blocks from the IPFS network; needs a member with swarm_fetch
    #[arg(long)]
    fetch: bool,
    /// A peer or gateway to fetch from, as a multiaddress with /p2p/ID, /http or /https; up to 20 times. Implies --fetch
    #[arg(long = "origin", value_name = "ADDRESS", value_parser = fetch::parse_origin)]
    origins: Vec<String>,
    #[command(flatten)]
    pins: PinArguments,
}

#[derive(Debug, Args)]
pub(crate) struct PinArguments {
    /// The roots: CIDs, or paths such as CID/name; if omitted, read one per line from standard input
    #[arg(value_name = "CID", value_parser = parse_path)]
    cids: Vec<ContentPath>,
    /// Use direct pins, which protect only the root block
    #[arg(long)]
    direct: bool,
    /// The owner of the pins. Without this option, rm leaves the pins of owners alone
    #[arg(long, value_name = "OWNER", value_parser = value_parsers::name::<Owner>)]
    owner: Option<Owner>,
    /// A name for the pins; each name makes a separate pin. For rm: remove only the pins with this name
    #[arg(long, value_name = "TEXT", value_parser = parse_name)]
    name: Option<String>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct PinLsArguments {
    /// List only the pins that cover these blocks, with their metadata
    #[arg(value_name = "CID", value_parser = parse_path)]
    cids: Vec<ContentPath>,
    /// Print only CIDs
    #[arg(short, long)]
    quiet: bool,
    /// Show owner, size, age, expiry and state, the newest pin first
    #[arg(short, long, conflicts_with_all = ["cids", "quiet"])]
    long: bool,
    /// Like --name, but case-insensitive
    #[arg(long, value_name = "TEXT", value_parser = parse_name, conflicts_with = "cids")]
    search: Option<String>,
    /// List only the pins of this owner
    #[arg(long, value_name = "OWNER", value_parser = value_parsers::name::<Owner>, conflicts_with = "cids")]
    owner: Option<Owner>,
    /// List only pins that cannot make progress, in the --long format and with the reason
    #[arg(long, conflicts_with = "cids")]
    stuck: bool,
    /// List only pins whose expiry has passed, in the --long format
    #[arg(long, conflicts_with = "cids")]
    overdue: bool,
    /// List only pins whose name contains this text
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: PinCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    if let PinCommand::Rm { pins: PinArguments { name: Some(name), .. }, .. }
    | PinCommand::Ls(PinLsArguments { name: Some(name), .. }) = &command
    {
        value_parsers::warn_of_label(name, output);
    }
    match command {
        PinCommand::Add(PinAddArguments { meta, expires, fetch, origins, pins }) => {
            let expires = expires.unwrap_or(Expiry::Never);
            value_parsers::check_label(pins.name.as_deref().unwrap_or_default()).map_err(CommandError::usage)?;
            values::warn_of_repeated_keys("--meta", &meta, output);
            let options = PinOptions::new(pins.extent()).named(pins.name.clone().unwrap_or_default());
            let options = meta.into_iter().fold(options, |options, (key, value)| options.with_meta(key, value));
            if !fetch && origins.is_empty() {
                return change(pins, PinOperation::Add(options, expires), output).await;
            }
            if origins.len() > ORIGINS_MAX {
                return Err(CommandError::usage(format!("a fetch accepts at most {ORIGINS_MAX} origin addresses")));
            }
            let (client, roots, skipped) = roots_of(&pins, output).await?;
            let expires = expires.resolve(&client).await?.map(|it| it.time);
            let exit = interruptible(fetch::add(
                &client,
                &pins.pin_set(&client).expiring(expires),
                pins.owner.as_ref(),
                &roots,
                &options,
                &origins,
                output,
            ))
            .await;
            client.close().await;
            Ok(exit?.max(skipped))
        }
        PinCommand::Expire { when, overdue: true, pins } => {
            let client = pins.connection.connect().await?;
            require_owner(&client, pins.owner.as_ref()).await?;
            let time = when.resolve(&client).await?.map(|it| it.time);
            let now = client.cluster_time().await;
            let exit = renewal::renew_overdue(&pins.pin_set(&client), time, now, output).await;
            client.close().await;
            exit
        }
        PinCommand::Expire { when, overdue: false, pins } => {
            let options = PinOptions::new(pins.extent()).named(pins.name.clone().unwrap_or_default());
            change(pins, PinOperation::Expire(options, when), output).await
        }
        PinCommand::Edit { values, pins } => {
            let options = PinOptions::new(pins.extent()).named(pins.name.clone().unwrap_or_default());
            change(pins, PinOperation::Edit(options, values.into_edit(output)), output).await
        }
        PinCommand::Rm { nameless, pins } => {
            let extents =
                if pins.direct { UnpinExtentFilter::Only(PinExtent::Direct) } else { UnpinExtentFilter::Widest };
            let name = if nameless { Some("") } else { pins.name.as_deref() };
            let options = name.into_iter().fold(UnpinOptions::new(extents), UnpinOptions::named);
            change(pins, PinOperation::Remove(options), output).await
        }
        PinCommand::Ls(ls) if ls.long || ls.stuck || ls.overdue || ls.search.is_some() || ls.owner.is_some() => {
            search(ls, output).await
        }
        PinCommand::Ls(arguments) if arguments.cids.is_empty() => list(arguments, output).await,
        PinCommand::Ls(arguments) => list_covers(arguments, output).await,
    }
}

impl PinArguments {
    fn pin_set(&self, client: &Client) -> PinSet {
        self.owner.iter().map(Owner::as_str).fold(client.pin_set(), PinSet::of_owner)
    }

    const fn extent(&self) -> PinExtent {
        if self.direct { PinExtent::Direct } else { PinExtent::Recursive }
    }
}

#[derive(Debug)]
enum PinOperation {
    Add(PinOptions, Expiry),
    Expire(PinOptions, Expiry),
    Edit(PinOptions, PinEdit),
    Remove(UnpinOptions),
}

/// Connects to the cluster, and resolves the given paths to root CIDs. Returns the client, the CIDs, and an exit code
/// that indicates whether any path failed to resolve.
async fn roots_of(
    arguments: &PinArguments,
    output: &mut Output,
) -> Result<(Client, Vec<Cid>, CliExitCode), CommandError> {
    let paths = if arguments.cids.is_empty() { root_list::read().await? } else { arguments.cids.clone() };
    let client = arguments.connection.connect().await?;
    let mut roots = Vec::new();
    let mut exit = CliExitCode::Done;
    for path in paths {
        match resolved(&client, path).await {
            Ok(cid) => roots.push(cid),
            Err(failure) => exit = exit.max(output.skip(failure)?),
        }
    }
    Ok((client, roots, exit))
}

async fn change(
    arguments: PinArguments,
    change: PinOperation,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let (client, roots, skipped) = roots_of(&arguments, output).await?;
    // Unpinning can't be undone, so remove no pin at all if any argument failed to resolve.
    if skipped != CliExitCode::Done && matches!(change, PinOperation::Remove(_)) {
        output.remark("No pin was removed.");
        client.close().await;
        return Ok(skipped);
    }
    let deadline = match change {
        PinOperation::Add(_, expiry) | PinOperation::Expire(_, expiry) => expiry.resolve(&client).await?,
        PinOperation::Edit(..) | PinOperation::Remove(_) => None,
    };
    let mut exit = CliExitCode::Done;
    let mut is_incomplete = false;
    let pins = arguments.pin_set(&client).expiring(deadline.map(|it| it.time));
    let reachability = MemberReachability::default();
    let mut cids = core::pin::pin!(reachability.while_reachable(&roots));
    while let Some(cid) = cids.next().await {
        let mut extent = arguments.extent();
        let changed = match &change {
            PinOperation::Expire(options, _) => pins.set_expiry(cid, options).await.map(|found| {
                exit = exit.max(if found { CliExitCode::Done } else { CliExitCode::Absent });
                if let Some(deadline) = deadline.filter(|_| found) {
                    output.remark(expiry::told(cid, deadline));
                }
                if found { "expiry set" } else { "not pinned" }
            }),
            PinOperation::Edit(options, edit) => pins.edit(cid, options, edit).await.map(|found| {
                exit = exit.max(if found { CliExitCode::Done } else { CliExitCode::Absent });
                if found { "changed" } else { "not pinned" }
            }),
            PinOperation::Add(options, _) => {
                let pinned = BlockCounter::new(output.format()).of_pin(&client, cid, pins.add(cid, options)).await;
                if deadline.is_some() && matches!(pinned, Ok(PinOutcome::AlreadyPinned)) {
                    output.warn(expiry::only_extended(cid));
                } else if let (Some(deadline), Ok(_)) = (deadline, &pinned) {
                    output.remark(expiry::told(cid, deadline));
                }
                pinned.map(word_of)
            }
            PinOperation::Remove(options) => remove(&client, &pins, cid, options, output).await.map(|widest| {
                extent = widest.unwrap_or(extent);
                if widest.is_some() { "unpinned" } else { "not pinned" }
            }),
        };
        is_incomplete |= matches!(changed, Err(DagError::Incomplete { .. }));
        let ended = print_outcome(cid, extent, changed.map_err(|error| failure(&error)), output)?;
        reachability.heard(ended);
        exit = exit.max(ended);
    }
    reachability.report(roots.len(), output);
    if let (PinOperation::Remove(_), OutputFormat::Text, CliExitCode::Done | CliExitCode::Failed) =
        (&change, output.format(), exit)
    {
        for cid in &roots {
            remark_on_keeper(&client, cid, output).await;
        }
    }
    if exit == CliExitCode::Absent && matches!(change, PinOperation::Expire(..) | PinOperation::Edit(..)) {
        output.flush()?;
        renewal::suggest_options(&pins, &roots, output).await;
    }
    if is_incomplete {
        output.remark("hint: with --fetch, a member fetches missing blocks from the IPFS network");
    }
    // A bucket problem may explain the unknown outcome, because pinning may have to read blocks from the bucket to
    // follow their links.
    if exit == CliExitCode::Unknown && matches!(change, PinOperation::Add(..)) {
        bucket::warn_of_problems(&client, output).await;
    }
    client.close().await;
    Ok(exit.max(skipped))
}

/// Removes the pins of `cid` that `options` selects, and tells the user which were removed. Returns the widest
/// `PinExtent` of the removed pins, or `None` if none was removed.
async fn remove(
    client: &Client,
    pins: &PinSet,
    cid: &Cid,
    options: &UnpinOptions,
    output: &Output,
) -> Result<Option<PinExtent>, DagError> {
    let removals = PinRemovals::of_root(client, cid, output).await;
    let removal = pins.remove_own(cid, options).await?;
    if removal.widest.is_some() {
        removals.report(client, output).await;
    }
    if !removal.spared.is_empty() {
        let owners = removal.spared.join(", ");
        output.warn(format_args!("{cid} stays pinned for {owners}; `pin rm --owner` removes an owner's pins"));
    }
    Ok(removal.widest)
}

/// Resolves a path to a CID. For a bare CID, the block doesn't have to be present.
pub(crate) async fn resolved(client: &Client, path: ContentPath) -> Result<Cid, CommandError> {
    if path.names.is_empty() {
        return Ok(path.root);
    }
    let attempt = format!("resolving {}", escaped(&path));
    resolve(client, path).await.map_err(|error| file_failure(&attempt, &error))
}

/// Whether the block `cid` is known to be part of the DAG of a complete recursive pin. Pins with a known root are
/// considered only if `counts` returns true for that root.
pub(crate) async fn is_kept_whole(client: &Client, cid: &Cid, counts: impl Fn(&Cid) -> bool) -> bool {
    let is_whole = |found: &CoveringPin| {
        found.pin.is_complete && found.pin.extent == PinExtent::Recursive && counts(&found.pin.root)
    };
    let mut after = None;
    while let Ok(page) = client.pin_set().covering(cid, after).await {
        let is_kept = page.untraced > 0 || page.pins.iter().any(is_whole);
        after = page.next;
        if is_kept || after.is_none() {
            return is_kept;
        }
    }
    false
}

async fn list(arguments: PinLsArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    let pins = client.pin_set().list();
    let mut pins = if arguments.name.is_some() { pins.without_nameless() } else { pins };
    while let Some(pin) = pins.next().await.map_err(|error| failure(&error))? {
        if arguments.name.as_ref().is_none_or(|part| pin.name.contains(part.as_str())) {
            print(&pin, arguments.quiet, output)?;
        }
    }
    client.close().await;
    Ok(CliExitCode::Done)
}

async fn require_owner(client: &Client, owner: Option<&Owner>) -> Result<(), CommandError> {
    if let Some(owner) = owner
        && find_owner(client, owner).await.map_err(|error| failure(&error))?.is_none()
    {
        let absent = CommandError::new(CliExitCode::Absent, format!("there is no owner {owner}"));
        return Err(absent.hint("`blockraft owner ls` lists the owners"));
    }
    Ok(())
}

async fn search(arguments: PinLsArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let PinLsArguments { quiet, long, search: text, owner, stuck, overdue, name, connection, .. } = arguments;
    let client = connection.connect().await?;
    require_owner(&client, owner.as_ref()).await?;
    let pins = owner.iter().fold(client.pin_set(), |pins, owner| pins.of_owner(owner.as_str()));
    let mut search = PinSearch::default();
    let mut is_first = true;
    search.text = text.unwrap_or_default();
    search.is_stuck = stuck;
    let now = client.cluster_time().await;
    loop {
        let page = pins.search(&search).await.map_err(|error| failure(&error))?;
        for pin in page.pins.into_iter().filter(|pin| pin.name.contains(name.as_deref().unwrap_or_default())) {
            if overdue && !renewal::is_overdue(&pin, now) {
                continue;
            }
            if quiet || !(long || stuck || overdue) {
                let pin = NamedPin { root: pin.cid, extent: pin.extent, name: pin.name, is_complete: pin.is_complete };
                print(&pin, quiet, output)?;
                continue;
            }
            if core::mem::take(&mut is_first) {
                long::print_heading(output)?;
            }
            long::print(&pin, now.now() / 1_000, output)?;
        }
        search.after = page.next;
        if search.after.is_none() {
            client.close().await;
            return Ok(CliExitCode::Done);
        }
    }
}

fn print(pin: &NamedPin, quiet: bool, output: &mut Output) -> Result<(), CommandError> {
    let NamedPin { root, extent, name, is_complete } = pin;
    let word = extent_name(*extent);
    let object = || {
        let name = Some(name).filter(|name| !name.is_empty());
        json!({ "cid": root.to_string(), "type": word, "name": name, "complete": is_complete })
    };
    let incomplete_note = if *is_complete { "" } else { "  incomplete" };
    match name.as_str() {
        _ if quiet => output.line(root, object),
        "" => output.line(format_args!("{root}  {word}{incomplete_note}"), object),
        name => output.line(format_args!("{root}  {word}  {}{incomplete_note}", escaped(name)), object),
    }
}

async fn list_covers(arguments: PinLsArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    let mut exit = CliExitCode::Done;
    for path in &arguments.cids {
        let cid = match resolved(&client, path.clone()).await {
            Ok(cid) => cid,
            Err(failure) => {
                exit = exit.max(output.skip(failure)?);
                continue;
            }
        };
        if !list_cover(&client, &cid, &arguments, output).await? {
            let under = if arguments.name.is_some() { " under such a name" } else { "" };
            output.complain(format_args!("{cid} is not pinned{under}"));
            // Mention any pin that is still fetching this CID: it isn't listed above, because a pin covers no blocks
            // until its root block has arrived.
            let name = arguments.name.as_deref().unwrap_or_default();
            if let Some((sentence, _)) = fetch::describe(&client, &cid, PinExtent::Recursive, name).await {
                output.warn(escaped(format_args!("a pin waits for {cid}: {sentence}")));
            }
            exit = exit.max(CliExitCode::Absent);
        }
    }
    client.close().await;
    Ok(exit)
}

/// Prints the pins that protect the block `cid`, directly or through their DAG, and returns whether there were any.
async fn list_cover(
    client: &Client,
    cid: &Cid,
    arguments: &PinLsArguments,
    output: &mut Output,
) -> Result<bool, CommandError> {
    let mut after = None;
    let mut is_found = false;
    loop {
        let page = client.pin_set().covering(cid, after).await.map_err(|error| failure(&error))?;
        for found in &page.pins {
            if arguments.name.as_ref().is_some_and(|part| !found.pin.name.contains(part.as_str())) {
                continue;
            }
            let is_plain = found.pin.is_complete || arguments.quiet && output.format() == OutputFormat::Text;
            let NamedPin { root, extent, name, .. } = &found.pin;
            let (sentence, fetch) =
                if is_plain { None } else { fetch::describe(client, root, *extent, name).await }.unzip();
            print_cover(cid, Some(found), fetch, arguments.quiet, output)?;
            if let Some(sentence) = sentence {
                output.flush()?;
                output.remark(escaped(format_args!("{root}: {sentence}")));
            }
            if arguments.quiet {
                return Ok(true);
            }
            is_found = true;
        }
        if !is_found && page.untraced > 0 && arguments.name.is_none() {
            print_cover(cid, None, None, arguments.quiet, output)?;
            is_found = true;
        }
        after = page.next;
        if after.is_none() {
            return Ok(is_found);
        }
    }
}

/// Prints one pin that protects the block `cid`. `found` is `None` for a pin whose root is unknown.
fn print_cover(
    cid: &Cid,
    found: Option<&CoveringPin>,
    fetch: Option<Value>,
    quiet: bool,
    output: &mut Output,
) -> Result<(), CommandError> {
    let pin = found.map(|found| &found.pin);
    let (word, via) = match pin {
        Some(pin) if is_same_root(&pin.root, cid) => (extent_name(pin.extent), None),
        _ => ("indirect", pin.map(|pin| pin.root.to_string())),
    };
    let name = pin.map(|pin| pin.name.as_str()).filter(|name| !name.is_empty());
    let is_complete = pin.is_none_or(|pin| pin.is_complete);
    let meta = found.map(|found| found.meta.clone()).unwrap_or_default();
    let mut parts = vec![cid.to_string()];
    if !quiet {
        parts.push(via.as_ref().map_or_else(|| word.to_owned(), |via| format!("{word} through {via}")));
        parts.extend(name.map(|name| escaped(name).to_string()));
        parts.extend(meta.iter().map(|(key, value)| format!("{}={}", escaped(key), escaped(value))));
        parts.extend((!is_complete).then(|| "incomplete".to_owned()));
    }
    let cid = cid.to_string();
    let object = || {
        let mut pin =
            json!({ "cid": cid, "type": word, "via": via, "name": name, "meta": meta, "complete": is_complete });
        if let Some(fetch) = fetch {
            pin["fetch"] = fetch;
        }
        pin
    };
    output.line(parts.join("  "), object)
}

/// Parses the name of a pin.
fn parse_name(text: &str) -> Result<String, String> {
    match text.len() {
        0 => Err("a name must not be empty; `pin rm --nameless` removes a pin without one".to_owned()),
        1..=NAME_BYTES_MAX => Ok(text.to_owned()),
        _ => Err(format!("the name must be at most {NAME_BYTES_MAX} bytes long")),
    }
}

/// Opens an import, and arranges for it to be closed if a signal arrives.
pub(crate) async fn open_import(client: &Client) -> Result<PinningImport<PinSet>, DagError> {
    await_imports_of(client);
    PinningImport::begin(client.pin_set()).await
}

/// Converts the error of a pin request into an error that ends the command.
pub(crate) fn failure(error: &DagError) -> CommandError {
    CommandError::new(of_dag(error), causes(error)).caused_by(error)
}

/// The longest name of a pin or a reference, in bytes.
pub(crate) const NAME_BYTES_MAX: usize = 255;

const AFTER_HELP: &str = "\
Examples:
  blockraft pin add bafybei…
  blockraft pin add --name backup bafybei…
  blockraft pin add --expires 30d bafybei…
  blockraft pin expire never bafybei…        prints `CID  expiry set`; exit code 3 if not pinned
  blockraft pin edit --set-owner alice --name backup bafybei…
  blockraft pin add < roots.txt              one CID or path per line
  blockraft pin add --fetch bafybei…         missing blocks come from the IPFS network
  blockraft pin ls
  blockraft pin ls --name backup
  blockraft pin ls --long --owner alice
  blockraft pin ls --stuck
  blockraft pin ls bafkrei…                  the pins that cover this block; exit code 3 if none
  blockraft pin rm bafybei…                  removes the named pins of this CID too

`add` prints `CID  pinned` or `CID  already pinned`. `rm` prints `CID  unpinned` or
`CID  not pinned`, and removes direct pins if the CID has no recursive pin. Without --json, it
lists the removed pins on standard error.
`ls` prints `CID  recursive` or `CID  direct`, and the pin's name. A pin marked `incomplete` does
not yet protect all of its blocks from garbage collection. Plain `ls` prints every root as a
CIDv1; `ls --long` prints it as it was pinned, such as Qm….
`ls CID` prints `CID  indirect through ROOT` for a block inside a pinned DAG.

With --fetch, results are printed as they complete. If you interrupt the command, the cluster
continues to fetch until `pin rm`. A failed fetch leaves an incomplete pin, and exits with 3.
`ls CID` prints the state of a fetch on standard error.

Without --name, `edit` and `expire` select the unnamed pin, or else the unnamed request to /pins.
A new owner needs enough quota, permission to share for a public/ pin, and no pin with the same
CID and name. A renewal needs no quota. Versions that a reference keeps can't be changed.
In a duration, larger units come first, and m means minutes. A time without an offset is UTC.

JSON: {\"cid\", \"type\", \"outcome\", \"error\"}
ls: {\"cid\", \"type\", \"name\": null without a name, \"complete\"}
`ls --long` adds \"id\", \"owner\", \"bytes\", \"created\" and \"expires\" as Unix times, \"state\",
\"reason\" and \"reference\". `ls CID` adds \"via\", \"meta\" and, once a fetch has received the root,
\"fetch\": {\"node\", \"failure\", \"missing\", \"asked\"}";
