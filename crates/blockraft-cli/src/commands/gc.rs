//! `blockraft gc`.

use std::time::Duration;

use blockraft_client::{Client, DagError, GcMode, GcPageResult, UnpinnedBlockSummary};
use blockraft_protocol::health::catalog_fault;
use clap::Args;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::block_counter::BlockCounter;
use crate::commands::pin::failure;
use crate::commands::status::responses::{has_lost_blocks, reports};
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::size;
use crate::value_parsers;

/// Count the blocks that no pin covers, or remove them.
///
/// Nothing is removed without --remove. With it, every block without a pin goes, also blocks that were put a moment
/// ago: pin what has to stay. What somebody adds and will pin stays meanwhile. With `collect = "continuous"` in their
/// settings, the nodes remove old blocks by themselves.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct GcArguments {
    /// Delete the unpinned blocks instead of only counting them
    #[arg(long)]
    remove: bool,
    /// How long to wait each time that pins or imports in progress block garbage collection
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = value_parsers::seconds(0..=u64::MAX))]
    wait: u64,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: GcArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    if arguments.remove {
        let GcPageResult { blocks, bytes, spared_blocks, spared_bytes, .. } =
            sweep(&client, arguments.wait, output).await?;
        let object = || {
            json!({
                "blocks": blocks, "bytes": bytes, "removed": true,
                "spared_blocks": spared_blocks, "spared_bytes": spared_bytes,
            })
        };
        output.line(format!("removed: {blocks}  {}", size::human(bytes)), object)?;
        output.flush()?;
        if blocks > 0 {
            output.remark(ABOUT_SPACE);
        }
        if spared_blocks > 0 {
            let length = size::human(spared_bytes);
            let reason = why_spared(&client).await;
            output.remark(format_args!("spared: {spared_blocks}  {length}. {reason}"));
        }
        client.close().await;
        return Ok(CliExitCode::Done);
    }
    let survey = survey(&client, BlockCounter::new(output.format())).await.map_err(|error| failure(&error))?;
    let UnpinnedBlockSummary { blocks, bytes, .. } = survey;
    client.close().await;
    output.line(format!("without a pin: {blocks}  {}", size::human(bytes)), || {
        json!({
            "blocks": blocks, "bytes": bytes, "removed": false,
            "old_blocks": survey.old_blocks, "old_bytes": survey.old_bytes,
            "continuous": survey.mode == GcMode::Continuous,
            "collect_after_seconds": survey.grace_seconds,
        })
    })?;
    if blocks > 0 {
        output.remark(
            "Nothing was removed; `blockraft gc --remove` removes them, except those that an open import may need.",
        );
    }
    output.remark(about_continuous(&survey));
    Ok(CliExitCode::Done)
}

async fn why_spared(client: &Client) -> String {
    match client.imports().await.as_deref() {
        Ok(all @ [oldest, ..]) => format!(
            "Open imports: {}. GC keeps blocks that were stored, found or unpinned since import {} began. \
             {ABOUT_IMPORTS}",
            all.len(),
            oldest.id
        ),
        Ok([]) | Err(_) => "These blocks were being uploaded or pinned meanwhile; repeat the command.".to_owned(),
    }
}

async fn sweep(client: &Client, wait_seconds: u64, output: &Output) -> Result<GcPageResult, CommandError> {
    let mut all = GcPageResult::default();
    let tally = BlockCounter::new(output.format());
    let mut waited_seconds = 0;
    loop {
        tally.show("removed", all.blocks, all.bytes);
        let page = client.sweep(all.next).await;
        let removed =
            (all.blocks > 0).then(|| format!("{} blocks were removed before, and perhaps some more", all.blocks));
        if matches!(page, Err(DagError::HeldByImport)) && waited_seconds == 0 {
            let nodes = client.status_all().await;
            if let Some(fault) = catalog_fault(&reports(client, &nodes).await) {
                return Err(CommandError { exit: CliExitCode::Failed, hint: removed, ..CommandError::usage(fault) });
            }
        }
        if matches!(page, Err(DagError::HeldByImport)) && waited_seconds < wait_seconds {
            if waited_seconds == 0 {
                let remark = format!("Blocks are being imported or pinned: waiting up to {wait_seconds} s.");
                let advice = resume_advice(client).await;
                tally.suspend(|| output.remark(format_args!("{remark} {advice}")));
            }
            sleep(Duration::from_secs(1)).await;
            waited_seconds += 1;
            continue;
        }
        waited_seconds = 0;
        let advice = if matches!(page, Err(DagError::HeldByImport)) { Some(resume_advice(client).await) } else { None };
        let page = page.map_err(|error| CommandError { hint: removed.or(advice), ..failure(&error) })?;
        all.blocks += page.blocks;
        all.bytes += page.bytes;
        all.spared_blocks += page.spared_blocks;
        all.spared_bytes += page.spared_bytes;
        all.next = page.next;
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

/// Builds the advice for when GC is blocked: the first few incomplete pins, and the commands that let GC resume. The
/// pins are looked up here because the node's refusal doesn't list any.
async fn resume_advice(client: &Client) -> String {
    let mut pins = client.pin_set().list();
    let mut found = Vec::new();
    let search = async {
        while found.len() < NAMED_PINS_MAX
            && let Ok(Some(pin)) = pins.next().await
        {
            found.extend((!pin.is_complete).then(|| pin.root.to_string()));
        }
    };
    let _listed_in_part = timeout(SEARCH_TIME, search).await;
    let found = if found.is_empty() {
        String::new()
    } else if Box::pin(has_lost_blocks(client)).await {
        // Don't suggest pins to remove: a pin may be incomplete because blocks were lost. Removing it wouldn't help,
        // and would expose its remaining blocks to GC.
        ", and also pins with lost blocks, which you should keep: `blockraft scrub` names those".to_owned()
    } else {
        format!(", such as {}", found.join(", "))
    };
    format!(
        "{ABOUT_IMPORTS} `blockraft pin ls` marks incomplete pins{found}. Remove one with `blockraft pin rm --name NAME CID` \
         or --nameless, and add --owner if `pin ls --long` shows an owner."
    )
}

async fn survey(client: &Client, tally: BlockCounter) -> Result<UnpinnedBlockSummary, DagError> {
    let mut all = client.survey(None).await?;
    while all.next.is_some() {
        tally.show("without a pin", all.blocks, all.bytes);
        let page = client.survey(all.next).await?;
        all = UnpinnedBlockSummary {
            blocks: all.blocks + page.blocks,
            bytes: all.bytes + page.bytes,
            old_blocks: all.old_blocks + page.old_blocks,
            old_bytes: all.old_bytes + page.old_bytes,
            ..page
        };
    }
    Ok(all)
}

/// Describes what continuous GC removes, or would remove if it were on.
fn about_continuous(survey: &UnpinnedBlockSummary) -> String {
    let old = survey.old_blocks;
    let length = size::human(survey.old_bytes);
    let UnpinnedBlockSummary { grace_seconds, known_seconds, .. } = *survey;
    let (state, verb) = match survey.mode {
        GcMode::Off => ("off", "would remove"),
        GcMode::Continuous => ("on", "removes"),
    };
    let unknown = if known_seconds < grace_seconds {
        format!(" No block is old enough yet: this node has tracked the age of blocks for only {known_seconds} s.")
    } else {
        String::new()
    };
    format!("Continuous collection is {state}. It {verb} blocks after {grace_seconds} s: {old} now, {length}.{unknown}")
}

const NAMED_PINS_MAX: usize = 3;
const SEARCH_TIME: Duration = Duration::from_secs(2);

const ABOUT_SPACE: &str = "The space returns after a node compacts its log (within `log_seconds_max`, 10 minutes by default; sooner on \
    a full disk). A segment is rewritten once half of it is deleted data, or a tenth if space is low. \
    `blockraft status` shows the free space.";

const ABOUT_IMPORTS: &str = "`blockraft imports ls` lists the imports, and `blockraft imports end ID` ends one, which \
    exposes its blocks to GC.";

const AFTER_HELP: &str = "\
Examples:
  blockraft gc
  blockraft gc --remove

--remove deletes even blocks that were stored a moment ago, so pin what you want
to keep. Uploads in progress that will be pinned are protected. To collect
garbage automatically, set `collect = \"continuous\"`.

Prints the number of blocks and their total size.
JSON: {\"blocks\", \"bytes\", \"removed\"}
Without --remove, \"old_blocks\" and \"old_bytes\" show what continuous GC would
delete, and \"continuous\" and \"collect_after_seconds\" show its settings.
With --remove, \"spared_blocks\" and \"spared_bytes\" count the unpinned blocks that
were kept, usually for an open import.";
