//! `blockraft backup restore --root`: exports a graph from the backups, and imports the graph into a cluster.

use blockraft_blocks::{Cid, Codec};
use blockraft_files::Written;
use blockraft_server::backup::{RootRestore, RootRestoreError};
use serde_json::json;

use crate::commands::backup::target::TargetArgument;
use crate::commands::export::NAMES_IN_MEMORY;
use crate::commands::export::record::Record;
use crate::commands::pin::failure;
use crate::connection::ConnectionArguments;
use crate::exit::{Exit, Failure};
use crate::file_failure::file_failure;
use crate::interrupt::await_imports_of;
use crate::output::Output;
use crate::progress::Progress;
use crate::size;

pub(super) async fn run(
    target: &TargetArgument,
    id: Option<&str>,
    root: &Cid,
    is_recursive: bool,
    connection: &ConnectionArguments,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let attempt = format!("restoring {root}");
    let failed = |error| match error {
        RootRestoreError::Backup(error) => target.failure(&error),
        RootRestoreError::Pin(error) => failure(&error),
        RootRestoreError::Import(error) => file_failure(&attempt, &error),
        RootRestoreError::Export(error) => file_failure(&attempt, &error)
            .hint("`blockraft backup ls TARGET --id ID` lists the roots of a backup; `backup verify` finds damage"),
        RootRestoreError::Refused(..) => Failure::failed(&attempt, &error)
            .hint("remove the cause and restore again; `blockraft pin rm` removes the plain pin"),
        error => Failure::failed(&attempt, &error),
    };
    let (repository, _) = target.open(output)?;
    let client = connection.connect().await?;
    let plan = RootRestore::plan(&repository, id, root.clone()).await.map_err(failed)?;
    let plan = if is_recursive { plan.recursive() } else { plan };
    plan.skipped().iter().for_each(|error| output.warn(error));
    if plan.pins().iter().any(|pin| pin.has_expired) {
        output.warn("expired pins were restored without an expiry; set a new one with `blockraft pin expire`");
    }
    if plan.is_direct() && root.codec() != Codec::RAW {
        output.warn(
            "the root had only direct pins, so only its own block is restored; --recursive restores the whole DAG",
        );
    }

    await_imports_of(&client);
    let (mut record, progress) = (Record::new(NAMES_IN_MEMORY), Progress::new(None, output.format()));
    let written = plan.run(&client, Some(&mut record), &|done| progress.show(done)).await;
    progress.finish();
    client.close().await;
    let (Written { created, present, bytes }, pins) = (written.map_err(failed)?, plan.pins());
    if !plan.was_pinned() {
        output.warn(format_args!(
            "the root has no pin in {}, and got a plain one; for its former names and owners, choose a state with --at or --id",
            id.unwrap_or("the backups and checkpoints")
        ));
    }
    let blocks = created + present;
    output.line(
        format_args!("{root}  restored"),
        || json!({ "cid": root.to_string(), "blocks": blocks, "created": created, "bytes": bytes, "pins": pins.len() }),
    )?;
    let bytes = size::human(bytes);
    output.remark(format_args!("{bytes} in {blocks} blocks: {created} created, {present} already present"));
    Ok(Exit::Done)
}
