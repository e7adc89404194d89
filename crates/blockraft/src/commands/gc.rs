//! `blockraft gc`.

use std::time::Duration;

use blockraft_client::{Client, CollectPurpose, Collected, CollectionMode, GraphError, Survey};
use clap::Args;
use serde_json::json;
use tokio::time::sleep;

use crate::commands::pin::failure;
use crate::connection::ConnectionArguments;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::size;
use crate::tally::Tally;

/// Count the blocks that no pin covers, or remove them.
///
/// Nothing is removed without --remove. With it, every block without a pin goes, also blocks that were put a moment
/// ago: pin what has to stay. What somebody adds and will pin stays meanwhile. With `collect = "continuous"` in their
/// settings, the nodes remove old blocks by themselves.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct GcArguments {
    /// Remove the blocks
    #[arg(long)]
    remove: bool,
    /// How long a removal waits at a time for pins and imports that hold it up
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    wait: u64,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: GcArguments, output: &mut Output) -> Result<Exit, Failure> {
    let client = arguments.connection.connect().await?;
    if arguments.remove {
        let Collected { blocks, bytes, .. } = collect(&client, CollectPurpose::Remove, arguments.wait, output).await?;
        client.close().await;
        let object = || json!({ "blocks": blocks, "bytes": bytes, "removed": true });
        output.line(format!("removed: {blocks}  {}", size::human(bytes)), object)?;
        return Ok(Exit::Done);
    }
    let (Collected { blocks, bytes, .. }, survey) = match survey(&client, Tally::new(output.format())).await {
        Ok(survey) => (Collected { blocks: survey.blocks, bytes: survey.bytes, next: None }, Some(survey)),
        // Such a node never collects by itself.
        Err(GraphError::TooOld { .. }) => (collect(&client, CollectPurpose::Preview, 0, output).await?, None),
        Err(error) => return Err(failure(&error)),
    };
    client.close().await;
    output.line(format!("without a pin: {blocks}  {}", size::human(bytes)), || {
        json!({
            "blocks": blocks, "bytes": bytes, "removed": false,
            "old_blocks": survey.map(|survey| survey.old_blocks), "old_bytes": survey.map(|survey| survey.old_bytes),
            "continuous": survey.is_some_and(|survey| survey.mode == CollectionMode::Continuous),
            "collect_after_seconds": survey.map(|survey| survey.grace_seconds),
        })
    })?;
    if 0 < blocks {
        output.remark("Nothing was removed; `blockraft gc --remove` removes them.");
    }
    if let Some(survey) = survey {
        output.remark(about_continuous(&survey));
    }
    Ok(Exit::Done)
}

async fn collect(
    client: &Client,
    purpose: CollectPurpose,
    wait_seconds: u64,
    output: &Output,
) -> Result<Collected, Failure> {
    let mut all = Collected::default();
    let (tally, mut waited_seconds) = (Tally::new(output.format()), 0);
    let what = if purpose == CollectPurpose::Remove { "removed" } else { "without a pin" };
    loop {
        tally.show(what, all.blocks, all.bytes);
        let page = client.collect(all.next, purpose).await;
        if matches!(page, Err(GraphError::HeldByImport)) && waited_seconds < wait_seconds {
            if waited_seconds == 0 {
                let remark = format!("Blocks are being imported or pinned: waiting up to {wait_seconds} s.");
                tally.suspend(|| output.remark(remark));
            }
            sleep(Duration::from_secs(1)).await;
            waited_seconds += 1;
            continue;
        }
        waited_seconds = 0;
        let page = page.map_err(|error| {
            let mut failure = failure(&error);
            let removed = purpose == CollectPurpose::Remove && 0 < all.blocks;
            failure.hint = removed.then(|| format!("{} blocks were removed before, and perhaps some more", all.blocks));
            failure
        })?;
        all = Collected { blocks: all.blocks + page.blocks, bytes: all.bytes + page.bytes, next: page.next };
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

async fn survey(client: &Client, tally: Tally) -> Result<Survey, GraphError> {
    let mut all = client.survey(None).await?;
    while all.next.is_some() {
        tally.show("without a pin", all.blocks, all.bytes);
        let page = client.survey(all.next).await?;
        all = Survey {
            blocks: all.blocks + page.blocks,
            bytes: all.bytes + page.bytes,
            old_blocks: all.old_blocks + page.old_blocks,
            old_bytes: all.old_bytes + page.old_bytes,
            ..page
        };
    }
    Ok(all)
}

/// What a continuous collection does, or would do.
fn about_continuous(survey: &Survey) -> String {
    let (old, length) = (survey.old_blocks, size::human(survey.old_bytes));
    let Survey { grace_seconds, known_seconds, .. } = *survey;
    let (state, verb) = match survey.mode {
        CollectionMode::Off => ("off", "would remove"),
        CollectionMode::Continuous => ("on", "removes"),
    };
    let unknown = if known_seconds < grace_seconds {
        format!(" The node began to count {known_seconds} s ago, so it takes none for that old yet.")
    } else {
        String::new()
    };
    format!("Continuous collection is {state}. It {verb} blocks after {grace_seconds} s: {old} now, {length}.{unknown}")
}

const AFTER_HELP: &str = "\
Examples:
  blockraft gc
  blockraft gc --remove

Prints how many blocks, and their size. JSON: {\"blocks\", \"bytes\", \"removed\"}; without --remove also \"old_blocks\",
\"old_bytes\", \"continuous\" and \"collect_after_seconds\": what a continuous collection would take, and whether it is on.";
