//! Restores one DAG and its pins from backups into a running cluster.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_blocks::{Cid, Codec};
use blockraft_catalog::dump::DumpedPin;
use blockraft_catalog::record::DecodeRecordError;
use blockraft_catalog::{Owner, PinMode, PinRoot};
use blockraft_client::{Client, ClusterTime, DagError, PinExtent, PinOptions, PinOutcome, PinRow, PinSearch, PinSet};
use blockraft_files::dag::car::CarOptions;
use blockraft_files::{
    ExportError, ExportedCidSet, ImportError, PinningImport, WriteProgress, Written, export, export_large, import,
};
use blockraft_node::PIN_REQUEST_NOTE;
use blockraft_node::swarm::SHARED_PREFIX;
use futures::TryStreamExt;
use thiserror::Error;

use crate::backup::repository::{BackupError, BackupManifest, Repository};

/// Restores one DAG and its pins: [`plan`](Self::plan) finds the pins, and [`run`](Self::run) copies the blocks and
/// pins them.
///
/// It restores the pins of one owner, never changes an existing pin, and [publishes](Self::publishing) only on request.
#[derive(Debug)]
pub struct RootRestore<'a> {
    repository: &'a Repository,
    root: Cid,
    pins: Vec<RestoredPin>,
    /// The owner whose pins are restored. A recursive pin that the restore adds gets this owner too.
    owner: Option<Owner>,
    publishes: bool,
    was_pinned: bool,
    skipped: Vec<BackupError>,
}

/// A pin that a restore creates.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RestoredPin {
    /// The root, in its original CID version.
    pub root: Cid,
    /// The pin's extent (direct or recursive), name and metadata.
    pub options: PinOptions,
    /// The pin's owner, if it has one.
    pub owner: Option<Owner>,
    /// When the pin expires, in milliseconds since 1970.
    pub expires: Option<u64>,
    /// Whether the pin's expiry time in the backup has passed, so that the pin is restored without an expiry.
    pub has_expired: bool,
    /// Whether the restore has renamed the pin from `public/…` to `hidden/…`.
    pub is_hidden: bool,
    /// The pin's expiry time as recorded in the backup, even if it has passed.
    saved_expiry: Option<u64>,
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
    /// The backups lack a part of the DAG.
    #[error("reading the DAG from the backups")]
    Export(#[from] ExportError),
    /// The cluster didn't accept all blocks.
    #[error("storing the DAG")]
    Import(#[from] ImportError),
    /// The cluster failed to open an import, or to set a pin.
    #[error("pinning the DAG")]
    Pin(#[from] DagError),
    /// The cluster refused at least one pin that has an owner or an expiry; the fields describe the first. All other
    /// pins were set.
    #[error("a plain pin keeps the blocks, since the pin {} was refused", .0.as_ref().map_or("with an expiry".to_owned(), |owner| format!("of {owner}")))]
    Refused(Option<Owner>, #[source] Box<DagError>),
    /// Several owners have pinned the root in the backups, and none was chosen. `None` in the list stands for pins
    /// without an owner.
    #[error("several owners have pinned this root: {}", listed(.0))]
    SeveralOwners(Vec<Option<Owner>>),
    /// The chosen owner has no pin of the root in the searched backups.
    #[error("{0} has no pin of this root in the searched backups")]
    NotPinnedBy(Owner),
}

impl<'a> RootRestore<'a> {
    /// Plans a restore with the pins of `root` from the backup `id`, or else from the newest backup that has any. A
    /// root without pins gets a recursive pin, and so does a root that was pinned as a version of a reference.
    ///
    /// # Errors
    /// See [`RootRestoreError`]. If the backups have pins of several owners, use [`plan_for`](Self::plan_for).
    pub async fn plan(repository: &'a Repository, id: Option<&str>, root: Cid) -> Result<Self, RootRestoreError> {
        Self::search(repository, id, root, OwnerFilter::TheOnly).await
    }

    /// Like [`plan`](Self::plan), for the newest pins of `owner`. `None` selects the pins without an owner.
    ///
    /// # Errors
    /// See [`RootRestoreError`].
    pub async fn plan_for(
        repository: &'a Repository,
        id: Option<&str>,
        root: Cid,
        owner: Option<&Owner>,
    ) -> Result<Self, RootRestoreError> {
        Self::search(repository, id, root, OwnerFilter::Chosen(owner.cloned())).await
    }

    async fn search(
        repository: &'a Repository,
        id: Option<&str>,
        root: Cid,
        owner_filter: OwnerFilter,
    ) -> Result<Self, RootRestoreError> {
        let (backups, mut skipped) = if id.is_some() {
            (vec![repository.find(id).await?], Vec::new())
        } else {
            let listing = repository.list().await?;
            (listing.backups, listing.unreadable.into_iter().map(|(_, error)| error).collect())
        };
        if backups.is_empty() && skipped.is_empty() {
            return Err(BackupError::Empty.into());
        }
        let found = newest_pins(repository, &backups, (&root, &owner_filter), &mut skipped).await?;
        // Separate the pins that keep a version of a reference; they are restored as one plain recursive pin. A pin
        // with a version's name is created only when its reference changes, and a failed change would remove the
        // restored one.
        let (versions, pins): (Vec<_>, Vec<_>) = found.iter().partition(|pin| pin.name.kept_reference().is_some());
        let pins = pins.into_iter().map(|pin| request_of(pin, &root)).collect();
        let owner = if let OwnerFilter::Chosen(owner) = owner_filter { owner } else { None };
        let plan = Self { repository, root, pins, owner, publishes: false, was_pinned: !found.is_empty(), skipped };
        Ok(if plan.pins.is_empty() || !versions.is_empty() { plan.recursive() } else { plan })
    }

    /// Adds a recursive pin to the plan, unless it already has one.
    #[must_use]
    pub fn recursive(mut self) -> Self {
        if self.is_direct() {
            self.pins.push(RestoredPin::nameless(self.root.clone(), PinExtent::Recursive, self.owner.clone()));
        }
        self
    }

    /// Restores `public/…` pins under their own names, which shares the content. By default they become `hidden/…`.
    #[must_use]
    pub fn publishing(self) -> Self {
        Self { publishes: true, ..self }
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

    /// The pins that the restore creates unless they already exist, under the names that they have in the backup.
    #[must_use]
    pub fn pins(&self) -> &[RestoredPin] {
        &self.pins
    }

    /// The errors of unreadable backups, which weren't searched for pins.
    #[must_use]
    pub fn skipped(&self) -> &[BackupError] {
        &self.skipped
    }

    /// Copies the blocks and sets the pins, within one import. Without a `record` to track the exported CIDs, the
    /// limits of [`export()`] apply.
    ///
    /// # Errors
    /// See [`RootRestoreError`].
    pub async fn run(
        &self,
        client: &Client,
        record: Option<&mut dyn ExportedCidSet>,
        watch: &(dyn Fn(WriteProgress) + Send + Sync),
    ) -> Result<Written, RootRestoreError> {
        self.run_reporting(client, record, watch, &mut |_, _| ()).await
    }

    /// Like [`run`](Self::run), and calls `report` for each pin that was set or already existed.
    ///
    /// # Errors
    /// See [`RootRestoreError`].
    pub async fn run_reporting(
        &self,
        client: &Client,
        record: Option<&mut dyn ExportedCidSet>,
        watch: &(dyn Fn(WriteProgress) + Send + Sync),
        report: &mut (dyn FnMut(&RestoredPin, PinOutcome) + Send),
    ) -> Result<Written, RootRestoreError> {
        // For a direct pin, export the root as a raw block: that has no links, so only this block is copied.
        let alone = Cid::v1(Codec::RAW, PinRoot::for_cid(&self.root).dag_node().multihash);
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
        let keeping = PinningImport::begin(client.pin_set()).await?;
        let restoring = async {
            let written = match tokio::join!(exporting, import(client, reader, options, watch)) {
                // A failed import closes the pipe, so for a write error of the export, report the import's result
                // instead.
                (Ok(_) | Err(ExportError::Write(_)), imported) => imported?.written,
                (Err(error), _) => return Err(error.into()),
            };
            Box::pin(self.pin(client, report)).await.map(|()| written)
        };
        let written = restoring.await;
        keeping.end().await;
        written
    }

    async fn pin(&self, client: &Client, report: PinReportCallback<'_>) -> Result<(), RootRestoreError> {
        let mut refused = Vec::new();
        let time = client.cluster_time().await;
        for pin in &self.pins {
            let mut pin = pin.clone().evaluated_at(time);
            if let Some(rest) = pin.options.name.strip_prefix(SHARED_PREFIX)
                && !self.publishes
                && pin.existing(client).await?.is_none()
            {
                pin.options.name = format!("{HIDDEN_PREFIX}{rest}");
                pin.is_hidden = true;
            }
            match pin.set(client).await {
                Ok(outcome) => report(&pin, outcome),
                Err(error @ DagError::Impossible { .. }) => refused.push((pin, error)),
                Err(error) => return Err(error.into()),
            }
        }
        let mut first = None;
        for (pin, error) in refused {
            if pin.owner.is_none() && pin.expires.is_none() {
                first.get_or_insert(RootRestoreError::Pin(error));
            } else {
                // The cluster refused the pin with its owner or expiry, so protect the blocks with a plain pin instead.
                // Leave out the name, because a `public/` name would make the content public.
                let mut plain = RestoredPin::nameless(pin.root, pin.options.extent, None);
                let outcome = plain.set(client).await?;
                report(&plain, outcome);
                first.get_or_insert(RootRestoreError::Refused(pin.owner, Box::new(error)));
            }
        }
        first.map_or(Ok(()), Err)
    }
}

type PinReportCallback<'a> = &'a mut (dyn FnMut(&RestoredPin, PinOutcome) + Send);

impl RestoredPin {
    fn nameless(root: Cid, extent: PinExtent, owner: Option<Owner>) -> Self {
        Self {
            root,
            options: PinOptions::new(extent),
            owner,
            expires: None,
            has_expired: false,
            is_hidden: false,
            saved_expiry: None,
        }
    }

    /// Removes the pin's expiry time if it has passed at `time`.
    fn evaluated_at(self, time: ClusterTime) -> Self {
        let expires = self.saved_expiry.filter(|expiry| time.expiry_after(Duration::ZERO) < *expiry);
        Self { expires, has_expired: expires != self.saved_expiry, ..self }
    }

    /// Sets the pin in the cluster. If the pin exists already, it is completed if necessary and keeps its expiry, which
    /// is copied to `self`.
    async fn set(&mut self, client: &Client) -> Result<PinOutcome, DagError> {
        if let Some(row) = self.existing(client).await? {
            self.expires = row.expires.map(|seconds| seconds.saturating_mul(1_000));
            self.has_expired = false;
            if row.is_complete {
                return Ok(PinOutcome::AlreadyPinned);
            }
        }
        self.pin_set(client).expiring(self.expires).add(&self.root, &self.options).await
    }

    async fn existing(&self, client: &Client) -> Result<Option<PinRow>, DagError> {
        let root = PinRoot::for_cid(&self.root);
        let root = if self.options.is_exact { root } else { PinRoot::any(root.dag_node()) };
        let is_same = |row: &PinRow| {
            (row.extent, &row.name) == (self.options.extent, &self.options.name)
                && row.owner.as_deref() == self.owner.as_ref().map(Owner::as_str)
                && root.matches(&PinRoot::for_cid(&row.cid))
        };
        let pins = self.pin_set(client);
        let mut search = PinSearch::default();
        search.text.clone_from(&self.options.name);
        loop {
            let page = pins.search(&search).await?;
            let found = page.pins.into_iter().find(is_same);
            if found.is_some() || page.next.is_none() {
                return Ok(found);
            }
            search.after = page.next;
        }
    }

    fn pin_set(&self, client: &Client) -> PinSet {
        self.owner.iter().map(Owner::as_str).fold(client.pin_set(), PinSet::of_owner)
    }
}

/// Selects whose pins to restore. Pins without an owner are treated as belonging to one more owner.
enum OwnerFilter {
    TheOnly,
    Chosen(Option<Owner>),
}

/// Finds one owner's pins of `root`, in the newest backup that has any.
async fn newest_pins(
    repository: &Repository,
    backups: &[BackupManifest],
    (root, owner_filter): (&Cid, &OwnerFilter),
    skipped: &mut Vec<BackupError>,
) -> Result<Vec<DumpedPin>, RootRestoreError> {
    let mut newest = Vec::new();
    let mut owners = BTreeSet::new();
    for backup in backups.iter().rev() {
        let mut pins = match pins_in(repository, backup, root).await {
            // Skip this unreadable backup: the pins are already found, and older backups are read only to detect other
            // owners.
            Err(RootRestoreError::Backup(error)) if !newest.is_empty() => {
                skipped.push(error);
                continue;
            }
            pins => pins?,
        };
        owners.extend(pins.iter().map(|pin| pin.owner.clone()));
        if let OwnerFilter::Chosen(owner) = owner_filter {
            pins.retain(|pin| pin.owner == *owner);
            if !pins.is_empty() {
                return Ok(pins);
            }
        } else if newest.is_empty() {
            newest = pins;
        }
    }
    match owner_filter {
        OwnerFilter::TheOnly if owners.len() > 1 => Err(RootRestoreError::SeveralOwners(Vec::from_iter(owners))),
        OwnerFilter::Chosen(Some(owner)) => Err(RootRestoreError::NotPinnedBy(owner.clone())),
        OwnerFilter::TheOnly | OwnerFilter::Chosen(None) => Ok(newest),
    }
}

async fn pins_in(
    repository: &Repository,
    backup: &BackupManifest,
    root: &Cid,
) -> Result<Vec<DumpedPin>, RootRestoreError> {
    let mut pins = Vec::new();
    let dag_node = PinRoot::for_cid(root).dag_node();
    let mut pages = repository.catalog(backup);
    while let Some(page) = pages.try_next().await? {
        pins.extend(page.pins()?.into_iter().filter(|pin| pin.root.dag_node() == dag_node));
    }
    Ok(pins)
}

fn listed(owners: &[Option<Owner>]) -> String {
    let names = owners.iter().take(OWNERS_SHOWN).map(|owner| owner.as_ref().map_or("(no owner)", Owner::as_str));
    Vec::from_iter(names.chain((owners.len() > OWNERS_SHOWN).then_some("…"))).join(", ")
}

fn request_of(pin: &DumpedPin, asked: &Cid) -> RestoredPin {
    let extent = if pin.mode == PinMode::Direct { PinExtent::Direct } else { PinExtent::Recursive };
    let meta = pin.notes.as_map().iter().filter(|(key, _)| key.as_str() != PIN_REQUEST_NOTE);
    let mut options = PinOptions::new(extent).named(pin.name.as_str());
    options.is_exact = pin.root != PinRoot::any(pin.root.dag_node());
    let root = if pin.root.is_placeholder() { asked.clone() } else { pin.root.cid() };
    let options = meta.fold(options, |options, (key, value)| options.with_meta(key.as_str(), value.as_str()));
    let restored =
        RestoredPin { options, saved_expiry: pin.expires, ..RestoredPin::nameless(root, extent, pin.owner.clone()) };
    // Evaluate the pin's expiry by the local clock, because planning has no client to ask for the cluster's time. `run`
    // checks the expiry again with the cluster's time.
    restored.evaluated_at(ClusterTime::of_clock(UNIX_EPOCH.elapsed().unwrap_or_default()))
}

/// Replaces `public/` in the names of restored pins. It has the same length, so that a renamed pin never exceeds the
/// name length limit.
const HIDDEN_PREFIX: &str = "hidden/";

const OWNERS_SHOWN: usize = 20;

const PIPE_BYTES: usize = 1 << 20;
