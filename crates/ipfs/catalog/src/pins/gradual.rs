//! Pending changes to gradual pins while entries are applied.
//!
//! A pin *holds* a DAG node when it protects the node's block from deletion. Each step examines a bounded part of a
//! pin's frontier, the DAG nodes that the pin has yet to hold or release. While a pin is being added, every DAG node
//! below the root is held, on the frontier, or reachable through a DAG node on the frontier. While a pin is released,
//! every held DAG node is reachable from the frontier through held DAG nodes: the links of a held block can't vanish.
//!
//! The steps here record a *private hold* for each pin and DAG node. Private holds are used for direct pins, pins under
//! a quota, and the commands of release 0.1.0. Other pins have [shared holds](crate::sharing).

use blockraft_types::{LogIndex, Position};

use crate::commands::author::CommandAuthor;
use crate::commands::cluster_version::ClusterVersion;
use crate::dag::dag_run::DagRecordOverlay;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::LinkLookup;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::owners::owner::Owner;
use crate::pins::gradual_pin::{GradualPin, HoldMode, PinFrontierPart, PinPhase, PinSize};
use crate::pins::label::Label;
use crate::pins::pin::{PinMode, PinStepLimits};
use crate::pins::pin_id::PinId;
use crate::pins::pin_root::PinRoot;
use crate::pins::pin_store::PinStore;
use crate::pins::totals::TotalsRecord;
use crate::references::mfs::MFS_REFERENCE;
use crate::references::reference::{Reference, ReferenceChange, ReferenceTarget};
use crate::sharing::share::DagNodeHoldRecord;
use crate::sharing::step::SharedHoldPinStep;
use crate::storage::cache::RecordCache;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::{after_prefix, behind};
use crate::storage::record::{DecodeRecordError, LoadError, decode, encode};
use blockraft_table::table::{Change, KeyRange};

/// Pending changes to gradual pins, layered over a read-only view of the catalog's table.
pub(crate) struct GradualPinOverlay {
    keys: KeySpace,
    limits: PinStepLimits,
    pub(crate) store: PinStore,
    /// The per-DAG-node records that recursive pins share. They are included in the record counts of `store`, but
    /// cached here instead of in it.
    pub(crate) shares: RecordCache<DagNodeId, DagNodeHoldRecord>,
    /// The pins that were created or advanced, or whose release began. A pin appears once per change.
    pub(super) changed: Vec<PinId>,
    /// Who issued the current command, if the command says so.
    pub(crate) author: Option<CommandAuthor>,
    /// The reference whose retained versions must be updated after the current command, together with the command's
    /// author.
    pub(crate) reviewed: Option<(Label, Option<CommandAuthor>)>,
    /// The cached number of blocks with quota charges; `None` until first read.
    pub(crate) charged_blocks: Option<u64>,
    /// Whether any `SoleUploaderRecord` was ever written; `None` until first read.
    pub(crate) has_origins: Option<bool>,
}

impl GradualPinOverlay {
    pub(crate) fn on(keys: KeySpace, limits: PinStepLimits) -> Self {
        let store = PinStore::on(keys);
        let shares = RecordCache::new();
        Self {
            keys,
            limits,
            store,
            shares,
            changed: Vec::new(),
            author: None,
            reviewed: None,
            charged_blocks: None,
            has_origins: None,
        }
    }

    /// Loads or creates the `TotalsRecord` before a command is applied. That record is then written to the table,
    /// whatever the command's outcome.
    pub(crate) fn begin(&mut self, dag: &DagRecordOverlay<'_>) -> Result<(), ReadRowError> {
        if self.store.totals.is_none() {
            let record = TotalsRecord::load(dag.view(), self.keys).map_err(|error| match error {
                LoadError::Table(source) => ReadRowError::Table { source },
                LoadError::Record(source) => ReadRowError::Pin { source },
            })?;
            self.store.totals = Some(record.unwrap_or_default());
        }
        Ok(())
    }

    /// Raises the cluster version to at least `version`.
    pub(crate) fn raise_version(&mut self, version: ClusterVersion) {
        if let Some(totals) = &mut self.store.totals {
            totals.version = totals.version.max(version);
        }
    }

    /// Whether the cluster version is at least [`ClusterVersion::Upkeep`]. Call [`begin`](Self::begin) first.
    pub(crate) fn knows_upkeep(&self) -> bool {
        self.store.totals.as_ref().is_some_and(|totals| totals.version >= ClusterVersion::Upkeep)
    }

    /// Whether the cluster version is at least [`ClusterVersion::Hosting`].
    pub(crate) fn knows_hosting(&self) -> bool {
        self.store.totals.as_ref().is_some_and(|totals| totals.version >= ClusterVersion::Hosting)
    }

    pub(crate) fn pin(&self, dag: &DagRecordOverlay<'_>, id: &PinId) -> Result<Option<GradualPin>, ReadRowError> {
        let record =
            self.store.records.get(dag.view(), &self.keys.pin(id)).map_err(|source| ReadRowError::Table { source })?;
        record.map(|record| GradualPin::decode(&record)).transpose().map_err(|source| ReadRowError::Pin { source })
    }

    /// The pin expiry time that the current command requests, if any.
    pub(crate) fn asked_expiry(&self) -> Option<u64> {
        self.author.as_ref()?.expires
    }

    pub(crate) fn review(&mut self, reference: Label) {
        self.reviewed = Some((reference, self.author.clone()));
    }

    /// The owner who issues the current command.
    pub(crate) fn owner(&self) -> Option<&Owner> {
        self.author.as_ref()?.owner.as_ref()
    }

    /// Looks up a pin like [`pin`](Self::pin), but if an owner issued the current command, finds only that owner's
    /// pins.
    pub(crate) fn visible_pin(
        &self,
        dag: &DagRecordOverlay<'_>,
        id: &PinId,
    ) -> Result<Option<GradualPin>, ReadRowError> {
        Ok(self.pin(dag, id)?.filter(|pin| self.owner().is_none() || self.owner() == pin.owner.as_ref()))
    }

    /// Finds the pins with this owner, mode and name whose root matches `root`. A pin without a recorded CID version
    /// comes first.
    pub(crate) fn named(
        &self,
        dag: &DagRecordOverlay<'_>,
        owner: Option<&Owner>,
        root: PinRoot,
        mode: PinMode,
        name: &Label,
    ) -> Result<Vec<(PinId, GradualPin)>, ReadRowError> {
        let mut pins = Vec::new();
        for root in root.cid_versions() {
            if let Some(id) = self.store.record(dag.view(), &self.keys.root(owner, root, mode, name))? {
                pins.extend(self.pin(dag, &id)?.map(|pin| (id, pin)));
            }
        }
        Ok(pins)
    }

    /// Finds up to `limit` pins of the current command's owner that have this mode, match `root`, and satisfy `passes`.
    /// MFS pins are never included.
    pub(crate) fn search(
        &self,
        dag: &DagRecordOverlay<'_>,
        root: PinRoot,
        mode: PinMode,
        limit: usize,
        passes: impl Fn(&GradualPin) -> bool,
    ) -> Result<Vec<PinId>, ReadRowError> {
        let prefix = self.keys.root(self.owner(), PinRoot::any(root.vertex), mode, &Label::default());
        self.search_below(dag, prefix, root, limit, passes)
    }

    /// Like [`search`](Self::search), but scans the keys of the by-root index that have the prefix `first`.
    pub(crate) fn search_below(
        &self,
        dag: &DagRecordOverlay<'_>,
        mut first: Vec<u8>,
        root: PinRoot,
        limit: usize,
        passes: impl Fn(&GradualPin) -> bool,
    ) -> Result<Vec<PinId>, ReadRowError> {
        let end = after_prefix(first.clone());
        let mut found = Vec::new();
        loop {
            let pairs = self.store.records.scan(dag.view(), KeyRange { first: &first, end: &end }, SEARCH_PAGE);
            let pairs = pairs.map_err(|source| ReadRowError::Table { source })?;
            let is_last = pairs.len() < SEARCH_PAGE;
            for (key, id) in pairs {
                let id = decode(&id).map_err(|source| ReadRowError::Pin { source })?;
                let pin = self.pin(dag, &id)?.filter(|pin| !pin.is_internal());
                if pin.is_some_and(|pin| pin.root_with_cid_version().matches(&root) && passes(&pin)) {
                    found.push(id);
                }
                if found.len() == limit {
                    return Ok(found);
                }
                first = behind(key);
            }
            if is_last {
                return Ok(found);
            }
        }
    }

    /// Takes the list of pins that the applied entries created, advanced or began to release.
    pub(crate) fn take_changed(&mut self) -> Vec<PinId> {
        core::mem::take(&mut self.changed)
    }

    /// Returns the pending record changes, to be written to the catalog's table.
    pub(crate) fn finish(self, collects_since: Option<LogIndex>) -> impl Iterator<Item = Change> {
        let totals = self.store.totals.map(|record| TotalsRecord { collects_since, ..record });
        let totals = totals.map(|record| Change::Set { key: self.keys.totals(), value: record.encode() });
        let keys = self.keys;
        let shares =
            self.shares.sorted_if_large().finish(move |dag_node| keys.share(dag_node), encode::<DagNodeHoldRecord>);
        self.store.records.finish().chain(shares).chain(totals)
    }

    /// Creates a gradual pin, unless one with the same owner, root, mode and name exists.
    pub(crate) fn open(
        &mut self,
        dag: &mut DagRecordOverlay<'_>,
        id: PinId,
        mut pin: GradualPin,
    ) -> Result<DagOutcome, ReadRowError> {
        let by_root = self.keys.root_of(&pin);
        if let Some(found) = self.store.record(dag.view(), &by_root)? {
            self.note_request(dag, found, id, &pin.notes)?;
            return Ok(DagOutcome::PinExists { pin: found });
        }
        // Enforcing the owner's quota needs the pin's exact size after every step, which only `HoldMode::Private`
        // provides.
        if self.limiting_owner(dag.view(), &pin)?.is_some() {
            pin.holding = HoldMode::Private;
        }
        self.store.add(RecordKind::Roots, by_root, encode(&id));
        let root = pin.root;
        self.store.want(&id, &mut pin.frontier, PinFrontierPart::Ahead, &root);
        if pin.holding != HoldMode::Private {
            SharedHoldPinStep::new(&mut self.store, &mut self.shares, dag, id, &mut pin, self.limits)
                .refer_to_root()?;
        }
        self.write_pin(dag.view(), id, None, Some(&pin))?;
        self.changed.push(id);
        Ok(DagOutcome::PinOpened { pin: id })
    }

    /// Begins to remove a pin. Later steps release its blocks.
    pub(crate) fn release(&mut self, dag: &DagRecordOverlay<'_>, id: &PinId) -> Result<DagOutcome, ReadRowError> {
        let Some(mut pin) = self.pin(dag, id)? else { return Ok(DagOutcome::PinAbsent) };
        if pin.phase == PinPhase::Releasing {
            return Ok(DagOutcome::PinReleasing);
        }
        if self.store.is_version(dag.view(), id, &pin)? {
            return Ok(DagOutcome::PinAbsent);
        }
        if pin.is_mfs_pin() && self.has_requests() {
            let mfs_reference = self.store.record::<Reference>(dag.view(), &self.keys.reference(MFS_REFERENCE))?;
            if self.mfs_pin(dag, mfs_reference.as_ref().map(|mfs_reference| &mfs_reference.target))? == Some(*id) {
                return Ok(DagOutcome::PinAbsent);
            }
        }
        self.changed.push(*id);
        let before = pin.clone();
        pin.phase = PinPhase::Releasing;
        pin.stopped_at = None;
        self.store.take(RecordKind::Roots, self.keys.root_of(&pin));
        let root = pin.root;
        // Queue the root as the starting point of the release. That isn't needed if the root was never reached, since
        // it is still queued, or if the pin uses shared records, since its next step starts at the root.
        if pin.holding == HoldMode::Private && self.store.holds(dag.view(), id, &root)? {
            self.store.want(id, &mut pin.frontier, PinFrontierPart::Ahead, &root);
        }
        self.write_pin(dag.view(), *id, Some(&before), Some(&pin))?;
        Ok(DagOutcome::PinReleasing)
    }

    /// Changes a reference if it has the expected value.
    pub(crate) fn move_reference(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        position: Position,
        ReferenceChange { name, expected, target }: ReferenceChange,
    ) -> Result<DagOutcome, ReadRowError> {
        let key = self.keys.reference(name.as_str());
        let before = self.store.record::<Reference>(dag.view(), &key)?;
        if before.as_ref().map(|before| &before.target) != expected.as_ref() {
            return Ok(DagOutcome::ReferenceDiffers);
        }
        let is_mfs_pin = name.as_str() == MFS_REFERENCE && self.has_requests();
        if is_mfs_pin && target.is_some() && self.mfs_pin(dag, target.as_ref())?.is_none() {
            return Ok(DagOutcome::PinIncomplete);
        }
        match (before, target) {
            (None, None) => {}
            (Some(_), None) => self.store.take(RecordKind::References, key),
            (None, Some(target)) => {
                self.store.add(RecordKind::References, key, encode(&Reference::moved(None, target, position)));
            }
            (before, Some(target)) => self.store.records.set(key, encode(&Reference::moved(before, target, position))),
        }
        if is_mfs_pin && let Some(pin) = self.mfs_pin(dag, expected.as_ref())? {
            self.release(dag, &pin)?;
        }
        self.review(name);
        Ok(DagOutcome::ReferenceMoved)
    }

    /// Finds the complete MFS pin of `root`.
    pub(crate) fn mfs_pin(
        &self,
        dag: &DagRecordOverlay<'_>,
        root: Option<&ReferenceTarget>,
    ) -> Result<Option<PinId>, ReadRowError> {
        let Some(root) = root.and_then(|root| PinRoot::of(&root.0)) else { return Ok(None) };
        let pins = self.named(dag, None, root, PinMode::Recursive, &Label::mfs_pin())?;
        let keeps = |pin: &GradualPin| pin.phase == PinPhase::Complete && pin.root_with_cid_version() == root;
        Ok(pins.into_iter().find(|(_, pin)| keeps(pin)).map(|(id, _)| id))
    }

    /// Whether any `RequestCommand` has been applied yet. Entries before the first one must be replayed under the older
    /// rules.
    fn has_requests(&self) -> bool {
        self.store.totals.as_ref().is_some_and(|totals| totals.version >= ClusterVersion::Requests)
    }

    /// Moves a reference, provided that `pin` is complete. The caller must have checked that the import is open.
    pub(crate) fn publish(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        position: Position,
        pin: Option<PinId>,
        reference: Option<ReferenceChange>,
    ) -> Result<DagOutcome, ReadRowError> {
        if let Some(pin) = pin {
            match self.pin(dag, &pin)? {
                None => return Ok(DagOutcome::PinAbsent),
                Some(pin) if pin.phase != PinPhase::Complete => return Ok(DagOutcome::PinIncomplete),
                Some(_) => {}
            }
        }
        let Some(reference) = reference else { return Ok(DagOutcome::Published) };
        Ok(match self.move_reference(dag, position, reference)? {
            DagOutcome::ReferenceMoved => DagOutcome::Published,
            refused => refused,
        })
    }

    /// Runs the next step of a gradual pin, which protects or releases a limited number of blocks.
    pub(crate) fn advance(&mut self, dag: &mut DagRecordOverlay<'_>, id: &PinId) -> Result<DagOutcome, ReadRowError> {
        let Some(mut pin) = self.pin(dag, id)? else { return Ok(DagOutcome::PinAbsent) };
        if pin.phase == PinPhase::Complete {
            return Ok(DagOutcome::PinComplete);
        }
        if pin.phase == PinPhase::Filling {
            self.changed.push(*id);
        }
        let before = pin.clone();
        let owner = self.limiting_owner(dag.view(), &pin)?;
        pin.stopped_at = None;
        if pin.holding == HoldMode::Private {
            self.private_step(dag, id, &mut pin, owner.and_then(|owner| owner.free_bytes()))?;
        } else if owner.is_some_and(|owner| owner.exceeds_quota()) {
            // A pin that shares its records with other pins, as one created before the quota was set does, can't
            // compute what each block costs. So stop it entirely while the owner is over quota, and record its root as
            // the stopping point.
            pin.stopped_at = Some(pin.root.multihash.into());
        } else {
            SharedHoldPinStep::new(&mut self.store, &mut self.shares, dag, *id, &mut pin, self.limits).take()?;
        }
        let wanted = pin.wanted();
        let is_done = wanted == 0 && pin.frontier.count(PinFrontierPart::Visited) == 0;
        let outcome = match pin.phase {
            PinPhase::Releasing if is_done => {
                self.write_pin(dag.view(), *id, Some(&before), None)?;
                return Ok(DagOutcome::PinReleased);
            }
            PinPhase::Filling if pin.is_over_quota() => DagOutcome::OverQuota,
            PinPhase::Filling if is_done => {
                pin.phase = PinPhase::Complete;
                if let Some(Ok(reference)) = pin.name.kept_reference().map(Label::new) {
                    self.review(reference);
                }
                DagOutcome::PinComplete
            }
            PinPhase::Filling if wanted > 0 && pin.frontier.ahead == 0 && pin.frontier.is_round_over() => {
                DagOutcome::PinStuck { lacking: wanted }
            }
            PinPhase::Filling | PinPhase::Complete | PinPhase::Releasing => DagOutcome::PinGoesOn { wanted },
        };
        self.write_pin(dag.view(), *id, Some(&before), Some(&pin))?;
        Ok(outcome)
    }

    /// Runs the next step of converting a pin from `HoldMode::Private` to `HoldMode::Shared`, if the pin needs it.
    pub(crate) fn convert(&mut self, dag: &mut DagRecordOverlay<'_>, id: &PinId) -> Result<DagOutcome, ReadRowError> {
        let Some(mut pin) = self.pin(dag, id)? else { return Ok(DagOutcome::PinAbsent) };
        if pin.needs_converting() {
            if pin.holding == HoldMode::Private {
                pin.holding = HoldMode::Converting;
                self.store.want(id, &mut pin.frontier, PinFrontierPart::Ahead, &pin.root);
                SharedHoldPinStep::new(&mut self.store, &mut self.shares, dag, *id, &mut pin, self.limits)
                    .refer_to_root()?;
            }
            SharedHoldPinStep::new(&mut self.store, &mut self.shares, dag, *id, &mut pin, self.limits).take()?;
            self.set_pin(dag, id, &pin)?;
        }
        Ok(if pin.needs_converting() { DagOutcome::PinGoesOn { wanted: 0 } } else { completeness(&pin) })
    }

    /// Replaces a complete pin's approximate size with the exact `size`. Does nothing if the size is already exact.
    pub(crate) fn set_size(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        id: &PinId,
        size: PinSize,
    ) -> Result<DagOutcome, ReadRowError> {
        let Some(mut pin) = self.pin(dag, id)? else { return Ok(DagOutcome::PinAbsent) };
        if pin.needs_measuring() {
            pin.vertices = size.vertices;
            pin.blocks = size.blocks;
            pin.bytes = size.bytes;
            pin.holding = HoldMode::Shared;
            self.set_pin(dag, id, &pin)?;
        }
        Ok(completeness(&pin))
    }

    /// Runs one step of a pin in `HoldMode::Private`. Stops before a block that doesn't fit in what remains of
    /// `free_bytes`, the owner's free quota.
    fn private_step(
        &mut self,
        dag: &mut DagRecordOverlay<'_>,
        id: &PinId,
        pin: &mut GradualPin,
        mut free_bytes: Option<u64>,
    ) -> Result<(), ReadRowError> {
        if let Some(left) = free_bytes {
            free_bytes = self.budget(dag.view(), pin, left)?;
            if free_bytes.is_none() {
                pin.stopped_at = Some(pin.root.multihash.into());
                return Ok(());
            }
        }
        let part = pin.frontier.begin_step();
        let mut links = 0;
        for dag_node in self.store.next(dag.view(), id, &pin.frontier, part, self.limits.dag_nodes_max)? {
            if links >= self.limits.links_max {
                break;
            }
            if let Some(left) = free_bytes {
                free_bytes = left.checked_sub(self.price(dag, id, pin, &dag_node)?);
                if free_bytes.is_none() {
                    pin.stopped_at = Some(dag_node.multihash.into());
                    break;
                }
            }
            pin.frontier.pass(part, dag_node);
            links += match pin.phase {
                PinPhase::Filling | PinPhase::Complete => self.try_hold(dag, id, pin, part, &dag_node)?,
                PinPhase::Releasing => self.give_back(dag, id, pin, part, &dag_node)?,
            };
        }
        Ok(())
    }

    /// Protects a DAG node from the pin's work queue and queues its children, if its block and links are present.
    /// Returns the number of links.
    fn try_hold(
        &mut self,
        dag: &mut DagRecordOverlay<'_>,
        id: &PinId,
        pin: &mut GradualPin,
        part: PinFrontierPart,
        dag_node: &DagNodeId,
    ) -> Result<usize, ReadRowError> {
        let LinkLookup::Known(links) = dag.link_lookup(dag_node, pin.mode)? else {
            let is_round_over = pin.frontier.is_round_over();
            if part == PinFrontierPart::Ahead {
                self.store.remove_from_frontier(id, &mut pin.frontier, part, dag_node);
                self.store.want(id, &mut pin.frontier, PinFrontierPart::Lacking, dag_node);
            }
            if part == PinFrontierPart::Lacking || is_round_over {
                pin.frontier.missed += 1;
            }
            return Ok(0);
        };
        self.store.remove_from_frontier(id, &mut pin.frontier, part, dag_node);
        pin.frontier.missed = 0;
        // Count the block unless this pin already protects it under another codec. Check the pin count first: it is
        // usually 0, which avoids the costlier scan.
        if !dag.has_holder(&dag_node.multihash)? || !self.store.holds_block(dag.view(), id, &dag_node.multihash)? {
            let length = dag.hold(dag_node.multihash)?;
            pin.blocks += 1;
            pin.bytes = pin.bytes.saturating_add(length);
        }
        self.store.add(RecordKind::Holds, self.keys.hold(dag_node, id), encode(&()));
        pin.vertices += 1;
        for link in links.as_slice() {
            let is_known = self.store.holds(dag.view(), id, link)?
                || self.store.is_wanted(dag.view(), id, PinFrontierPart::Ahead, link)?
                || (pin.frontier.count(PinFrontierPart::Lacking) > 0
                    && self.store.is_wanted(dag.view(), id, PinFrontierPart::Lacking, link)?);
            if !is_known {
                self.store.want(id, &mut pin.frontier, PinFrontierPart::Ahead, link);
            }
        }
        Ok(links.as_slice().len())
    }

    /// Releases a DAG node, and queues its pinned children for release. Both happen in the same step, because once the
    /// node is released, its block and links may be deleted. Returns the number of links.
    fn give_back(
        &mut self,
        dag: &mut DagRecordOverlay<'_>,
        id: &PinId,
        pin: &mut GradualPin,
        part: PinFrontierPart,
        dag_node: &DagNodeId,
    ) -> Result<usize, ReadRowError> {
        self.store.remove_from_frontier(id, &mut pin.frontier, part, dag_node);
        if !self.store.holds(dag.view(), id, dag_node)? {
            return Ok(0);
        }
        let links = match dag.link_lookup(dag_node, pin.mode)? {
            LinkLookup::Known(links) => links,
            LinkLookup::Lacks(_) => return Err(ReadRowError::Pin { source: DecodeRecordError::Pin }),
        };
        dag.underflows.take(&mut pin.vertices, 1);
        if let Some(length) = self.store.drop_hold(dag, id, dag_node)? {
            dag.underflows.take(&mut pin.blocks, 1);
            dag.underflows.take(&mut pin.bytes, length);
        }
        for link in links.as_slice() {
            if self.store.holds(dag.view(), id, link)?
                && !self.store.is_wanted(dag.view(), id, PinFrontierPart::Ahead, link)?
            {
                self.store.want(id, &mut pin.frontier, PinFrontierPart::Ahead, link);
            }
        }
        Ok(links.as_slice().len())
    }
}

fn completeness(pin: &GradualPin) -> DagOutcome {
    if pin.phase == PinPhase::Complete { DagOutcome::PinComplete } else { DagOutcome::PinIncomplete }
}

/// The number of a root's pins that a search reads at a time.
const SEARCH_PAGE: usize = 64;
