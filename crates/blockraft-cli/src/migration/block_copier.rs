//! Copies blocks from another store into the cluster, and remembers the blocks that were skipped.

use std::collections::BTreeMap;
use std::fmt::Display;

use blockraft_blocks::{Block, Cid, Multihash};
use blockraft_client::{Client, Consistency, DagError, PutError, UnknownOutcomePolicy};
use parking_lot::Mutex;
use serde_json::Value;

use crate::commands::pin::{failure, open_import};
use crate::exit::{CliExitCode, CommandError, causes};
use crate::file_failure::file_failure;
use crate::output::{Output, OutputFormat};
use crate::progress::TransferProgress;

/// Puts migrated blocks into the cluster.
#[derive(Debug)]
pub(crate) struct BlockCopier<'a> {
    pub(crate) client: &'a Client,
    pub(crate) effect: MigrationRunMode,
    /// The maximum size of a block to migrate, in bytes.
    pub(crate) block_max: usize,
    pub(crate) progress: TransferProgress,
    /// Used only to write messages to standard error.
    output: Output,
    done: Mutex<blockraft_files::WriteProgress>,
    /// Blocks that can't be migrated, and have been reported.
    left_out: Mutex<BTreeMap<Multihash, SkipReason>>,
}

/// Why a block wasn't migrated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SkipReason {
    /// Every source said that it doesn't have the block.
    Missing,
    /// The block is on a source's denylist.
    Denied,
    Other,
}

/// Whether the migration changes the cluster or is a dry run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MigrationRunMode {
    Move,
    DryRun,
}

impl MigrationRunMode {
    pub(crate) fn choose(self, fact: &'static str, prediction: &'static str) -> &'static str {
        if self == Self::Move { fact } else { prediction }
    }

    /// Marks a result as coming from a dry run, so that scripts don't mistake it for a real one.
    pub(crate) fn marked(self, mut object: Value) -> Value {
        if self == Self::DryRun {
            object["dry_run"] = true.into();
        }
        object
    }
}

impl<'a> BlockCopier<'a> {
    pub(crate) fn new(client: &'a Client, effect: MigrationRunMode, block_max: usize, format: OutputFormat) -> Self {
        let progress = TransferProgress::new(None, format);
        let output = Output::new(format);
        Self { client, effect, block_max, progress, output, done: Mutex::default(), left_out: Mutex::default() }
    }

    /// Protects the blocks that `work` puts or finds from GC until `work` completes.
    pub(crate) async fn during_import<T>(
        &self,
        work: impl Future<Output = Result<T, CommandError>>,
    ) -> Result<T, CommandError> {
        let import = match self.effect {
            MigrationRunMode::Move => Some(open_import(self.client).await.map_err(|error| failure(&error))?),
            MigrationRunMode::DryRun => None,
        };
        let done = work.await;
        self.progress.finish();
        if let Some(import) = import {
            import.end().await;
        }
        done
    }

    /// Returns, for each multihash in `names`, whether the cluster has that block.
    pub(crate) async fn has(&self, names: &[Multihash]) -> Result<Vec<bool>, CommandError> {
        let found = self.client.stat_many(names, Consistency::Confirmed).await.into_iter();
        let found = found.map(|found| found.map(|length| length.is_some()));
        found.collect::<Result<_, _>>().map_err(|error| file_failure("looking for blocks", &error))
    }

    /// Puts blocks into the cluster. A block that exceeds the nodes' maximum block size is reported and skipped.
    pub(crate) async fn put(&self, blocks: Vec<Block>) -> Result<(), CommandError> {
        let names: Vec<(Multihash, u64)> =
            blocks.iter().map(|block| (*block.multihash(), block.bytes().len() as u64)).collect();
        if self.effect == MigrationRunMode::DryRun {
            names.iter().for_each(|(_, bytes)| self.count(*bytes));
            return Ok(());
        }
        let outcomes = self.client.put_many(blocks, UnknownOutcomePolicy::Resolve).await;
        for ((name, bytes), outcome) in names.into_iter().zip(outcomes) {
            match outcome {
                Ok(_) => self.count(bytes),
                Err(error @ PutError::BlockTooLong { .. }) => self.leave_out(name, &name, causes(&error)),
                Err(error) => return Err(file_failure("putting blocks", &error)),
            }
        }
        Ok(())
    }

    fn count(&self, bytes: u64) {
        let mut done = self.done.lock();
        done.blocks += 1;
        done.bytes += bytes;
        self.progress.show(*done);
    }

    /// The number and size of the blocks put so far, or that a dry run would have put.
    pub(crate) fn done(&self) -> blockraft_files::WriteProgress {
        *self.done.lock()
    }

    /// Reports a block that can't be migrated, once.
    pub(crate) fn leave_out(&self, name: Multihash, told: &dyn Display, reason: impl Display) {
        self.leave_out_for(SkipReason::Other, name, told, reason);
    }

    fn leave_out_for(&self, cause: SkipReason, name: Multihash, told: &dyn Display, reason: impl Display) {
        if self.left_out.lock().insert(name, cause).is_none() {
            let outcome_text = self.effect.choose("was left out", "would be left out");
            self.progress.suspend(|| self.output.complain(format_args!("{told} {outcome_text}: {reason}")));
        }
    }

    /// Reports a block that no Kubo node returned, with each node's reason.
    pub(crate) fn leave_out_refused(&self, name: Multihash, cid: &Cid, reasons: &[String]) {
        // Match on the message text, because Kubo has no distinct status or error code for denied or missing blocks.
        let cause = if reasons.iter().any(|reason| reason.contains("blocked and cannot be provided")) {
            SkipReason::Denied
        } else if reasons.iter().all(|reason| reason.contains("not found locally")) {
            SkipReason::Missing
        } else {
            SkipReason::Other
        };
        self.leave_out_for(cause, name, cid, reasons.join("; "));
    }

    pub(crate) fn has_denied_blocks(&self) -> bool {
        self.left_out.lock().values().any(|cause| *cause == SkipReason::Denied)
    }

    /// Why a DAG that needs this block can't be pinned.
    pub(crate) fn missing_reason(&self, cid: &Cid) -> String {
        match cid.multihash().and_then(|name| self.left_out.lock().get(name).copied()) {
            Some(SkipReason::Denied) => format!("Kubo's denylist blocks {cid}"),
            Some(SkipReason::Other) => format!("block {cid} can't be copied; see the earlier error for that block"),
            Some(SkipReason::Missing) | None => format!("blocks are missing, such as {cid}"),
        }
    }

    pub(crate) fn is_left_out(&self, name: &Multihash) -> bool {
        self.left_out.lock().contains_key(name)
    }

    /// The number of blocks that couldn't be migrated.
    pub(crate) fn left_out(&self) -> usize {
        self.left_out.lock().len()
    }

    pub(crate) fn exit(&self) -> CliExitCode {
        if self.left_out() == 0 { CliExitCode::Done } else { CliExitCode::Failed }
    }
}

/// Checks for admin rights, and returns the cluster's refusal if the client lacks them. The check lists imports, which
/// needs the same rights as changing keys or MFS but changes nothing. Other errors are ignored; the next request will
/// report them.
pub(crate) async fn admin_refusal(client: &Client) -> Option<DagError> {
    client.imports().await.err().filter(|error| matches!(error, DagError::Refused { .. }))
}

/// The number of blocks in one put request.
pub(crate) const BATCH: usize = 32;
