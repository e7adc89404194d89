//! `blockraft scrub`.

mod catalogs;
mod losses;

use std::cell::RefCell;
use std::time::Duration;

use blockraft_blocks::{Cid, Codec};
use blockraft_client::{Client, InspectStorageError};
use blockraft_input::escape::escaped;
use blockraft_input::shell::ShellCommand;
use blockraft_types::NodeId;
use clap::Args;
use futures::future::join_all;
use serde_json::json;
use tokio::time::sleep;

use crate::commands::bucket::report;
use crate::commands::status::responses::of_node;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::progress::TransferProgress;

use self::catalogs::{CatalogComparisonResult, CompareCatalogsArguments};
use self::losses::{LISTED_MAX, LostBlocks};

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, mut_arg("node", |node| node.help("Scrub only this member")))]
pub(crate) struct ScrubArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
    #[command(flatten)]
    catalogs: CompareCatalogsArguments,
}

pub(crate) async fn run(arguments: ScrubArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let ScrubArguments { connection, catalogs } = arguments;
    // Connect to any member, and select the requested one afterwards, because the client credentials directory may not
    // list it yet.
    let only = connection.preferred().await?;
    let client = connection.connect_with(None).await?;
    let members = client.status_all().await;
    let mut nodes: Vec<NodeId> = members.iter().map(|(member, _)| member.node).collect();
    if let Some(node) = only {
        if !nodes.contains(&node) {
            return Err(
                CommandError::usage(format!("node {node} is not a member")).hint("see `blockraft members list`")
            );
        }
        nodes = vec![node];
    }
    let catalogs = if only.is_none() { Some(catalogs.compare(&client, &members).await) } else { None };
    catalogs.iter().for_each(|catalogs| catalogs.report(&nodes, output));
    let copies = nodes.iter().filter_map(|node| of_node(&members, *node)).map(|group| group.blocks).sum();
    let progress = TransferProgress::of_copies(copies, output.format());
    let losses = RefCell::default();
    let passes = join_all(nodes.iter().map(|node| pass(&client, *node, &progress, &losses))).await;
    progress.finish();
    for (node, pass) in nodes.iter().zip(&passes) {
        print_pass(*node, pass, catalogs.as_ref(), output)?;
    }
    output.flush()?;
    if let Some((node, _)) = nodes.iter().zip(&passes).find(|(_, pass)| pass.error.is_none()) {
        remark_on_bucket(&client, *node, output).await;
    }
    let mut losses = losses.into_inner();
    if !losses.blocks.is_empty() {
        output.remark("Looking for the pins and references that these blocks belong to.");
        if let Err(failure) = losses.trace(&client).await {
            output.warn(format_args!("further pins and references may be affected: {}", failure.message));
        }
        print_losses(&losses, members.len(), output)?;
    }
    client.close().await;
    let is_intact = passes.iter().all(|pass| pass.unrepairable == 0 && pass.error.is_none());
    Ok(if is_intact && catalogs.as_ref().is_none_or(CatalogComparisonResult::is_intact) {
        CliExitCode::Done
    } else {
        CliExitCode::Failed
    })
}

/// The scrub totals of one member.
#[derive(Default)]
struct ScrubTotals {
    checked: u64,
    repaired: u64,
    unrepairable: usize,
    /// The error that ended this member's scrub early, if any.
    error: Option<InspectStorageError>,
}

async fn pass(client: &Client, node: NodeId, progress: &TransferProgress, losses: &RefCell<LostBlocks>) -> ScrubTotals {
    let mut pass = ScrubTotals::default();
    let mut cursor = None;
    let mut retries = 0;
    loop {
        let page = match client.scrub(node, cursor).await {
            Ok(page) => page,
            Err(InspectStorageError::Unavailable(_) | InspectStorageError::Failed { .. })
                if cursor.is_some() && retries < RETRIES_MAX =>
            {
                retries += 1;
                sleep(RETRY_PAUSE).await;
                continue;
            }
            Err(error) => return ScrubTotals { error: Some(error), ..pass },
        };
        progress.advance(page.checked);
        pass.checked += page.checked;
        pass.repaired += page.repaired;
        pass.unrepairable += page.unrepairable.len();
        losses.borrow_mut().note(node, &page.unrepairable);
        cursor = page.next;
        retries = 0;
        if cursor.is_none() {
            return pass;
        }
    }
}

fn print_pass(
    node: NodeId,
    pass: &ScrubTotals,
    catalogs: Option<&CatalogComparisonResult>,
    output: &mut Output,
) -> Result<(), CommandError> {
    let ScrubTotals { checked, repaired, unrepairable, error } = pass;
    let error = error.as_ref().map(ToString::to_string);
    let end = error.as_ref().map_or_else(String::new, |error| format!("; not finished: {}", escaped(error)));
    let text = format!("node {node}: {checked} checked, {repaired} repaired, {unrepairable} unrepairable{end}");
    output.line(text, || {
        let mut object = json!({
            "node": node.0, "checked": checked, "repaired": repaired, "unrepairable": unrepairable, "error": error,
        });
        if let Some(catalogs) = catalogs {
            object["catalog"] = catalogs.object(node);
        }
        object
    })
}

async fn remark_on_bucket(client: &Client, node: NodeId, output: &mut Output) {
    let Ok(bucket) = client.bucket_status_of(node).await else { return };
    if bucket.cold_blocks > 0 {
        output.remark(format_args!(
            "The copies of {} blocks in the bucket were not read. To hash them, run `blockraft bucket checkpoint`, then \
             `{}`.",
            bucket.cold_blocks,
            ShellCommand::new("blockraft backup verify").operand(&bucket.folder)
        ));
    }
    report::problems(&bucket).iter().for_each(|problem| output.remark(problem));
}

fn print_losses(losses: &LostBlocks, members: usize, output: &mut Output) -> Result<(), CommandError> {
    for (name, loss) in &losses.blocks {
        let cid = Cid::v1(Codec::RAW, *name).to_string();
        let is_lost = loss.nodes.len() == members;
        let nodes: Vec<_> = loss.nodes.iter().map(|node| format!("node {node}")).collect();
        let location = if is_lost { "any member".to_owned() } else { nodes.join(", ") };
        let mut lines = vec![format!("{cid}  no good copy at {location}")];
        let pin = |(root, name): &(String, String)| format!("  pin {root}  {}", escaped(name)).trim_end().to_owned();
        lines.extend(loss.pins.iter().map(pin));
        lines.extend(loss.references.iter().map(|name| format!("  reference {}", escaped(name))));
        lines.extend(loss.denylist.iter().map(|key| format!("  denylist {key}")));
        output.line(lines.join("\n"), || {
            let pins: Vec<_> = loss.pins.iter().map(|(root, name)| json!({ "cid": root, "name": name })).collect();
            let mut object =
                json!({ "cid": cid, "nodes": loss.nodes, "lost": is_lost, "pins": pins, "references": loss.references });
            if let Some(key) = &loss.denylist {
                object["denylist"] = json!(key);
            }
            object
        })?;
    }
    output.flush()?;
    if losses.has_more {
        output.warn(format_args!("only the first {LISTED_MAX} blocks are listed; repair these, and scrub again"));
    }
    if losses.blocks.values().any(|loss| loss.denylist.is_none()) {
        output.remark(ADVICE);
    }
    if losses.blocks.values().any(|loss| loss.denylist.is_some()) {
        output.remark(DENYLIST_ADVICE);
    }
    if losses.affect_mfs() {
        output.remark(MFS_ADVICE);
    }
    Ok(())
}

/// The maximum number of retries during one member's scrub: enough for it to survive an election or a quick restart.
const RETRIES_MAX: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_secs(2);

const ADVICE: &str = "Start the members that are down, and free up space on full disks: repairs then continue automatically. If no \
    member has a good copy, store the data again with `blockraft add`, `import` or `put`. To abandon a block, \
    remove its pins and references, then use `blockraft rm CID`. That also unpins the intact files of those pins, so pin \
    them first with `blockraft pin add ROOT/PATH`.";

const DENYLIST_ADVICE: &str = "A denylist is affected. If no member has a good copy of the block, store the list again with \
    `blockraft config set KEY FILE`. Members keep its text in their data directory, in `cluster-denylist` or \
    `cluster-denylist-NAME`. Add the appended rules that `blockraft config get KEY` shows.";

const MFS_ADVICE: &str = "MFS is affected. Remove the file with `ipfs files rm`. If that fails, replace the MFS root with \
    `blockraft files chroot --confirm [CID]`; without a CID, MFS is reset to an empty directory.";

const AFTER_HELP: &str = "\
Examples:
  blockraft scrub
  blockraft scrub --node 2
  blockraft scrub --holds

Requires the `admin` credentials. Without --node, the members first compare
their catalogs at the same log index. A mismatch suspends garbage collection.

All members then read their disks in parallel, at full speed. Ctrl-C stops the
scrub and keeps the repairs made so far. Blocks that cannot be repaired are
listed with the affected pins and references. Packs in a bucket are only checked
for presence and size.

JSON for each member: {\"node\", \"checked\", \"repaired\", \"unrepairable\", \"error\"}.
  Without --node it also has \"catalog\": {\"state\": \"equal\" | \"differs\" |
  \"miscounted\" | \"not compared\", \"index\", \"digest\", \"faults\", \"cause\"}
JSON for each listed block: {\"cid\", \"nodes\", \"lost\": true if every member was
  found to lack it, \"pins\": [{\"cid\", \"name\"}], \"references\"}, and
  \"denylist\" with the list's key if the block stores a part of one
Exit code 1: a catalog's state is not \"equal\", a copy could not be repaired, or
a member's scrub did not finish.";
