//! Restores one graph and its pins from backups into a running cluster.

use blockraft_backup::{Backup, BackupError, Repository};
use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_blocks::{Cid, Codec};
use blockraft_catalog::dump::DumpedPin;
use blockraft_catalog::record::DecodeRecordError;
use blockraft_catalog::{PinMode, PinRoot};
use blockraft_client::{Client, GraphError, PinExtent, PinOptions};
use blockraft_files::{
    BlockRecord, ExportError, ImportError, Keeping, Progress, Written, export, export_large, import,
};
use blockraft_graph::car::CarOptions;
use blockraft_node::ORDER_NOTE;
use futures::TryStreamExt;
use thiserror::Error;

/// The restore of one root: [`plan`](Self::plan) finds the pins, and [`run`](Self::run) copies the blocks and pins them.
#[derive(Debug)]
pub struct RootRestore<'a> {
    repository: &'a Repository,
    root: Cid,
    pins: Vec<(Cid, PinOptions)>,
    skipped: Vec<BackupError>,
}

/// Why a root wasn't restored. The restore may be repeated after any error.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RootRestoreError {
    /// The backups can't be read.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// A backup's pins can't be decoded.
    #[error("reading the catalog of a backup")]
    Catalog(#[from] DecodeRecordError),
    /// The backups lack a part of the graph.
    #[error("reading the graph from the backups")]
    Export(#[from] ExportError),
    /// The cluster didn't take all blocks.
    #[error("putting the graph")]
    Import(#[from] ImportError),
    /// The cluster didn't open an import or set a pin.
    #[error("pinning the graph")]
    Pin(#[from] GraphError),
}

impl<'a> RootRestore<'a> {
    /// Takes the pins of `root` from the backup `id`, or from the last backup that has any. A root without pins gets a
    /// recursive one.
    ///
    /// # Errors
    /// See [`RootRestoreError`].
    pub async fn plan(repository: &'a Repository, id: Option<&str>, root: Cid) -> Result<Self, RootRestoreError> {
        let (backups, skipped) = if id.is_some() {
            (vec![repository.find(id).await?], Vec::new())
        } else {
            let listing = repository.list().await?;
            (listing.backups, listing.unreadable.into_iter().map(|(_, error)| error).collect())
        };
        if backups.is_empty() && skipped.is_empty() {
            return Err(BackupError::Empty.into());
        }
        let plan = Self { repository, pins: newest_pins(repository, &backups, &root).await?, root, skipped };
        Ok(if plan.pins.is_empty() { plan.recursive() } else { plan })
    }

    /// Adds a recursive pin, unless the root had one.
    #[must_use]
    pub fn recursive(mut self) -> Self {
        if self.is_direct() {
            self.pins.push((self.root.clone(), PinOptions::default()));
        }
        self
    }

    /// Whether all pins are direct, so that only the root's own block is restored.
    #[must_use]
    pub fn is_direct(&self) -> bool {
        self.pins.iter().all(|(_, options)| options.extent == PinExtent::Direct)
    }

    /// The pins to set, each with its spelling of the root.
    pub fn pins(&self) -> &[(Cid, PinOptions)] {
        &self.pins
    }

    /// The errors of unreadable backups, which weren't searched for pins.
    #[must_use]
    pub fn skipped(&self) -> &[BackupError] {
        &self.skipped
    }

    /// Copies the blocks and sets the pins, within one import. Without a `record`, the limits of [`export()`] apply.
    ///
    /// # Errors
    /// See [`RootRestoreError`].
    pub async fn run(
        &self,
        client: &Client,
        record: Option<&mut dyn BlockRecord>,
        watch: &(dyn Fn(Progress) + Send + Sync),
    ) -> Result<Written, RootRestoreError> {
        // A raw block has no links, so a direct pin gets its block alone.
        let alone = Cid::v1(Codec::RAW, PinRoot::for_cid(&self.root).vertex().multihash);
        let roots = vec![if self.is_direct() { alone } else { self.root.clone() }];
        let blocks = self.repository.blocks().await?;
        let (writer, reader) = tokio::io::duplex(PIPE_BYTES);
        let exporting = async {
            match record {
                Some(record) => export_large(blocks, roots, writer, record, &|_| ()).await,
                None => export(blocks, roots, writer, &|_| ()).await,
            }
        };
        let options = CarOptions { block_bytes_max: BLOCK_BYTES_MAX as usize, ..CarOptions::default() };
        let keeping = Keeping::begin(client.pin_set()).await?;
        let restoring = async {
            let written = match tokio::join!(exporting, import(client, reader, options, watch)) {
                // A failed import closes the pipe.
                (Ok(_) | Err(ExportError::Write(_)), imported) => imported?.written,
                (Err(error), _) => return Err(error.into()),
            };
            for (root, options) in &self.pins {
                keeping.pin(vec![root.clone()], options).try_next().await?;
            }
            Ok(written)
        };
        let written = restoring.await;
        keeping.end().await;
        written
    }
}

/// The pins of `root` in the last backup that has any.
async fn newest_pins(
    repository: &Repository,
    backups: &[Backup],
    root: &Cid,
) -> Result<Vec<(Cid, PinOptions)>, RootRestoreError> {
    let (mut pins, vertex) = (Vec::new(), PinRoot::for_cid(root).vertex());
    for backup in backups.iter().rev() {
        let mut pages = repository.catalog(backup);
        while let Some(page) = pages.try_next().await? {
            let found = page.pins()?;
            pins.extend(found.into_iter().filter(|pin| pin.root.vertex() == vertex).map(|pin| request_of(&pin, root)));
        }
        if !pins.is_empty() {
            break;
        }
    }
    Ok(pins)
}

fn request_of(pin: &DumpedPin, asked: &Cid) -> (Cid, PinOptions) {
    let extent = if pin.mode == PinMode::Direct { PinExtent::Direct } else { PinExtent::Recursive };
    let meta = pin.notes.as_map().iter().filter(|(key, _)| key.as_str() != ORDER_NOTE);
    let mut options = PinOptions::new(extent).named(pin.name.as_str());
    options.is_exact = pin.root != PinRoot::any(pin.root.vertex());
    let root = if pin.root.is_stand_in() { asked.clone() } else { pin.root.cid() };
    (root, meta.fold(options, |options, (key, value)| options.with_meta(key.as_str(), value.as_str())))
}

const PIPE_BYTES: usize = 1 << 20;
