//! Migrates pins and their blocks from running Kubo nodes: the pins and MFS of one node, or a pinset.
//!
//! Only absent blocks are fetched. When the cluster refuses an incomplete pin, its error lists the missing descendants
//! of blocks that it already has. So an interrupted migration can resume without storing its progress.

use std::path::Path;
use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::MFS_PIN;
use blockraft_client::{Client, DagError, PinExtent, PinOptions, PinOutcome};
use blockraft_input::escape::escaped;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use tokio::time::timeout;

use crate::commands::pin::failure;
use crate::commands::pin::outcome::extent_name;
use crate::commands::status::responses::has_lost_blocks;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::migration::block_copier::{BlockCopier, MigrationRunMode, admin_refusal};
use crate::migration::comparison::{ClusterPinMatch, PinDifferenceCounts, TenantOwnedPins, compare};
use crate::migration::dag_copier::{DagCopier, DagCopyError};
use crate::migration::foreign_pin::ForeignPin;
use crate::migration::mfs::{MergeResult, is_barring, merge};
use crate::migration::not_migrated::{self, KeyMigrationReporting};
use crate::migration::pin_list::PinList;
use crate::migration::pinset;
use crate::migration::preview::DryRunBlockAccess;
use crate::migration::rpc::{KuboRpc, RpcError};
use crate::migration::sources::{BlockSearch, KuboSources, UnresponsiveKuboPolicy};
use crate::output::{Output, OutputFormat};
use crate::size;

/// Where the list of pins comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PinListSource<'a> {
    Kubo(&'a KuboRpc),
    Pinset(&'a Path),
}

#[derive(Debug)]
enum MigrationOutcome {
    Pinned,
    Present,
    Skipped,
    Failed(String),
}

/// The number of pins with each outcome.
#[derive(Clone, Copy, Debug, Default)]
struct PinOutcomeCounts {
    pinned: u64,
    present: u64,
    skipped: u64,
    failed: u64,
    /// The number of MFS files and directories that weren't migrated.
    paths_left: u64,
}

struct KuboMigration<'a> {
    client: &'a Client,
    copier: &'a BlockCopier<'a>,
    dag_copier: DagCopier<'a>,
    /// The pins that exist in the cluster only under an owner. Needed only in a dry run.
    owned: Option<TenantOwnedPins>,
    /// Whether a dry run must also check the blocks of pins that already exist, because the cluster has lost a block.
    checks_existing_pins: bool,
    /// The cluster's time when the migration started, in milliseconds since 1970.
    started: u64,
}

pub(crate) async fn run(
    copier: &BlockCopier<'_>,
    rpcs: &[KuboRpc],
    from: PinListSource<'_>,
    keys: KeyMigrationReporting,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let (mut pins, source) = match from {
        PinListSource::Kubo(rpc) => (listed(rpc).await?, rpc.address.clone()),
        PinListSource::Pinset(path) => (pinset::read(path).await?, path.display().to_string()),
    };
    let client = copier.client;
    let mut counts = PinOutcomeCounts::default();
    let owned = if copier.effect == MigrationRunMode::DryRun {
        Some(Box::pin(TenantOwnedPins::of(client)).await?)
    } else {
        None
    };
    let dag_copier = DagCopier::new(KuboSources::new(rpcs, copier.block_max), copier);
    let checks_existing_pins = copier.effect == MigrationRunMode::DryRun && Box::pin(has_lost_blocks(client)).await;
    let started = client.cluster_time().await.now();
    let moving = KuboMigration { client, copier, dag_copier, owned, checks_existing_pins, started };
    let moved = copier.during_import(async {
        moving.all(&mut pins, &mut counts, output).await?;
        let PinListSource::Kubo(rpc) = from else { return Ok(CliExitCode::Done) };
        moving.migrate_mfs(rpc, &mut counts, output).await
    });
    let exit = moved.await.map_err(|failure| match failure.hint {
        None => failure.hint("repeat the command: it continues where it stopped"),
        Some(_) => failure,
    })?;
    output.flush()?;
    not_migrated::of_kubos(rpcs, matches!(from, PinListSource::Pinset(_)).then_some(&mut pins), keys, output).await?;

    let done = copier.done();
    let PinOutcomeCounts { pinned, present, skipped, failed, paths_left } = counts;
    let amount = format!("{} in {} blocks", size::human(done.bytes), done.blocks);
    output.remark(match copier.effect {
        MigrationRunMode::Move => format!("{pinned} pins taken over, {present} were there already, {failed} failed; {amount} fetched"),
        MigrationRunMode::DryRun => format!("{pinned} pins would be taken over, {present} are there already, {failed} would fail; at most {amount} to fetch"),
    });
    if 0 < skipped {
        output.remark(format_args!("{skipped} pins skipped: they have expired, or are part of another pin"));
    }
    if let (MigrationRunMode::Move, PinListSource::Kubo(rpc)) = (copier.effect, from) {
        // List the pins again, since pins may have been added to Kubo during the migration.
        pins = listed(rpc).await?;
    }
    let PinDifferenceCounts { lacking, only_in_cluster, other_expiry } = compare(copier, &mut pins, output).await?;
    if output.format() == OutputFormat::Json {
        let mut sums = json!({
            "source": source, "pinned": pinned, "present": present, "failed": failed, "blocks": done.blocks,
            "bytes": done.bytes, "left_out": copier.left_out(),
        });
        for (key, count) in [
            ("paths_left", paths_left),
            ("skipped", skipped),
            ("lacking", lacking),
            ("only_in_cluster", only_in_cluster),
            ("other_expiry", other_expiry),
        ] {
            if count > 0 {
                sums[key] = count.into();
            }
        }
        output.line("", || copier.effect.marked(sums))?;
    }
    Ok(exit.max(if failed + lacking == 0 { copier.exit() } else { CliExitCode::Failed }))
}

async fn listed(rpc: &KuboRpc) -> Result<PinList, CommandError> {
    PinList::of_kubo(rpc).await.map_err(|error| unlisted(&rpc.address, &error))
}

fn unlisted(address: &str, error: &RpcError) -> CommandError {
    let failure = CommandError::failed(format_args!("listing the pins of {address}"), error);
    match error {
        RpcError::Unreachable { .. } | RpcError::Late => failure.hint(
            "is Kubo running? Start it with `ipfs daemon`; `ipfs config Addresses.API` tells its address. For a repository without a daemon, specify its directory: --from ~/.ipfs",
        ),
        _ => failure,
    }
}

impl KuboMigration<'_> {
    /// Migrates all pins: direct pins first, and pins that had to wait for an unresponsive Kubo last.
    async fn all(
        &self,
        pins: &mut PinList,
        counts: &mut PinOutcomeCounts,
        output: &mut Output,
    ) -> Result<(), CommandError> {
        let mut postponed = PinList::new()?;
        let mut changes = self.dag_copier.sources.changes();
        for extent in [PinExtent::Direct, PinExtent::Recursive] {
            let pins = pins.read()?.filter(|pin| !pin.as_ref().is_ok_and(|pin| pin.extent() != extent));
            // Pins that need an unresponsive Kubo are postponed, except in a dry run: that stores nothing, so a second
            // attempt at a pin would count its blocks twice.
            let postponed = (self.copier.effect != MigrationRunMode::DryRun).then_some(&mut postponed);
            self.round(pins, postponed, counts, output).await?;
        }
        // Retry the postponed pins whenever an unresponsive Kubo responds again, so that the pins that it can complete
        // don't wait behind those that need a Kubo that is still unresponsive.
        for _ in 0..REPETITIONS_MAX {
            if postponed.read()?.next().is_none() || timeout(RETURN_TIME_MAX, changes.changed()).await.is_err() {
                break;
            }
            let mut pins = core::mem::replace(&mut postponed, PinList::new()?);
            self.round(pins.read()?, Some(&mut postponed), counts, output).await?;
        }
        self.round(postponed.read()?, None, counts, output).await
    }

    async fn round(
        &self,
        pins: impl Iterator<Item = Result<ForeignPin, CommandError>>,
        mut postponed: Option<&mut PinList>,
        counts: &mut PinOutcomeCounts,
        output: &mut Output,
    ) -> Result<(), CommandError> {
        let on_silence =
            if postponed.is_some() { UnresponsiveKuboPolicy::Postpone } else { UnresponsiveKuboPolicy::Wait };
        let take = |pin: Result<ForeignPin, CommandError>| async move {
            let pin = pin?;
            let outcome = self.take_over(&pin, &BlockSearch::new(on_silence)).await;
            Ok::<_, CommandError>((pin, outcome))
        };
        let mut outcomes = stream::iter(pins).map(take).buffer_unordered(PINS_MAX);
        while let Some((pin, outcome)) = outcomes.try_next().await? {
            match outcome {
                Ok(outcome) => self.copier.progress.suspend(|| self.report(&pin, outcome, counts, output))?,
                Err(DagCopyError::Postponed) => postponed.iter_mut().try_for_each(|list| list.push(&pin))?,
                Err(DagCopyError::Command(failure)) => return Err(failure),
            }
        }
        Ok(())
    }

    fn report(
        &self,
        pin: &ForeignPin,
        outcome: MigrationOutcome,
        counts: &mut PinOutcomeCounts,
        output: &mut Output,
    ) -> Result<(), CommandError> {
        let (word, count, error) = match outcome {
            MigrationOutcome::Pinned => ("pinned", &mut counts.pinned, None),
            MigrationOutcome::Present => ("present", &mut counts.present, None),
            MigrationOutcome::Skipped => ("skipped", &mut counts.skipped, None),
            MigrationOutcome::Failed(error) => ("failed", &mut counts.failed, Some(error)),
        };
        *count += 1;
        let (ForeignPin { cid, name, .. }, effect) = (pin, self.copier.effect);
        if let Some(error) = &error {
            let outcome_text = effect.choose("isn't pinned", "would stay behind");
            output.complain(escaped(format_args!("{} {outcome_text}: {error}", pin.title())));
        }
        if output.format() == OutputFormat::Text && (word != "pinned" || effect == MigrationRunMode::DryRun) {
            return Ok(());
        }
        let gap = if name.is_empty() { "" } else { "  " };
        let kind = extent_name(pin.extent());
        output.line(escaped(format_args!("{cid}{gap}{name}")), || {
            effect.marked(json!({ "cid": cid, "type": kind, "name": name, "outcome": word, "error": error }))
        })
    }

    /// Fetches the missing blocks of a pin, and adds the pin to the cluster.
    async fn take_over(&self, pin: &ForeignPin, search: &BlockSearch) -> Result<MigrationOutcome, DagCopyError> {
        let (root, options) = match pin.request() {
            _ if pin.is_needless(self.started) => return Ok(MigrationOutcome::Skipped),
            Ok(request) => request,
            Err(reason) => return Ok(MigrationOutcome::Failed(reason)),
        };
        // Dry run only: check whether the cluster already has this pin. In a real run, the catalog checks that when the
        // pin is added.
        if self.owned.as_ref().is_some_and(|owned| !owned.contains(&root, pin)) {
            let found = ClusterPinMatch::find(self.client, &root, &options).await?;
            if found.is_equal && self.checks_existing_pins {
                let obstacle = self.dag_copier.fetch(vec![root], options.extent, search).await?;
                return Ok(obstacle.map_or(MigrationOutcome::Present, MigrationOutcome::Failed));
            }
            if found.is_equal {
                return Ok(MigrationOutcome::Present);
            }
            if found.has_other_meta {
                let reason = "the cluster already has this pin with different metadata; remove that pin first";
                return Ok(MigrationOutcome::Failed(reason.to_owned()));
            }
        }
        if self.copier.effect == MigrationRunMode::DryRun {
            let obstacle = self.dag_copier.fetch(vec![root], options.extent, search).await?;
            return Ok(obstacle.map_or(MigrationOutcome::Pinned, MigrationOutcome::Failed));
        }
        let pins = self.client.pin_set().expiring(pin.expires).dated(pin.created);
        let mut wanted = vec![root.clone()];
        let mut missed = Vec::new();
        loop {
            let _told_by_the_pin = self.dag_copier.fetch(wanted, options.extent, search).await?;
            let missing = match pins.add(&root, &options).await {
                Ok(PinOutcome::Pinned) => return Ok(MigrationOutcome::Pinned),
                Ok(PinOutcome::AlreadyPinned) => return Ok(MigrationOutcome::Present),
                Err(DagError::Incomplete { missing, .. }) => missing,
                Err(error @ (DagError::Unavailable(_) | DagError::Unknown { .. })) => {
                    return Err(failure(&error).into());
                }
                Err(error) => return Ok(MigrationOutcome::Failed(causes(&error))),
            };
            let is_wanted = |cid: &&Cid| cid.multihash().is_some_and(|name| !self.copier.is_left_out(name));
            wanted = missing.iter().filter(is_wanted).cloned().collect();
            if wanted.is_empty() || missing == missed {
                return Ok(MigrationOutcome::Failed(self.copier.missing_reason(missing.first().unwrap_or(&root))));
            }
            missed = missing;
        }
    }

    /// Migrates MFS (the files of `ipfs files` and of IPFS Desktop), which Kubo keeps without a pin.
    async fn migrate_mfs(
        &self,
        rpc: &KuboRpc,
        counts: &mut PinOutcomeCounts,
        output: &Output,
    ) -> Result<CliExitCode, CommandError> {
        let root = match rpc.mutable_root().await {
            Ok(Some(root)) => root,
            Ok(None) => return Ok(CliExitCode::Done),
            Err(error) => {
                output.warn(format_args!("MFS (`ipfs files`) may not have been migrated: {}", causes(&error)));
                return Ok(CliExitCode::Done);
            }
        };
        let effect = self.copier.effect;
        let MergeResult { added, failed, barred } = self.merge_mfs(root).await?;
        let outcome_text = effect.choose("stayed behind", "would stay behind");
        counts.paths_left = (failed.len() + usize::from(barred.is_some())) as u64;
        if let Some(error) = barred {
            let advice = "repeat the command as the client admin";
            output.warn(format_args!("the files of `ipfs files` {outcome_text}: {}; {advice}", causes(&error)));
            return Ok(CliExitCode::Done);
        }
        self.copier.progress.suspend(|| {
            for (path, failure) in &failed {
                let message =
                    format!("{} of `ipfs files` {outcome_text}: {}", escaped(path), escaped(&failure.message));
                output.complain_of(&CommandError {
                    timeout: failure.timeout.clone(),
                    ..CommandError::new(failure.exit, message)
                });
            }
            if effect == MigrationRunMode::Move {
                let failed = failed.len();
                output.remark(format_args!("{added} files and folders of `ipfs files` taken over, {failed} failed"));
            }
        });
        Ok(if failed.is_empty() { CliExitCode::Done } else { CliExitCode::Failed })
    }

    async fn merge_mfs(&self, root: Cid) -> Result<MergeResult, CommandError> {
        let client = self.client;
        let effect = self.copier.effect;
        let mut barred = admin_refusal(client).await;
        if barred.is_none() && effect == MigrationRunMode::Move {
            let probe = client.pin_set().add(&root, &PinOptions::default().named(MFS_PIN)).await;
            barred = probe.err().filter(is_barring);
        }
        if barred.is_some() {
            return Ok(MergeResult { barred, ..MergeResult::default() });
        }
        // Copy the MFS blocks by migrating a pin of the MFS root: pinning reports the missing blocks, including
        // descendants of blocks that are present.
        let pin = ForeignPin { cid: root.to_string(), name: MFS_PIN.to_owned(), ..ForeignPin::default() };
        let fetched = match self.take_over(&pin, &BlockSearch::new(UnresponsiveKuboPolicy::Wait)).await {
            Err(DagCopyError::Command(failure)) => return Err(failure),
            outcome => outcome.ok(),
        };
        if effect == MigrationRunMode::Move {
            return merge(self.copier, client, root).await;
        }
        let mut merged =
            merge(self.copier, &DryRunBlockAccess { client, sources: &self.dag_copier.sources }, root).await?;
        // If some MFS blocks couldn't be fetched, report that without a path. A dry run can't tell which paths the
        // missing blocks belong to, because that requires adding pins.
        if let Some(MigrationOutcome::Failed(reason)) = fetched {
            merged.failed.push(("a part".to_owned(), CommandError::new(CliExitCode::Failed, reason)));
        }
        Ok(merged)
    }
}

/// The maximum number of pins that are migrated concurrently.
const PINS_MAX: usize = 32;

/// The maximum number of times that a pin is postponed again. Without a limit, a Kubo that responds late to every
/// request would postpone its pins for ever.
const REPETITIONS_MAX: usize = 4;

/// How long postponed pins wait for an unresponsive Kubo to respond again. After that, it is asked for their blocks
/// anyway, since perhaps only one request hangs.
const RETURN_TIME_MAX: Duration = Duration::from_secs(5);
