//! Replaces the damaged catalog of a stopped node by an empty one.
//!
//! A start repeats all steps while the marker `catalog.damaged` exists. The folder `catalog/damaged` holds the old files
//! until the new catalog has caught up. The folders `catalog` and `log` never move, since either may be a mount point.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use blockraft_catalog::MemoryTable;
use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
use blockraft_core::recovery::others_can_elect;
use blockraft_log::{Anchor, Cause, LogState, LogStore};
use blockraft_log_rocksdb::{RocksLog, RocksLogConfig};
use blockraft_node::{NodeConfig, lost_tail};
use blockraft_table_rocksdb::Health;
use blockraft_types::{ChainDigest, Membership, Position};
use tracing::warn;

use crate::data_dir::{DAMAGED_CATALOG, DataDir};
use crate::error::CatalogDamage;
use crate::open_files::OpenFiles;
use crate::rebuild::membership_file;
use crate::{durable_file, recover, whereabouts};

/// Where the contents of the new catalog come from.
enum Source {
    /// The log, which begins with the first entry.
    Log,
    /// The other members of this configuration.
    Members(Membership),
}

/// Replaces the catalog, and returns whether it did. Without a source for the contents, catalog and log stay unchanged.
pub(crate) fn replace(
    directory: &DataDir,
    files: OpenFiles,
    config: &NodeConfig,
    health: &Health,
) -> Result<bool, anyhow::Error> {
    recover::put_in_place(directory)?;
    let remembered = membership_file::read(directory.path()).context("reading the file `membership`")?;
    let source = |log: &LogState| {
        if log.anchor.position == Position::ZERO {
            return Some(Source::Log);
        }
        let newest = log.memberships.last().map(|(_, newest)| newest).or(remembered.as_ref());
        newest.filter(|newest| others_can_elect(newest, config.identity.node)).cloned().map(Source::Members)
    };
    let may_go_on = |_, left: &LogState| match source(left) {
        Some(Source::Log) => lost_tail::judge(config, Arc::new(MemoryTable::new()), left),
        Some(Source::Members(_)) => Ok(()),
        None => Err(Cause::from(CatalogDamage::NoSource)),
    };
    let open_log = || {
        RocksLog::open_bounded(directory.log(), RocksLogConfig::default(), files.database, may_go_on)
            .context("opening the log")
    };
    let Some(source) = open_log()?.load(config.group)?.as_ref().and_then(source) else { return Ok(false) };

    let (place, aside) = (directory.catalog(), aside(directory.path()));
    warn!(kept = %aside.display(), keeps_log = matches!(source, Source::Log), "rebuilding_catalog");
    durable_file::replace(&health.marker(), b"").context("marking the catalog as damaged")?;
    fs::create_dir_all(&aside).with_context(|| format!("making {}", aside.display()))?;
    if let Source::Members(membership) = source {
        let mut told = whereabouts::read(directory.path())?;
        for (node, address) in membership.addresses.iter().filter(|(node, _)| **node != config.identity.node) {
            if let Ok(address) = address.parse() {
                told.entry(*node).or_insert(address);
            }
        }
        whereabouts::write(directory.path(), &told)?;
        copy_once(&directory.log(), &aside.join("log")).context("keeping a copy of the log")?;
        open_log()?.abandon(config.group, beginning(config)).map_err(io::Error::other).context("emptying the log")?;
    }
    move_files(&place, &aside).with_context(|| format!("moving the damaged catalog to {}", aside.display()))?;
    RocksTable::create(&place, &RocksTableOptions::default())?;
    durable_file::remove(&health.marker()).and_then(|()| health.clear()).context("marking the catalog as sound")?;
    Ok(true)
}

/// The folder with the damaged catalog of a data directory. It exists for as long as the rebuild takes.
pub(crate) fn aside(directory: &Path) -> PathBuf {
    directory.join("catalog").join(DAMAGED_CATALOG)
}

/// The place before the first entry of the node's log.
pub(crate) fn beginning(config: &NodeConfig) -> Anchor {
    let chain = ChainDigest::genesis(config.identity.cluster, config.group, &config.genesis);
    Anchor { position: Position::ZERO, chain }
}

/// Copies a folder durably, unless an earlier attempt has finished.
fn copy_once(from: &Path, to: &Path) -> io::Result<()> {
    if to.try_exists()? {
        return Ok(());
    }
    let partial = to.with_extension("partial");
    if partial.try_exists()? {
        fs::remove_dir_all(&partial)?;
    }
    copy_folder(from, &partial)?;
    fs::rename(partial, to)?;
    File::open(to.join(".."))?.sync_all()
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        if entry.file_type()?.is_file() {
            fs::copy(entry.path(), &copy).and_then(|_| File::open(copy)?.sync_all())?;
        } else if entry.file_type()?.is_dir() && entry.file_name() != "lost+found" {
            copy_folder(&entry.path(), &copy)?;
        }
    }
    File::open(to)?.sync_all()
}

/// Moves the files of a folder durably. Files from an earlier attempt take precedence.
fn move_files(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            continue;
        }
        if target.try_exists()? {
            fs::remove_file(entry.path())?;
        } else {
            fs::rename(entry.path(), target)?;
        }
    }
    [to, from].into_iter().try_for_each(|folder| File::open(folder)?.sync_all())
}

/// The content of the marker while the cluster can't do without the node's log. A start then tries the catalog again.
pub(crate) const POSTPONED: &[u8] = b"postponed\n";
