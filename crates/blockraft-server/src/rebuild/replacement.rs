//! Replaces the damaged catalog of a stopped node by an empty one.
//!
//! A start repeats all steps while the marker `catalog.damaged` exists. The directory `catalog/damaged` holds the old
//! files until the new catalog has caught up.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use anyhow::{Context, ensure};
use blockraft_catalog::MemoryTable;
use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
use blockraft_core::recovery::others_can_elect;
use blockraft_log::{Anchor, Cause, LogState, LogStore};
use blockraft_log_rocksdb::{RocksLog, RocksLogConfig};
use blockraft_node::NodeConfig;
use blockraft_node_core::member::lost_tail;
use blockraft_table_rocksdb::{DatabaseHealth, health_of};
use blockraft_types::{ChainDigest, Membership, NodeId, Position};
use tracing::warn;

use crate::data_dir::DataDir;
use crate::error::CatalogDamage;
use crate::file_access::{is_absent, is_present};
use crate::open_files::OpenFileLimits;
use crate::rebuild::membership_file;
use crate::rebuild::previous_stores::{self, aside};
use crate::{address_file, durable_file, recover};

/// Where the contents of the new catalog come from.
enum CatalogSource {
    /// The node's own log, which hasn't been compacted.
    Log,
    /// The other members in this Raft configuration, from which the catalog is copied.
    Members(Membership),
}

impl CatalogSource {
    fn of(log: &LogState, remembered: Option<&Membership>, node: NodeId) -> Option<Self> {
        if log.anchor.position == Position::ZERO {
            return Some(Self::Log);
        }
        let newest = log.memberships.last().map(|(_, newest)| newest).or(remembered);
        newest.filter(|newest| others_can_elect(newest, node)).cloned().map(Self::Members)
    }
}

/// Asks the stopped node in `path` to rebuild its catalog after its next start. Deletes nothing.
///
/// # Errors
///
/// The node runs, is rebuilding already, or has no source for a new catalog.
pub fn request_rebuild(path: &Path) -> Result<(), anyhow::Error> {
    let directory = DataDir::open_as_owner(path)?;
    // Refuse while a rebuild is in progress: a second request would discard the log without waiting for the rebuild
    // permit.
    ensure!(
        !is_present(&aside(path))?,
        "a rebuild is under way: start the node, and wait for `catalog_rebuilt` in its log"
    );
    let remembered = membership_file::read(path).context("reading the file `membership`")?;
    let log = RocksLog::open(directory.log()).context("opening the log")?.load(recover::GROUP)?;
    let log = log.context("the node has no Raft log, because it has never been started")?;
    ensure!(
        CatalogSource::of(&log, remembered.as_ref(), directory.identity.node).is_some(),
        "nothing was changed, because the log lacks its first entries and the other voters are no quorum: run \
         `blockraft recover` on a healthy member, or use `blockraft backup restore`"
    );
    let marker = health_of(&directory.catalog()).marker();
    // Write the rebuild request if there is no marker file, or if the marker says `POSTPONED`: the next start would
    // clear such a marker, and the request would be lost.
    if !is_present(&marker)? || fs::read(&marker).context("reading the last rebuild request")? == POSTPONED {
        durable_file::replace(&marker, REQUESTED).context("saving the rebuild request")?;
    }
    Ok(())
}

/// Whether the node may try to run with its damaged catalog first: no rebuild is in progress, and the marker file
/// doesn't demand one now.
pub(crate) fn may_wait(directory: &DataDir, health: &DatabaseHealth) -> bool {
    is_absent(&aside(directory.path())) && !fs::read(health.marker()).is_ok_and(|marker| marker.trim_ascii() == DUE)
}

/// If a rebuild would discard the log, defers it to the running node, which waits for the rebuild permit. Returns
/// whether the rebuild was deferred.
pub(crate) fn defer(
    directory: &DataDir,
    config: &NodeConfig,
    health: &DatabaseHealth,
    log: &dyn LogStore,
) -> Result<bool, anyhow::Error> {
    let remembered = membership_file::read(directory.path()).context("reading the file `membership`")?;
    let source =
        log.load(config.group)?.and_then(|log| CatalogSource::of(&log, remembered.as_ref(), config.identity.node));
    let costs_log = matches!(source, Some(CatalogSource::Members(_)));
    if costs_log {
        durable_file::replace(&health.marker(), REQUESTED).context("saving the rebuild request")?;
    }
    Ok(costs_log)
}

/// Replaces the catalog, and returns whether it did. Without a source for the contents, catalog and log stay unchanged.
pub(crate) fn replace(
    directory: &DataDir,
    files: OpenFileLimits,
    config: &NodeConfig,
    health: &DatabaseHealth,
) -> Result<bool, anyhow::Error> {
    recover::put_in_place(directory)?;
    let remembered = membership_file::read(directory.path()).context("reading the file `membership`")?;
    let source = |log: &LogState| CatalogSource::of(log, remembered.as_ref(), config.identity.node);
    let may_go_on = |_, left: &LogState| match source(left) {
        Some(CatalogSource::Log) => lost_tail::check(config, Arc::new(MemoryTable::new()), left),
        Some(CatalogSource::Members(_)) => Ok(()),
        None => Err(Cause::from(CatalogDamage::NoSource)),
    };
    let open_log = || {
        RocksLog::open_bounded(directory.log(), RocksLogConfig::default(), files.database, may_go_on)
            .context("opening the log")
    };
    let Some(source) = open_log()?.load(config.group)?.as_ref().and_then(source) else { return Ok(false) };

    let target = directory.catalog();
    let aside = aside(directory.path());
    warn!(kept = %aside.display(), keeps_log = matches!(source, CatalogSource::Log), "rebuilding_catalog");
    durable_file::replace(&health.marker(), DUE).context("marking the catalog as damaged")?;
    fs::create_dir_all(&aside).with_context(|| format!("making {}", aside.display()))?;
    if let CatalogSource::Members(membership) = source {
        let mut told = address_file::read(directory.path())?;
        for (node, address) in membership.addresses.iter().filter(|(node, _)| **node != config.identity.node) {
            if let Ok(address) = address.parse() {
                told.entry(*node).or_insert(address);
            }
        }
        address_file::write(directory.path(), &told)?;
        previous_stores::copy_log(directory).context("saving a copy of the log")?;
        open_log()?.abandon(config.group, beginning(config)).map_err(io::Error::other).context("emptying the log")?;
    }
    previous_stores::move_catalog(directory)
        .with_context(|| format!("moving the damaged catalog to {}", aside.display()))?;
    RocksTable::create(&target, &RocksTableOptions::default())?;
    durable_file::remove(&health.marker()).and_then(|()| health.clear()).context("marking the catalog as intact")?;
    Ok(true)
}

/// The position before the first entry of the node's log.
pub(crate) fn beginning(config: &NodeConfig) -> Anchor {
    let chain = ChainDigest::genesis(config.identity.cluster, config.group, &config.genesis);
    Anchor { position: Position::ZERO, chain }
}

/// The content of `catalog.damaged` that makes the next start rebuild at once, whatever the other members do.
pub(crate) const DUE: &[u8] = b"now";

/// The content of `catalog.damaged` for a requested rebuild that waits for the rebuild permit. It is kept across
/// restarts: unlike damage, an operator's request wouldn't be detected again.
pub(crate) const REQUESTED: &[u8] = b"requested\n";

/// The content of `catalog.damaged` while damage was found but the cluster can't yet do without the node's log. The
/// next start clears it, and tries the catalog again.
pub(crate) const POSTPONED: &[u8] = b"postponed\n";
