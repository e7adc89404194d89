//! `blockraft backup restore --root`: exports a DAG from the backups, and imports it into a cluster.

use std::time::UNIX_EPOCH;

use blockraft_blocks::{Cid, Codec};
use blockraft_catalog::Owner;
use blockraft_client::PinOutcome;
use blockraft_files::Written;
use blockraft_files::internal::{CidMap, MemoryBudget};
use blockraft_server::backup::{RestoredPin, RootRestore, RootRestoreError};
use clap::Args;
use serde_json::{Value, json};

use crate::commands::backup::target::BackupTargetArgument;
use crate::commands::pin::failure;
use crate::commands::pin::outcome::extent_name;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::file_failure::file_failure;
use crate::interrupt::await_imports_of;
use crate::output::Output;
use crate::progress::TransferProgress;
use crate::{size, span, value_parsers};

#[derive(Debug, Args)]
pub(super) struct RestoreRootArguments {
    /// With --root: restore and pin the whole DAG, even if the root had only direct pins
    #[arg(long, conflicts_with = "data")]
    recursive: bool,
    /// With --root: restore this owner's pins. Required, or --no-owner, if several owners have pinned the root
    #[arg(long, value_name = "OWNER", value_parser = value_parsers::name::<Owner>, conflicts_with = "data")]
    owner: Option<Owner>,
    /// With --root: restore the pins that have no owner
    #[arg(long, conflicts_with_all = ["data", "owner"])]
    no_owner: bool,
    /// With --root: restore public/… pins under that name, which publishes the content. Otherwise they become hidden/…
    #[arg(long, conflicts_with = "data")]
    publish: bool,
}

pub(super) async fn run(
    target: &BackupTargetArgument,
    id: Option<&str>,
    root: &Cid,
    RestoreRootArguments { recursive, owner, no_owner, publish }: &RestoreRootArguments,
    connection: &ConnectionArguments,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let attempt = format!("restoring {root}");
    let failed = |error| match error {
        RootRestoreError::Backup(error) => target.failure(&error),
        RootRestoreError::Pin(error) => failure(&error),
        RootRestoreError::Import(error) => file_failure(&attempt, &error),
        RootRestoreError::Export(error) => file_failure(&attempt, &error)
            .hint("`blockraft backup ls TARGET --id ID` lists the roots of a backup; `backup verify` finds damage"),
        RootRestoreError::Refused(..) => CommandError::failed(&attempt, &error).hint(
            "remove the cause and restore again; if a plain pin was set above, `blockraft pin rm --nameless CID` \
             then removes it",
        ),
        RootRestoreError::SeveralOwners(_) => {
            CommandError::usage(error.to_string()).hint("choose whose pins to restore, with --owner NAME or --no-owner")
        }
        RootRestoreError::NotPinnedBy(_) => {
            CommandError { exit: CliExitCode::Absent, ..CommandError::failed(&attempt, &error) }
                .hint("choose a state with --at or --id; `blockraft backup ls TARGET --id ID --long` shows the owners")
        }
        error => CommandError::failed(&attempt, &error),
    };
    let (repository, _) = target.open(output).await?;
    let client = connection.connect().await?;
    let plan = if owner.is_some() || *no_owner {
        RootRestore::plan_for(&repository, id, root.clone(), owner.as_ref()).await
    } else {
        RootRestore::plan(&repository, id, root.clone()).await
    };
    let plan = plan.map_err(failed)?;
    let plan = if *publish { plan.publishing() } else { plan };
    let plan = if *recursive { plan.recursive() } else { plan };
    plan.skipped().iter().for_each(|error| output.warn(error));
    if plan.is_direct() && root.codec() != Codec::RAW {
        output.warn(
            "the root had only direct pins, so only its own block is restored; --recursive restores the whole DAG",
        );
    }

    await_imports_of(&client);
    let mut record = CidMap::new(&MemoryBudget::default());
    let progress = TransferProgress::new(None, output.format());
    let mut outcomes = Vec::new();
    let mut note = |pin: &RestoredPin, outcome| outcomes.push((pin.clone(), outcome));
    let written = plan.run_reporting(&client, Some(&mut record), &|done| progress.show(done), &mut note).await;
    progress.finish();
    let pins = Vec::from_iter(outcomes.into_iter().map(|(pin, outcome)| report(&pin, outcome, output)));
    client.close().await;
    let Written { created, present, bytes } = written.map_err(failed)?;
    if !plan.was_pinned() {
        output.warn(format_args!(
            "the root has no{} pin in {}, and got a plain one; for its former names and owners, choose a state with --at or --id",
            if *no_owner { " unowned" } else { "" },
            id.unwrap_or("the backups and checkpoints")
        ));
    }
    let blocks = created + present;
    output.line(
        format_args!("{root}  restored"),
        || json!({ "cid": root.to_string(), "blocks": blocks, "created": created, "bytes": bytes, "pins": pins.len(), "pin_details": pins }),
    )?;
    let bytes = size::human(bytes);
    output.remark(format_args!("{bytes} in {blocks} blocks: {created} created, {present} already present"));
    Ok(CliExitCode::Done)
}

/// Reports the outcome of restoring one pin to the user, and returns the same as JSON.
fn report(pin: &RestoredPin, outcome: PinOutcome, output: &Output) -> Value {
    let owner = pin.owner.as_ref().map(Owner::as_str);
    let name = &pin.options.name;
    let extent = extent_name(pin.options.extent);
    let described = format!("{extent}, owner {}, name {name:?}", owner.unwrap_or("-"));
    let is_set = outcome == PinOutcome::Pinned;
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let left = pin.expires.map(|end| format!(", expires in {}", span::human((end / 1_000).saturating_sub(now))));
    if is_set {
        output.remark(format_args!("pin set: {described}{}", left.unwrap_or_default()));
    } else if let Some(left) = left {
        output.warn(format_args!("pin exists, left unchanged: {described}{left}; `blockraft pin expire` renews it"));
    } else {
        output.remark(format_args!("pin exists, left unchanged: {described}"));
    }
    if is_set && pin.has_expired {
        output.warn("expired pins were restored without an expiry; set a new one with `blockraft pin expire`");
    }
    if pin.is_hidden {
        output.warn(format_args!(
            "a public pin was restored as {name:?}, which publishes nothing; to publish the content, repeat with \
             --publish, and then remove this pin"
        ));
    }
    json!({ "type": extent, "owner": owner, "name": (!name.is_empty()).then_some(name), "set": is_set })
}
