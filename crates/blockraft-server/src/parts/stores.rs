//! Opens the log, the catalog's table and the block store of a data directory.

use std::fs;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};

use anyhow::{Context, anyhow, ensure};
use blockraft_blocks::BlockStore;
use blockraft_blocks_segment::{OpenError as BlocksError, Options as SegmentOptions, RecoveryReport, SegmentStore};
use blockraft_catalog::{Catalog, Table};
use blockraft_catalog_rocksdb::{OpenError as TableError, RocksTable, RocksTableOptions};
use blockraft_driver::restore::RestoreFailure;
use blockraft_input::shell::ShellCommand;
use blockraft_log::{LogState, LogStore};
use blockraft_log_rocksdb::{RocksLog, RocksLogConfig};
use blockraft_node::NodeConfig;
use blockraft_node_core::member::lost_tail;
use blockraft_table_rocksdb::{DatabaseHealth, HealthTrackingTable, health_of};
use tracing::warn;

use crate::data_dir::{DataDir, is_empty_directory};
use crate::error::{CatalogDamage, ErrorKind, ResultErrorKindExt, ServerError, blocking};
use crate::file_access::{is_absent, is_directory, is_present};
use crate::open_files::OpenFileLimits;
use crate::parts::custom::{CatalogRebuildTiming, CustomStores, PartOpener, StoreContext};
use crate::parts::file_watch::FileWatch;
use crate::parts::record::CustomStoresRecord;
use crate::parts::segments::{MissingSegments, open_segments};
use crate::rebuild::{membership_file, previous_stores, replacement};
use crate::recover;

/// The opened stores.
pub(crate) struct OpenedStores {
    pub(crate) log: Box<dyn LogStore>,
    pub(crate) blocks: Arc<dyn BlockStore>,
    pub(crate) table: Arc<dyn Table>,
    pub(crate) file_watch: Arc<FileWatch>,
    /// The record of custom stores, if any. The caller marks it as used once the node has started.
    pub(crate) record: Option<CustomStoresRecord>,
    /// The damage that the block store reported when it was opened.
    pub(crate) damage: Option<String>,
    /// Tracks damage to the catalog. `None` with a custom log or table, since the server can't rebuild the catalog
    /// then.
    pub(crate) catalog_health: Option<Arc<DatabaseHealth>>,
}

/// The settings that limit the default stores.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreLimits {
    pub(crate) reserve_bytes: Option<u64>,
    pub(crate) local_bytes: Option<u64>,
    pub(crate) cache_bytes: Option<u64>,
}

impl StoreLimits {
    /// The number of bytes that the default block store leaves free on its disk: the configured reserve, or the store's
    /// default.
    pub(crate) fn reserve_or_default(self) -> u64 {
        self.reserve_bytes.unwrap_or_else(|| SegmentOptions::default().reserve_bytes)
    }

    /// The cache size for the catalog and for the block index, which each get half of the configured cache.
    fn cache_bytes_each(self) -> usize {
        let half = |bytes: u64| usize::try_from(bytes / 2).unwrap_or(usize::MAX);
        self.cache_bytes.map_or(RocksTableOptions::default().cache_bytes, half)
    }
}

impl OpenedStores {
    pub(crate) async fn open(
        directory: &Arc<DataDir>,
        custom: CustomStores,
        config: &NodeConfig,
        limits: StoreLimits,
    ) -> Result<Self, ServerError> {
        let CustomStores { log, blocks, table, rebuild } = custom;
        let replaced = [("log", log.is_some()), ("blocks", blocks.is_some()), ("catalog", table.is_some())];
        let replaced =
            replaced.iter().filter(|(_, is_custom)| *is_custom).map(|(name, _)| (*name).to_owned()).collect();
        let locked = Arc::clone(directory);
        let record = blocking(move || CustomStoresRecord::settle(&locked, replaced)).await?;
        let was_used = record.as_ref().is_some_and(|record| record.used);
        let opening = StoreOpener { directory, is_new: !was_used };
        let files = OpenFileLimits::claim();

        let (table, log, catalog_health) = if log.is_none() && table.is_none() {
            let locked = Arc::clone(directory);
            let config = config.clone();
            blocking(move || {
                previous_stores::finish_return(&locked).context("finishing a recovery").or_kind(ErrorKind::Storage)?;
                let health = Arc::new(health_of(&locked.catalog()));
                let (table, log) =
                    open_or_rebuild(&locked, files, limits, &config, &health, rebuild).or_kind(ErrorKind::Storage)?;
                Ok((table, log, Some(health)))
            })
            .await?
        } else {
            let table = opening.store("catalog", table, move |directory| open_table(directory, files, limits)).await?;
            let checked_config = config.clone();
            let catalog = Arc::clone(&table);
            let log = opening
                .store("log", log, move |directory| open_log(directory, files, &checked_config, &catalog))
                .await?;
            (table, log, None)
        };
        if was_used && log.load(config.group).or_kind(ErrorKind::Storage)?.is_none() {
            return Err(ErrorKind::LogDamaged.because(anyhow!(
                "the log is empty, although the node has run: without its votes the node must not take part; open the \
                 log of the earlier starts, or replace the member"
            )));
        }
        let opened = Arc::new(OnceLock::new());
        let report = Arc::clone(&opened);
        let blocks =
            opening.store("blocks", blocks, move |directory| open_blocks(directory, files, limits, &report)).await?;
        let (segments, damage) = opened.get().cloned().unwrap_or_default();
        let file_watch = Arc::new(FileWatch::new(directory, segments));
        Ok(Self { log, blocks, table, file_watch, record, catalog_health, damage })
    }
}

struct StoreOpener<'a> {
    directory: &'a Arc<DataDir>,
    is_new: bool,
}

impl StoreOpener<'_> {
    async fn store<T: Send + 'static>(
        &self,
        name: &str,
        custom: Option<PartOpener<StoreContext, T>>,
        default: impl FnOnce(&DataDir) -> Result<T, anyhow::Error> + Send + 'static,
    ) -> Result<T, ServerError> {
        let directory = Arc::clone(self.directory);
        let Some(open) = custom else { return blocking(move || default(&directory).or_kind(ErrorKind::Storage)).await };
        let path = directory.path().join(name).with_extension("custom");
        open(StoreContext { path, is_new: self.is_new }).await.or_kind(ErrorKind::Storage)
    }
}

type TableAndLog = (Arc<dyn Table>, Box<dyn LogStore>);

/// Opens the default table and log, and replaces a damaged catalog where that is safe.
fn open_or_rebuild(
    directory: &DataDir,
    files: OpenFileLimits,
    limits: StoreLimits,
    config: &NodeConfig,
    health: &Arc<DatabaseHealth>,
    rebuild: CatalogRebuildTiming,
) -> Result<TableAndLog, anyhow::Error> {
    let open = || open_watched(directory, files, limits, config, health);
    if is_present(&health.marker())? && fs::read(health.marker()).is_ok_and(|marker| marker == replacement::POSTPONED) {
        health.clear()?;
    }
    if !health.is_damaged() {
        ensure!(
            !seems_unmounted(&directory.catalog()),
            "{} holds no catalog table: mount its disk; if the catalog is lost, run `{}`",
            directory.catalog().display(),
            ShellCommand::new("blockraft rebuild-catalog").option("--data", directory.path().display())
        );
        match open() {
            Err(error) if health.is_damaged() => warn!(error = format!("{error:#}"), "catalog_not_opened"),
            opened => return opened,
        }
    } else if rebuild == CatalogRebuildTiming::InTurn
        && replacement::may_wait(directory, health)
        && let Ok((table, log)) = open()
        && replacement::defer(directory, config, health, &*log)?
    {
        return Ok((table, log));
    }
    if replacement::replace(directory, files, config, health)? {
        return open();
    }
    // Neither the log nor other members can supply a new catalog, so open the damaged one and serve its intact part.
    health.clear()?;
    open().map_err(|error| if health.is_damaged() { error.context(CatalogDamage::NoSource) } else { error })
}

fn seems_unmounted(dir: &Path) -> bool {
    is_empty_directory(dir) || (dir.is_symlink() && is_absent(dir))
}

/// Opens the default table and log, and reports damage of the catalog to `health`.
fn open_watched(
    directory: &DataDir,
    files: OpenFileLimits,
    limits: StoreLimits,
    config: &NodeConfig,
    health: &Arc<DatabaseHealth>,
) -> Result<TableAndLog, anyhow::Error> {
    let table = open_table(directory, files, limits).inspect_err(|error| match error.downcast_ref() {
        Some(TableError::Missing { .. } | TableError::Foreign { .. } | TableError::VersionRecordDamaged { .. }) => {
            health.mark_damaged();
        }
        Some(TableError::Damaged { source, .. } | TableError::Failed { source, .. }) => {
            health.note(&source.clone().into());
        }
        _ => {}
    })?;
    let table: Arc<dyn Table> = Arc::new(HealthTrackingTable::new(table, Arc::clone(health)));
    let log = open_log(directory, files, config, &table)?;
    let applied = match Catalog::open(Arc::clone(&table), config.group, replacement::beginning(config).chain) {
        Ok(catalog) => catalog.state().position,
        Err(error) if health.is_damaged() => return Err(error).context("opening the catalog"),
        // Leave errors other than damage for the node's startup to report.
        Err(_) => return Ok((table, log)),
    };
    // Treat a catalog that ends before the log's start as damaged: with a truncated manifest, RocksDB silently opens an
    // earlier state.
    let anchor = log.load(config.group)?.map(|log| log.anchor.position);
    if let Some(anchor) = anchor.filter(|anchor| applied.index < anchor.index) {
        health.mark_damaged();
        return Err(RestoreFailure::Gap { applied, anchor }.into());
    }
    Ok((table, log))
}

fn open_table(
    directory: &DataDir,
    files: OpenFileLimits,
    limits: StoreLimits,
) -> Result<Arc<dyn Table>, anyhow::Error> {
    let files = u32::try_from(files.database).unwrap_or(u32::MAX);
    let options = RocksTableOptions { cache_bytes: limits.cache_bytes_each(), ..RocksTableOptions::default() };
    let table = RocksTable::open_bounded(&directory.catalog(), &options, files);
    Ok(Arc::new(table.context("opening the catalog")?))
}

fn open_log(
    directory: &DataDir,
    files: OpenFileLimits,
    config: &NodeConfig,
    table: &Arc<dyn Table>,
) -> Result<Box<dyn LogStore>, anyhow::Error> {
    recover::put_in_place(directory)?;
    // If the log has lost its last entries, `lost_tail::check` decides whether the node may start. It runs before
    // RocksDB changes any of the log's files, so after a refusal they stay as evidence.
    let may_go_on = |_, left: &LogState| lost_tail::check(config, Arc::clone(table), left);
    let log = RocksLog::open_bounded(directory.log(), RocksLogConfig::default(), files.database, may_go_on);
    Ok(Box::new(log.context("opening the log")?))
}

/// Opens the default block store. Puts a weak handle to the store, and a description of any damage found, into
/// `report`.
fn open_blocks(
    directory: &DataDir,
    files: OpenFileLimits,
    limits: StoreLimits,
    report: &OnceLock<(Weak<SegmentStore>, Option<String>)>,
) -> Result<Arc<dyn BlockStore>, anyhow::Error> {
    let files = files.store().with_index_cache(limits.cache_bytes_each());
    let options = SegmentOptions { reserve_bytes: limits.reserve_or_default(), ..SegmentOptions::default() };
    let blocks = match open_segments(&directory.blocks(), options, files, MissingSegments::Refuse) {
        // All segments are missing, but the index exists, so the disk is mounted. Start without them, since other
        // members can supply the blocks.
        Err(BlocksError::Missing { path })
            if is_directory(&directory.blocks().join("index"))? && has_peers(directory) =>
        {
            warn!(path, "all_segments_lost");
            open_segments(&directory.blocks(), options, files, MissingSegments::Create)
        }
        opened => opened,
    };
    let blocks = Arc::new(blocks.context("opening the block store")?);
    blocks.size_limit_bytes(limits.local_bytes).context("applying local_bytes")?;
    let damage = warn_of_damage(blocks.recovered()).then(|| {
        let RecoveryReport { damaged, gaps, lost_segments, .. } = blocks.recovered();
        format!("{damaged:?} {gaps:?} {lost_segments:?}")
    });
    report.get_or_init(|| (Arc::downgrade(&blocks), damage));
    Ok(blocks)
}

fn has_peers(directory: &DataDir) -> bool {
    let membership = membership_file::read(directory.path()).ok().flatten();
    membership.unwrap_or_else(|| directory.identity.genesis()).members().count() > 1
}

/// Logs the damage that was found when the block store was opened, and returns whether there is any.
fn warn_of_damage(recovered: &RecoveryReport) -> bool {
    let RecoveryReport { damaged, gaps, lost_segments, .. } = recovered;
    for block in damaged.iter().take(DAMAGE_LINES_MAX) {
        warn!(block = %block.multihash, segment = block.segment, "block_damaged");
    }
    for gap in gaps.iter().take(DAMAGE_LINES_MAX) {
        warn!(segment = gap.segment, offset = gap.offset, bytes = gap.bytes, "segment_unreadable_in_part");
    }
    for segment in lost_segments.iter().take(DAMAGE_LINES_MAX) {
        warn!(segment, "segment_lost");
    }
    let has_damage = !damaged.is_empty() || !gaps.is_empty() || !lost_segments.is_empty();
    if has_damage {
        let blocks = damaged.len();
        let stretches = gaps.len();
        let segments = lost_segments.len();
        warn!(blocks, stretches, segments, "block_store_damaged");
    }
    has_damage
}

/// The maximum number of damaged items of each kind (blocks, gaps, segments) that are logged individually.
const DAMAGE_LINES_MAX: usize = 100;
