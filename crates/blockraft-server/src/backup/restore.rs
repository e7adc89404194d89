//! Creates a new single-node cluster from a backup.
//!
//! Until the last step, `node.toml` has another name, so an unfinished directory is never served.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use blockraft_blocks::BlockStore;
use blockraft_blocks_segment::Options as SegmentOptions;
use blockraft_catalog::dump::DumpImporter;
use blockraft_catalog::settings_records::cid_of;
use blockraft_catalog::{
    CatalogState, Label, ReferenceChange, ReferenceRestorePolicy, ReferenceTarget, ReservedReferenceKind, Table,
};
use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
use blockraft_files::StoreAccess;
use blockraft_log::{Anchor, LogStore, LogWriteBatch};
use blockraft_log_rocksdb::RocksLog;
use blockraft_node::BucketOpener;
use blockraft_platform::sync_parent;
use blockraft_transport::PeerAddress;
use blockraft_types::{ChainDigest, GroupId, HardState, PersistBatchNumber, PersistTicket};
use futures::TryStreamExt;

use crate::address::{ip_of, listening_for};
use crate::backup::denylists;
use crate::backup::new_bucket::{BucketTakeover, RestoreTargetBucket};
use crate::backup::offline_host::RestoredCatalog;
use crate::backup::repository::{
    ANCESTOR_REFERENCES, BOOTSTRAP_ID_REFERENCE, BackupManifest, MissingBlocks, OnMissingBlocks, Repository,
};
use crate::backup::{left_out_keys, names, unfinished};
use crate::bucket::opener::DefaultBucketOpener;
use crate::data_dir::{DataDirError, NodeFile, SWARM_DIR, UNFINISHED_RESTORE, UNFORMED_RESTORE, make_new};
use crate::durable_file;
use crate::error::{ErrorKind, ResultErrorKindExt, ServerError};
use crate::expiry_pause;
use crate::file_access::{check_owner, is_directory, is_present};
use crate::init::{form_with, single_node_data_dir};
use crate::location::{SINGLE_NODE_ADDRESS, free_port};
use crate::open_files::OpenFileLimits;
use crate::parts::segments::{MissingSegments, open_segments};

/// The options of [`restore`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// The address at which clients and future members reach the node; 127.0.0.1:4001 by default. Port 0 stands for a
    /// free port.
    pub address: Option<PeerAddress>,
    /// Whether to restore the backup's access tokens, including those that have been removed since the backup.
    pub with_tokens: bool,
    /// Whether the node gets the backup's [peer and IPNS keys](BackupManifest::swarm_keys), including those that were
    /// removed since. With its swarm enabled, the node then publishes the original cluster's IPNS names, so that
    /// cluster must be stopped.
    pub with_keys: bool,
    /// What to do about blocks that have no intact copy in the backup. The restored node lists such blocks as damaged.
    pub on_missing: OnMissingBlocks,
    /// The address of a bucket to attach to the new cluster. All blocks are then restored to the bucket, and none to
    /// the local disk.
    pub bucket: Option<String>,
    /// Opens the new cluster's bucket, as for [a server](crate::ServerBuilder::bucket_opener). By default, the
    /// credentials come from `bucket.env` in the new directory, or from the environment.
    pub bucket_opener: Option<Arc<dyn BucketOpener>>,
    /// If set, the new cluster takes over the bucket prefix of the restored checkpoint, instead of copying its blocks.
    /// The original cluster loses the prefix.
    pub takeover: Option<BucketTakeover>,
    /// The texts of denylists that replace the backup's, by [key](crate::cluster_settings::is_denylist).
    pub denylists: BTreeMap<String, String>,
}

/// The result of [`restore`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RestoreOutcome {
    /// The blocks that weren't restored, because the backup has no intact copy.
    pub lack: MissingBlocks,
    /// The address of the new cluster's prefix in its bucket.
    pub bucket_folder: Option<String>,
    /// The address of the bucket prefix that a previous restore attempt left behind. The new cluster doesn't use it.
    pub abandoned_prefix: Option<String>,
    /// Whether the cluster setting `pin_expiry_paused` is on. A restore sets it if any pin expires, because the backup
    /// lacks later renewals.
    pub is_pin_expiry_paused: bool,
}

/// Bootstraps a single-node cluster in `directory`, with new keys and the state of `backup`.
///
/// The directory must not contain a node's files, except those of an unfinished restore, whose blocks and packs are
/// then reused. Other files, such as settings, are kept. The call does some blocking I/O on its thread.
///
/// # Errors
/// The directory can't be used, or the backup can't be read. [`find_cause`](ServerError::find_cause) finds a
/// [`BackupError`](crate::backup::repository::BackupError).
pub async fn restore(
    repository: &Repository,
    backup: &BackupManifest,
    directory: &Path,
    options: &RestoreOptions,
) -> Result<RestoreOutcome, ServerError> {
    restore_through(repository, backup, directory, options, &|table| Arc::new(table)).await
}

/// Wraps the table of the new catalog, so that tests can count its operations.
type WrapTable = dyn Fn(RocksTable) -> Arc<dyn Table> + Sync;

pub(crate) async fn restore_through(
    repository: &Repository,
    backup: &BackupManifest,
    directory: &Path,
    options: &RestoreOptions,
    wrap: &WrapTable,
) -> Result<RestoreOutcome, ServerError> {
    let default_opener = DefaultBucketOpener::new(&single_node_data_dir(directory));
    let opener = options.bucket_opener.as_deref().unwrap_or(&default_opener);
    let restoring = async {
        denylists::check(&options.denylists).or_kind(ErrorKind::Configuration)?;
        check_options(backup, options).or_kind(ErrorKind::Configuration)?;
        let bucket = match &options.bucket {
            Some(address) => {
                let opened = RestoreTargetBucket::open(opener, address, repository.outage_retry()).await;
                Some(opened.context("opening the new cluster's bucket").or_kind(ErrorKind::Configuration)?)
            }
            None => None,
        };
        write_node((repository, backup), directory, options, bucket, wrap).await.or_kind(ErrorKind::Storage)
    };
    let restored = restoring.await;
    default_opener.stop().await;
    restored
}

fn check_options(backup: &BackupManifest, options: &RestoreOptions) -> Result<(), anyhow::Error> {
    ensure!(
        !options.with_keys || backup.swarm_keys.is_some(),
        "this backup has no peer or IPNS keys: restore it without them, or choose an encrypted backup that has them"
    );
    if options.takeover.is_some() {
        ensure!(backup.is_checkpoint, "only a cluster's own prefix can be taken over: restore a backup by copying");
        ensure!(options.bucket.is_some(), "a takeover needs the address of the bucket that contains the prefix");
    }
    Ok(())
}

async fn write_node(
    (repository, backup): (&Repository, &BackupManifest),
    directory: &Path,
    options: &RestoreOptions,
    bucket: Option<RestoreTargetBucket>,
    wrap: &WrapTable,
) -> Result<RestoreOutcome, anyhow::Error> {
    let dir = single_node_data_dir(directory);
    let keys = if options.with_keys { Some(repository.swarm_keys(backup).await?) } else { None };
    let (identity, _lock) = begin(directory, options.address.clone())?;
    keys.map(|keys| names::write_keys(&dir, &keys)).transpose().context("writing the peer and IPNS keys")?;
    let last_prefix = unfinished::last_prefix(&dir)?;
    let catalog = write_catalog(repository, backup, &dir.join("catalog"), &identity, options, wrap).await?;
    let rows = catalog.reader();
    let flusher = catalog.flusher();
    let source = (repository, backup);
    let on_missing = options.on_missing;
    let (missing, bucket_prefix) = match bucket {
        Some(bucket) => {
            let (missing, address) = match &options.takeover {
                Some(takeover) => bucket.take_over((takeover, identity.cluster), catalog, source, on_missing).await?,
                None => bucket.copy((&dir, identity.cluster), catalog, source, on_missing).await?,
            };
            (missing, Some(address))
        }
        None => (write_blocks(repository, backup, &dir.join("blocks"), on_missing).await?, None),
    };
    let abandoned_prefix = last_prefix.filter(|last| bucket_prefix.as_ref() != Some(last));
    flusher.flush().context("writing the catalog")?;
    write_log(&dir.join("log"), rows.state()).context("creating the log")?;
    let is_pin_expiry_paused = rows.is_expiry_paused()?.value;
    unfinished::forget(&dir)?;
    rename(&dir, UNFINISHED_RESTORE, "node.toml")?;
    Ok(RestoreOutcome { lack: missing, bucket_folder: bucket_prefix, abandoned_prefix, is_pin_expiry_paused })
}

async fn write_blocks(
    repository: &Repository,
    backup: &BackupManifest,
    path: &Path,
    on_missing: OnMissingBlocks,
) -> Result<MissingBlocks, anyhow::Error> {
    // Reserve no free disk space during the restore. The node applies its own reserve setting once it runs.
    let segments = SegmentOptions { reserve_bytes: 0, ..SegmentOptions::default() };
    let blocks = open_segments(path, segments, OpenFileLimits::claim().store(), MissingSegments::Refuse);
    let blocks: Arc<dyn BlockStore> = Arc::new(blocks.context("opening the block store")?);
    let restored = repository.restore_blocks(backup, &StoreAccess(Arc::clone(&blocks)), on_missing).await;
    let closed = blocks.close().await;
    let missing = restored?;
    closed.context("closing the block store")?;
    Ok(missing)
}

/// Creates the node's data directory, or reuses that of an unfinished restore and deletes its log and catalog. Returns
/// the node's identity and the directory's lock.
fn begin(directory: &Path, address: Option<PeerAddress>) -> Result<(NodeFile, File), anyhow::Error> {
    let dir = single_node_data_dir(directory);
    check_owner(directory)?;
    if !is_present(&dir.join(UNFINISHED_RESTORE))? {
        let address = address.clone().unwrap_or_else(|| SINGLE_NODE_ADDRESS.into());
        let address = ip_of(&address).map(free_port).transpose()?.map_or(address, PeerAddress::from);
        form_with(directory.to_owned(), &[address], mark)?;
        rename(&dir, "node.toml", UNFINISHED_RESTORE)?;
    }
    durable_file::remove(&directory.join(UNFORMED_RESTORE))?;
    let lock = File::options().write(true).open(dir.join("LOCK")).context("locking the directory")?;
    lock.try_lock().context("another restore is writing to the directory")?;
    let identity: NodeFile = toml::from_str(&fs::read_to_string(dir.join(UNFINISHED_RESTORE))?)?;
    let formed = identity.itself().context("the node is missing from its own member list")?.address;
    let fits = |asked: SocketAddr| asked.ip() == formed.ip() && [0, formed.port()].contains(&asked.port());
    ensure!(
        address.as_ref().map(listening_for).is_none_or(fits),
        "the directory holds an unfinished restore for the address {formed}: use that address, or empty the \
         directory except for your own files"
    );
    for store in ["log", "catalog", SWARM_DIR].map(|name| dir.join(name)) {
        if is_present(&store)? {
            fs::remove_dir_all(&store).with_context(|| format!("removing {}", store.display()))?;
        }
    }
    Ok((identity, lock))
}

/// Creates the directory and marks it as an unfinished restore, or removes the half-created node from a directory that
/// is already marked.
fn mark(directory: &Path) -> Result<(), DataDirError> {
    let marker = directory.join(UNFORMED_RESTORE);
    let failed = |source| DataDirError::Io { attempt: "preparing", path: directory.to_owned(), source };
    if !is_present(&marker).map_err(failed)? {
        match make_new(directory) {
            // Accept an existing directory that has only unrelated files. It is shared with them, so leave its
            // permissions unchanged.
            Err(DataDirError::Exists { .. }) if is_directory(directory).map_err(failed)? => {
                if let Some(path) = own_file(directory).map_err(failed)? {
                    return Err(DataDirError::Exists { path });
                }
            }
            made => made?,
        }
    }
    let formed =
        ["node-1", "client", "ca.pem", "ca.key", "cluster.toml", "addresses.toml"].map(|name| directory.join(name));
    let remove = |path: &Path| if is_directory(path)? { fs::remove_dir_all(path) } else { durable_file::remove(path) };
    let marked = File::create(marker).and_then(|_| formed.iter().try_for_each(|path| remove(path)));
    marked.map_err(failed)
}

/// Finds an entry of `directory` whose name is one that a member's volume or data directory uses.
fn own_file(directory: &Path) -> io::Result<Option<PathBuf>> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // Compare names in lower case. On a file system that ignores case, `mark` would otherwise remove a user's
        // `Client` directory when it removes the node's `client`.
        let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
        let is_numbered = name.strip_prefix("node-").is_some_and(|id| id.parse::<u64>().is_ok());
        if is_numbered || OWN_NAMES.contains(&name.as_str()) {
            return Ok(Some(entry.path()));
        }
    }
    Ok(None)
}

async fn write_catalog(
    repository: &Repository,
    backup: &BackupManifest,
    path: &Path,
    identity: &NodeFile,
    options: &RestoreOptions,
    wrap: &WrapTable,
) -> Result<RestoredCatalog, anyhow::Error> {
    let genesis = ChainDigest::genesis(identity.cluster, GROUP, &identity.genesis());
    let table = RocksTable::create(path, &RocksTableOptions::default()).context("creating the catalog")?;
    let mut catalog = RestoredCatalog::open(wrap(table), GROUP, genesis)?;
    let mut importer = DumpImporter::new(catalog.importer());
    let mut pages = repository.catalog(backup);
    let mut has_tokens = false;
    while let Some(page) = pages.try_next().await? {
        importer.put(&page)?;
        has_tokens |=
            page.references()?.iter().any(|(name, _)| name.starts_with(ReservedReferenceKind::Token.prefix()));
    }
    let left_out: Vec<&str> =
        ReferenceRestorePolicy::KeptWithTokens.prefixes().filter(|_| !options.with_tokens).collect();
    let state = importer.seal(genesis, &left_out)?;
    catalog.install(state.position, state.chain)?;
    expiry_pause::after_restore(&mut catalog).context("pausing pin expiry")?;
    denylists::replace(&mut catalog, &options.denylists).context("replacing the denylists")?;
    names::raise_sequences(&mut catalog, backup.time).context("raising the sequence numbers of IPNS names")?;
    if has_tokens && !options.with_tokens {
        require_tokens(&mut catalog).context("requiring tokens")?;
    }
    // Record which keys this backup left out. Skip that when restoring a checkpoint: its catalog's record describes the
    // cluster's last real backup, and is still valid.
    if !backup.is_checkpoint {
        record_left_out_keys(&mut catalog, backup).context("recording the keys that the backup lacks")?;
    }
    record_ancestor(&mut catalog, backup).context("recording the original cluster")?;
    Ok(catalog)
}

/// Sets the marker that requires tokens on loopback, even if the restore leaves the tokens out. Backups of release
/// 0.7.0 lack this marker.
fn require_tokens(catalog: &mut RestoredCatalog) -> Result<(), anyhow::Error> {
    let name = Label::new(ReservedReferenceKind::TokensRequired.prefix())?;
    if catalog.reader().reference(&name)?.value.is_some() {
        return Ok(());
    }
    add_reference(catalog, name, ReferenceTarget(cid_of(&())))
}

/// Updates the catalog's record of how many keys the last backup omitted. A cluster writes that record only after a
/// backup's dump, so the restored value describes the previous backup.
fn record_left_out_keys(catalog: &mut RestoredCatalog, backup: &BackupManifest) -> Result<(), anyhow::Error> {
    let name = Label::new(ReservedReferenceKind::BackupLacksKeys.prefix())?;
    let expected = catalog.reader().reference(&name)?.value.map(|reference| reference.target);
    let target = left_out_keys::target(backup.missing_keys.len());
    if expected == target {
        return Ok(());
    }
    change_reference(catalog, ReferenceChange { name, expected, target })
}

fn add_reference(catalog: &mut RestoredCatalog, name: Label, target: ReferenceTarget) -> Result<(), anyhow::Error> {
    change_reference(catalog, ReferenceChange { name, expected: None, target: Some(target) })
}

fn change_reference(catalog: &mut RestoredCatalog, change: ReferenceChange) -> Result<(), anyhow::Error> {
    let CatalogState { position, chain, .. } = catalog.state();
    catalog.apply(&[expiry_pause::reference_entry(Anchor { position, chain }, [change])?], |_| None)?;
    Ok(())
}

/// Records the original cluster as an ancestor, so that the new cluster's backups continue its history. A backup
/// without a bootstrap id has no history to continue.
fn record_ancestor(catalog: &mut RestoredCatalog, backup: &BackupManifest) -> Result<(), anyhow::Error> {
    if catalog.reader().reference(&Label::new(BOOTSTRAP_ID_REFERENCE)?)?.value.is_none() {
        return Ok(());
    }
    let name = Label::new(format!("{ANCESTOR_REFERENCES}{}", backup.cluster))?;
    add_reference(catalog, name, ReferenceTarget::of_record(&backup.position)?)
}

/// Creates an empty Raft log that starts after the restored catalog's position, as if it had been compacted up to
/// there.
fn write_log(path: &Path, CatalogState { position, chain, .. }: CatalogState) -> Result<(), anyhow::Error> {
    RocksLog::format(path)?;
    let mut log = RocksLog::open(path)?;
    log.create_group(GROUP, Anchor { position, chain })?;
    let hard_state = Some(HardState { term: position.term, voted_for: None });
    log.persist(vec![LogWriteBatch {
        hard_state,
        ..LogWriteBatch::new(PersistTicket::new(GROUP, PersistBatchNumber(1)))
    }])?;
    Ok(())
}

/// Renames a file durably, after all earlier changes of the directory.
fn rename(dir: &Path, from: &str, to: &str) -> Result<(), anyhow::Error> {
    let from = dir.join(from);
    let renamed = sync_parent(&from).and_then(|()| durable_file::rename(&from, &dir.join(to)));
    renamed.with_context(|| format!("writing {}", dir.join(to).display()))
}

const GROUP: GroupId = GroupId(0);

/// The file names that a node uses on its volume, and those that identify a data directory or a backup repository.
const OWN_NAMES: &[&str] = &[
    "node",
    "node.new",
    "client",
    "issued",
    "ca.pem",
    "ca.key",
    "cluster.toml",
    "addresses.toml",
    "plan.toml",
    "node.toml",
    UNFINISHED_RESTORE,
    "log",
    "catalog",
    "blocks",
    "manifests",
];
