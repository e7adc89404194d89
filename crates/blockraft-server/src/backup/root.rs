//! Restores one graph and its pins from backups into a running cluster.

use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_backup::{Backup, BackupError, Repository};
use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_blocks::{Cid, Codec};
use blockraft_catalog::dump::DumpedPin;
use blockraft_catalog::record::DecodeRecordError;
use blockraft_catalog::{Owner, PinMode, PinRoot};
use blockraft_client::{Client, GraphError, PinExtent, PinOptions, PinSet};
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
    pins: Vec<RestoredPin>,
    was_pinned: bool,
    skipped: Vec<BackupError>,
}

/// A pin that a restore sets.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RestoredPin {
    /// The root, as it was spelled.
    pub root: Cid,
    /// Extent, name and metadata.
    pub options: PinOptions,
    /// The owner.
    pub owner: Option<Owner>,
    /// The expiry in milliseconds since 1970.
    pub expires: Option<u64>,
    /// Whether the expiry was dropped because it has passed.
    pub has_expired: bool,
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
    #[error("reading the DAG from the backups")]
    Export(#[from] ExportError),
    /// The cluster didn't take all blocks.
    #[error("storing the DAG")]
    Import(#[from] ImportError),
    /// The cluster didn't open an import or set a pin.
    #[error("pinning the DAG")]
    Pin(#[from] GraphError),
    /// The cluster refused pins with an owner or an expiry; this is the first. All other pins were set.
    #[error("a plain pin keeps the blocks, since the pin {} was refused", .0.as_ref().map_or("with an expiry".to_owned(), |owner| format!("of {owner}")))]
    Refused(Option<Owner>, #[source] GraphError),
}

impl<'a> RootRestore<'a> {
    /// Takes the pins of `root` from the backup `id`, or from the last backup that has any. A root without pins gets a
    /// recursive one, and so does a version of a reference.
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
        let found = newest_pins(repository, &backups, &root).await?;
        // Only a move makes a version, and a failed move would remove a pin with such a name.
        let (versions, pins): (Vec<_>, Vec<_>) = found.iter().partition(|pin| pin.name.kept_reference().is_some());
        let pins = pins.into_iter().map(|pin| request_of(pin, &root)).collect();
        let plan = Self { repository, root, pins, was_pinned: !found.is_empty(), skipped };
        Ok(if plan.pins.is_empty() || !versions.is_empty() { plan.recursive() } else { plan })
    }

    /// Adds a recursive pin, unless the root had one.
    #[must_use]
    pub fn recursive(mut self) -> Self {
        if self.is_direct() {
            let (root, options) = (self.root.clone(), PinOptions::default());
            self.pins.push(RestoredPin { root, options, owner: None, expires: None, has_expired: false });
        }
        self
    }

    /// Whether all pins are direct, so that only the root's own block is restored.
    #[must_use]
    pub fn is_direct(&self) -> bool {
        self.pins.iter().all(|pin| pin.options.extent == PinExtent::Direct)
    }

    /// Whether a searched backup has a pin of the root.
    #[must_use]
    pub fn was_pinned(&self) -> bool {
        self.was_pinned
    }

    /// The pins to set.
    #[must_use]
    pub fn pins(&self) -> &[RestoredPin] {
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
            Box::pin(self.pin(client)).await.map(|()| written)
        };
        let written = restoring.await;
        keeping.end().await;
        written
    }

    async fn pin(&self, client: &Client) -> Result<(), RootRestoreError> {
        let mut refused = Vec::new();
        for pin in &self.pins {
            let set = pin.owner.iter().map(Owner::as_str).fold(client.pin_set(), PinSet::of_owner);
            match set.expiring(pin.expires).add(&pin.root, &pin.options).await {
                Ok(_) => {}
                Err(
                    error @ (GraphError::Impossible { .. }
                    | GraphError::TooOld { .. }
                    | GraphError::MemberTooOld { .. }),
                ) => refused.push((pin, error)),
                Err(error) => return Err(error.into()),
            }
        }
        let mut first = None;
        for (pin, error) in refused {
            if pin.owner.is_none() && pin.expires.is_none() {
                first.get_or_insert(RootRestoreError::Pin(error));
            } else {
                // Without the name, which might share the content.
                client.pin_set().add(&pin.root, &PinOptions::new(pin.options.extent)).await?;
                first.get_or_insert(RootRestoreError::Refused(pin.owner.clone(), error));
            }
        }
        first.map_or(Ok(()), Err)
    }
}

/// The pins of `root` in the last backup that has any.
async fn newest_pins(
    repository: &Repository,
    backups: &[Backup],
    root: &Cid,
) -> Result<Vec<DumpedPin>, RootRestoreError> {
    let (mut pins, vertex) = (Vec::new(), PinRoot::for_cid(root).vertex());
    for backup in backups.iter().rev() {
        let mut pages = repository.catalog(backup);
        while let Some(page) = pages.try_next().await? {
            let found = page.pins()?;
            pins.extend(found.into_iter().filter(|pin| pin.root.vertex() == vertex));
        }
        if !pins.is_empty() {
            break;
        }
    }
    Ok(pins)
}

fn request_of(pin: &DumpedPin, asked: &Cid) -> RestoredPin {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let expires = pin.expires.filter(|time| now < u128::from(*time));
    let extent = if pin.mode == PinMode::Direct { PinExtent::Direct } else { PinExtent::Recursive };
    let meta = pin.notes.as_map().iter().filter(|(key, _)| key.as_str() != ORDER_NOTE);
    let mut options = PinOptions::new(extent).named(pin.name.as_str());
    options.is_exact = pin.root != PinRoot::any(pin.root.vertex());
    let root = if pin.root.is_stand_in() { asked.clone() } else { pin.root.cid() };
    let options = meta.fold(options, |options, (key, value)| options.with_meta(key.as_str(), value.as_str()));
    RestoredPin { root, options, owner: pin.owner.clone(), expires, has_expired: expires != pin.expires }
}

const PIPE_BYTES: usize = 1 << 20;
