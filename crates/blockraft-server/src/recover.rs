//! Forced recovery after a majority of the voters is permanently lost.
//!
//! The node must be stopped; its lock is held meanwhile. [`blockraft_driver::forced_recovery`] describes the written
//! entries and the assumptions.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use blockraft_blocks::BlockStore;
use blockraft_blocks_segment::{OpenFileLimits as StoreFiles, Options as SegmentOptions};
use blockraft_catalog::Catalog;
use blockraft_catalog::tiering::BucketTier;
use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
use blockraft_driver::SurvivorState;
use blockraft_driver::forced_recovery::ForcedRecoveryPlan;
use blockraft_log::{Cause, LogState, LogStore};
use blockraft_log_rocksdb::{RocksLog, RocksLogConfig};
use blockraft_node::BucketOpener;
use blockraft_node::forced_recovery::StoppedMember;
use blockraft_node_core::tiering::BucketPrefix;
use blockraft_table::KeyRange;
use blockraft_types::{ChainDigest, ClusterId, GroupId, Membership, NodeId, Position};

use crate::backup::repository::{BackupManifest, IntactBackupSearchOptions, Repository};
use crate::bootstrap::volume::MemberVolume;
use crate::bucket::opener::DefaultBucketOpener;
use crate::data_dir::{DataDir, ROLLBACK_VERDICT};
use crate::file_access::is_present;
use crate::history::former_members;
use crate::parts::segments::{MissingSegments, open_segments};
use crate::rebuild::previous_stores;
use crate::stored_fence::{self, StoredRemovalFence};
use crate::{durable_file, expiry_pause, location, rehearsal, rollback_verdict};

/// A summary of the cluster state that a stopped node's data directory contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDirStateSummary {
    /// The cluster id.
    pub cluster: ClusterId,
    /// The Raft state that has survived on this node.
    pub remnant: SurvivorState,
}

/// The result of a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryOutcome {
    /// The state of the directory before the recovery.
    pub before: SurvivorState,
    /// The recovery plan that was carried out.
    pub plan: ForcedRecoveryPlan,
}

/// Returns the data directory inside the volume `dir`, or else `dir` itself.
///
/// # Errors
///
/// The directory holds several members, or an unfinished restore.
pub fn data_dir_in(dir: &Path) -> Result<PathBuf, anyhow::Error> {
    Ok(location::find(dir)?.unwrap_or_else(|| dir.to_owned()))
}

/// Whether a data directory belongs to a member that is started with a cluster secret and a member list.
#[doc(hidden)]
#[must_use]
pub fn starts_with_secret(data_dir: &Path) -> bool {
    // Only a member that is started with a secret has a member list saved on its volume. Treat an unreadable list as
    // present.
    !MemberVolume::listed_around(data_dir).is_ok_and(|listed| listed.is_empty())
}

/// Examines the data directory of a stopped node.
///
/// A log that is damaged or has lost its tail stays unchanged, as evidence. A node that has dropped its log for a
/// rebuild is assessed from the log and catalog that were saved before the rebuild, if those are readable.
///
/// # Errors
///
/// The path isn't a data directory, a process serves the directory, or the log or catalog can't be read.
pub fn survey(path: &Path) -> Result<DataDirStateSummary, anyhow::Error> {
    let directory = DataDir::open_as_owner(path)?;
    let genesis = directory.identity.genesis();
    let Ok(Some((stopped, log))) = before_rebuild(&directory, &genesis) else {
        return survey_present(&directory, &genesis);
    };
    let log = log.load(GROUP)?.context("the log saved before the rebuild is empty")?;
    Ok(DataDirStateSummary { cluster: stopped.cluster, remnant: stopped.survey(&log)? })
}

/// The [newest intact](Repository::newest_intact) checkpoint or restore point in the bucket of a stopped node, if its
/// log position is after `reach`, and the address of its prefix. Reads no blocks, and writes nothing.
///
/// # Errors
///
/// As for [`survey`], or the bucket can't be read with the node's bucket credentials.
pub async fn further_checkpoint(
    path: &Path,
    reach: Position,
) -> Result<Option<(BackupManifest, String)>, anyhow::Error> {
    let Some(dir) = bucket_prefix(path)? else { return Ok(None) };
    let opener = DefaultBucketOpener::new(path);
    let search = IntactBackupSearchOptions { beyond: Some(reach), ..IntactBackupSearchOptions::default() };
    let finding = async { Repository::new(opener.open(&dir).await?).newest_intact(&search).await };
    let found = finding.await;
    opener.stop().await;
    Ok(found?.state.map(|backup| (backup, dir)))
}

/// The address of a stopped node's prefix in its bucket, if it has one.
///
/// # Errors
///
/// As for [`survey`].
#[doc(hidden)]
pub fn bucket_prefix(path: &Path) -> Result<Option<String>, anyhow::Error> {
    cluster_prefix(&DataDir::open_as_owner(path)?)
}

fn cluster_prefix(directory: &DataDir) -> Result<Option<String>, anyhow::Error> {
    let genesis = directory.identity.genesis();
    let StoppedMember { cluster, table, .. } = match before_rebuild(directory, &genesis)? {
        Some((stopped, _)) => stopped,
        None => stopped(directory, &directory.catalog(), &genesis)?,
    };
    let tier = Catalog::open(table, GROUP, ChainDigest::genesis(cluster, GROUP, &genesis))?.reader().tier()?.value;
    Ok(tier.filter(BucketTier::is_in_use).map(|tier| {
        format!("{}/{}", tier.address.as_str().trim_end_matches('/'), BucketPrefix::name_of(cluster, &tier))
    }))
}

/// Opens the catalog and log that were saved before a rebuild, if the node has discarded its log for that rebuild and
/// hasn't yet received the entries again.
fn before_rebuild<'a>(
    directory: &DataDir,
    genesis: &'a Membership,
) -> Result<Option<(StoppedMember<'a>, RocksLog)>, anyhow::Error> {
    previous_stores::finish_return(directory).context("finishing a recovery")?;
    let aside = previous_stores::aside(directory.path());
    if !aside.try_exists()? || survey_present(directory, genesis)?.remnant.lost_tail.is_none() {
        return Ok(None);
    }
    let open = || {
        let stopped = stopped(directory, &aside, genesis)?;
        let mut first = Vec::new();
        // Scan the whole table to detect damage, because opening it reads only a few records.
        loop {
            let mut page = stopped.table.view().scan(KeyRange { first: &first, end: &[u8::MAX; 8] }, 1_024)?;
            let Some((last, _)) = page.pop() else { break };
            first = [last.as_slice(), &[0]].concat();
        }
        anyhow::Ok(Some((stopped, RocksLog::open(aside.join("log"))?)))
    };
    open().context(
        "the node has dropped its log to rebuild its catalog, and the kept files are damaged, so a recovery would lose \
         every block: recover another member, or see `blockraft backup restore --help`",
    )
}

fn survey_present(directory: &DataDir, genesis: &Membership) -> Result<DataDirStateSummary, anyhow::Error> {
    let stopped = stopped(directory, &directory.catalog(), genesis)?;
    let mut bereft = None;
    let mut look = |_, left: &LogState| {
        bereft = Some(left.clone());
        Err("the log is only being inspected".into())
    };
    let log = RecoverySourceLog::open(directory, &stopped, &mut look);
    let log = match bereft {
        Some(left) => left,
        None => log?
            .log
            .load(GROUP)?
            .ok_or_else(|| anyhow!("the node has no Raft log, because it has never been started"))?,
    };
    Ok(DataDirStateSummary { cluster: stopped.cluster, remnant: stopped.survey(&log)? })
}

/// Whether an earlier start found the data directory rolled back: another member has seen a newer state of this node
/// than the directory holds.
///
/// # Errors
///
/// The file with the verdict can't be read.
pub fn is_rolled_back(path: &Path) -> Result<bool, anyhow::Error> {
    Ok(rollback_verdict::read(&path.join(ROLLBACK_VERDICT))?.is_some())
}

/// Lets the node of a data directory continue alone, after an operator has declared the nodes in `lost` permanently
/// lost.
///
/// The recovery is durable when the function returns, and safe to repeat. If any pins expire, it also sets the cluster
/// setting `pin_expiry_paused`, because the node may lack recent renewals of pins. A fenced node is recovered only if
/// `lost` has the node that fenced it, and the recovery then lifts the fence.
///
/// # Errors
///
/// As for [`survey`]. The recovery can also fail, or be refused, which leaves everything unchanged.
pub async fn recover(path: &Path, lost: &BTreeSet<NodeId>) -> Result<RecoveryOutcome, anyhow::Error> {
    let directory = DataDir::open_as_owner(path)?;
    let verdict = directory.rollback_verdict();
    let kept = rollback_verdict::read(&verdict).with_context(|| format!("reading {}", verdict.display()))?;
    if let Some(by) = kept.and_then(|kept| kept.remembered_by).filter(|by| !lost.contains(by)) {
        bail!(
            "node {by} has seen this node further ahead than its data directory is: recover node {by}, or name it as lost too"
        );
    }
    if let Some(by) = StoredRemovalFence::read(&directory)?.by.filter(|by| !lost.contains(by)) {
        bail!("node {by} has reported this node as removed: use the cluster of node {by}, or name it as lost too");
    }
    let genesis = directory.identity.genesis();
    put_in_place(&directory)?;
    // If an unfinished rebuild has set the previous log and catalog aside, run the recovery on them there, and move
    // them back only afterwards: the node must never run with their old Raft term again.
    let earlier = before_rebuild(&directory, &genesis)?;
    let goes_back = earlier.is_some();
    let (stopped, mut opened) = if let Some((stopped, log)) = earlier {
        (stopped, RecoverySourceLog { log, salvaged: None })
    } else {
        let stopped = stopped(&directory, &directory.catalog(), &genesis)?;
        let mut may_go_on = |_, left: &LogState| Ok(stopped.survey(left)?.plan(lost).map(drop)?);
        let opened = RecoverySourceLog::open(&directory, &stopped, &mut may_go_on)?;
        (stopped, opened)
    };
    let log = &mut opened.log;
    let found =
        log.load(GROUP)?.ok_or_else(|| anyhow!("the node has no Raft log, because it has never been started"))?;
    let before = stopped.survey(&found)?;
    let blocks =
        open_segments(&directory.blocks(), SegmentOptions::default(), StoreFiles::default(), MissingSegments::Refuse)
            .context("opening the block store")?;
    let plan = stopped.recover(log, &blocks, lost).await?;
    former_members::record(&directory, before.membership()).context("recording the removed members' addresses")?;
    expiry_pause::after_recovery(&stopped, log).context("pausing pin expiry")?;
    blocks.close().await.context("closing the block store")?;
    opened.replace_log(&directory)?;
    drop(stopped);
    if goes_back {
        previous_stores::put_back(&directory).context("restoring the files from before the rebuild")?;
    }
    durable_file::remove(&verdict).context("clearing the data directory's rollback marker")?;
    stored_fence::lift(&directory)?;
    Ok(RecoveryOutcome { before, plan })
}

/// Marks a copy of a data directory as a rehearsal, durably. Call this before [`recover`].
///
/// Its node then only reads the bucket, has no swarm, and connects to no other node.
///
/// # Errors
///
/// The path isn't a data directory, a process serves the directory, or the file `rehearsal` can't be written.
pub fn mark_as_rehearsal(path: &Path) -> Result<(), anyhow::Error> {
    rehearsal::mark(&DataDir::open_as_owner(path)?)
}

/// Whether the directory of a stopped node is [marked](mark_as_rehearsal) as a rehearsal.
///
/// # Errors
///
/// The path isn't a data directory, or a process serves the directory.
#[doc(hidden)]
pub fn is_rehearsal(path: &Path) -> Result<bool, anyhow::Error> {
    rehearsal::is_marked(&DataDir::open(path)?)
}

/// The voter that has reported a stopped node as removed; `None` unless the node is fenced.
///
/// # Errors
///
/// The path isn't a data directory, a process serves the directory, or the file `fenced` can't be read.
#[doc(hidden)]
pub fn fenced_by(path: &Path) -> Result<Option<NodeId>, anyhow::Error> {
    let directory = DataDir::open(path)?;
    Ok(StoredRemovalFence::read(&directory)?.by)
}

/// Lets a stopped node rejoin its cluster after a mistaken forced recovery of another node has
/// [fenced](blockraft_node::Node::superseded_by) it. Returns whether the node was fenced.
///
/// Stop the recovered node first, and wipe its disk. **The writes that it has acknowledged are lost.** The recovered
/// node can't fence this node again. If it still runs, it fences itself once it has queried this node, for which it
/// needs the CA or client credentials.
///
/// # Errors
///
/// The path isn't a data directory, a process serves the directory, or the file `fenced` can't be deleted.
pub fn lift_fence(path: &Path) -> Result<bool, anyhow::Error> {
    stored_fence::lift(&DataDir::open(path)?)
}

/// The log on which a recovery works: the stopped node's own log or, if that is damaged, a new log with the entries
/// salvaged from it.
struct RecoverySourceLog {
    log: RocksLog,
    salvaged: Option<SalvagedLog>,
}

/// The directory of a salvaged log before it replaces the damaged log; removed on drop.
struct SalvagedLog(PathBuf);

impl Drop for SalvagedLog {
    fn drop(&mut self) {
        let _removed_at_the_next_attempt = fs::remove_dir_all(&self.0);
    }
}

impl RecoverySourceLog {
    fn open(
        directory: &DataDir,
        stopped: &StoppedMember<'_>,
        may_go_on: &mut dyn FnMut(GroupId, &LogState) -> Result<(), Cause>,
    ) -> Result<Self, anyhow::Error> {
        let target = directory.log();
        let recovered = recovered(directory);
        let damaged = if is_present(&target)? { target } else { recovered };
        let opened = RocksLog::open_although(&damaged, RocksLogConfig::default(), &mut *may_go_on);
        let error = match opened {
            Err(error) if error.is_damage() => error,
            opened => return Ok(Self { log: opened.context("opening the log")?, salvaged: None }),
        };
        let salvaged = SalvagedLog(directory.log().with_extension("salvaging"));
        if is_present(&salvaged.0)? {
            fs::remove_dir_all(&salvaged.0).with_context(|| format!("removing {}", salvaged.0.display()))?;
        }
        let applied = BTreeMap::from([(GROUP, stopped.applied()?)]);
        RocksLog::salvage_around(&damaged, &salvaged.0, &applied)
            .with_context(|| format!("{error}, and salvaging it failed"))?;
        let log = RocksLog::open_although(&salvaged.0, RocksLogConfig::default(), may_go_on);
        Ok(Self { log: log.context("opening the intact part of the log")?, salvaged: Some(salvaged) })
    }

    /// Replaces the damaged log by the salvaged one, and keeps the damaged log beside it.
    fn replace_log(self, directory: &DataDir) -> Result<(), anyhow::Error> {
        let Self { log, salvaged } = self;
        drop(log);
        let Some(salvaged) = salvaged else { return Ok(()) };
        let target = directory.log();
        let recovered = recovered(directory);
        if is_present(&recovered)? {
            // Remove the leftover of an earlier recovery that was interrupted before it moved the damaged log away.
            fs::remove_dir_all(&recovered).with_context(|| format!("removing {}", recovered.display()))?;
        }
        // Give the salvaged log the name that marks it as complete, so that the next attempt finds it if a later step
        // fails.
        fs::rename(&salvaged.0, &recovered).context("saving the recovered log")?;
        let mut numbered = (1_u32..).map(|number| target.with_extension(format!("damaged-{number}")));
        let kept = numbered.find(|kept| !matches!(is_present(kept), Ok(true))).context("saving the damaged log")?;
        fs::rename(&target, &kept).with_context(|| format!("saving the damaged log as {}", kept.display()))?;
        put_in_place(directory)
    }
}

/// Renames the recovered log to `log`, if the damaged log has already been moved away. This also finishes a recovery
/// that was interrupted between those two renames.
pub(crate) fn put_in_place(directory: &DataDir) -> Result<(), anyhow::Error> {
    let target = directory.log();
    let recovered = recovered(directory);
    if is_present(&target)? || !is_present(&recovered)? {
        return Ok(());
    }
    durable_file::rename(&recovered, &target).context("moving the recovered log into place")
}

/// The temporary path of a salvaged and recovered log, until it replaces the damaged log.
fn recovered(directory: &DataDir) -> PathBuf {
    directory.log().with_extension("recovered")
}

fn stopped<'a>(
    directory: &DataDir,
    catalog: &Path,
    genesis: &'a Membership,
) -> Result<StoppedMember<'a>, anyhow::Error> {
    let file = &directory.identity;
    let table = RocksTable::open(catalog, &RocksTableOptions::default()).context("opening the catalog")?;
    let cluster = file.cluster;
    let node = file.node;
    let incarnation = file.incarnation;
    let table = Arc::new(table);
    Ok(StoppedMember { cluster, node, incarnation, group: GROUP, genesis, table })
}

/// The id of the only Raft group that a blockraft server runs.
pub(crate) const GROUP: GroupId = GroupId(0);
