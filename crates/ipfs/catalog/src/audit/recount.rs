//! Recomputes the catalog's derived counts from its pins, links and quota charges: the holds, the owners' usage, and
//! the totals. A hold is a counted reference that protects a block from garbage collection.
//!
//! Each record is checked against the records that it points to: a pin must refer to its root, a pinned parent must
//! refer to its children, and a `BlockRefs` record must count the holds on its block. Comparing sums then reveals
//! records that nothing points to. Since DAGs have no cycles, no mark phase is needed. Only the DAGs of immediate pins
//! (`Command::Pin`) are walked, because those pins store no record below their roots.

use core::fmt::{Arguments, Debug};
use std::collections::BTreeMap;

use blockraft_blocks::{Codec, Multihash};

use crate::audit::index_check::check_index;
use crate::audit::lifetime_check::check_lifetimes;
use crate::audit::scan::{AuditError, AuditScan};
use crate::commands::cluster_version::ClusterVersion;
use crate::dag::block_refs::BlockRefs;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::{DagWalk, LinkLookup};
use crate::owners::charges::{BlockQuotaCharges, CHARGED_BLOCKS, CHARGES};
use crate::owners::owner::Owner;
use crate::owners::pin_usage::{ROOT_SIZES, RootPinSizeCounts, counted_bytes};
use crate::owners::record::{OWNERS, OwnerRecord, OwnerUsage};
use crate::owners::uncharged_bytes::{
    BytesOutsideQuota, GARBAGE, HAS_ORIGINS, ORIGINS, SoleUploaderRecord, UNCHARGED, garbage_of,
};
use crate::pins::gradual_pin::{GradualPin, HoldMode, PinFrontierPart, PinPhase};
use crate::pins::pin::{PinLimits, PinMode};
use crate::pins::totals::{RecordCounts, TotalsRecord, version_in};
use crate::sharing::share::{DagNodeHoldRecord, DagNodeHoldState, DagNodeReferrer};
use crate::sharing::view::SharedHoldsView;
use crate::storage::consistent_view::{ReadRowError, cold_record_in, link_lookup_in, record_in, row_in, scan};
use crate::storage::keys::RecordKind;
use crate::storage::overlay::after_prefix;
use crate::storage::record::{DecodeRecordError, decode};
use crate::storage::row::{BlockRecord, CatalogState};
use crate::tiering::command_position::CommandPosition;
use crate::tiering::pack::{BlockTotals, PackRecord};
use crate::tiering::tier::BucketTier;
use crate::transfer::snapshot::CatalogExport;

/// The inconsistencies that a recount found in a catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecountReport {
    /// The number of inconsistencies.
    pub faults: u64,
    /// Descriptions of the first 16 inconsistencies.
    pub examples: Vec<String>,
}

impl CatalogExport<'_> {
    /// Checks all reference counts and totals against the pin, link and block records, in bounded memory.
    /// `should_continue` is called before each record, and cancels the scan by returning false.
    ///
    /// # Errors
    /// See [`AuditError`]. A record that can't be decoded is reported as an inconsistency, not as an error.
    pub fn recount(&self, should_continue: &dyn Fn() -> bool) -> Result<RecountReport, AuditError> {
        self.recount_in_windows(WINDOW_BLOCKS, should_continue)
    }

    /// Runs the recount. To limit memory, it counts the immediate pins (`Command::Pin`) of at most `window` blocks per
    /// pass.
    pub(crate) fn recount_in_windows(
        &self,
        window: usize,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<RecountReport, AuditError> {
        let view = self.view.as_ref();
        let keys = self.keys;
        let scan = AuditScan { view, keys, should_continue };
        let shares = SharedHoldsView::new(view, keys);
        let mut counter = CatalogRecounter { scan, shares, found: RecountReport::default() };
        let counted = counter.all(self.manifest().state, window);
        counter.note_damage(counted)?;
        Ok(counter.found)
    }
}

struct CatalogRecounter<'a> {
    scan: AuditScan<'a>,
    shares: SharedHoldsView<'a>,
    found: RecountReport,
}

/// The totals computed from the pin records.
#[derive(Default)]
struct RecountedPinTotals {
    referrers: u64,
    private_holds: u64,
    /// The number of DAG nodes that are waiting to be released.
    releasing: u64,
    usage: BTreeMap<Owner, OwnerUsage>,
    uncharged: BTreeMap<Owner, BytesOutsideQuota>,
    /// The number of (owner, root) pairs that have several pins.
    repeated_roots: u64,
}

impl CatalogRecounter<'_> {
    fn all(&mut self, state: CatalogState, window: usize) -> Result<(), AuditError> {
        let sums = self.pins()?;
        let has_private_holds = self.private_holds(&sums)? > 0;
        self.shared_holds(&sums)?;
        let mut after = None;
        while let Some(last) = self.refs_records(after, window, has_private_holds)? {
            after = Some(last);
        }
        self.owners(sums.usage)?;
        self.uncharged(sums.uncharged)?;
        let sizes = self.scan.below(&self.scan.keys.ledger(ROOT_SIZES), &mut |_, _| Ok(()))?;
        self.compare(sizes, sums.repeated_roots, format_args!("the roots with several pins of one owner"));
        let index = check_index(self.scan, &mut |found, due, what| self.compare(found, due, format_args!("{what}")));
        self.note_damage(index)?;
        let ends = check_lifetimes(self.scan, &mut |found, due, what| self.compare(found, due, format_args!("{what}")));
        self.note_damage(ends)?;
        self.totals(state)?;
        self.packs()
    }

    fn pins(&mut self) -> Result<RecountedPinTotals, AuditError> {
        let keys = self.scan.keys;
        let mut sums = RecountedPinTotals::default();
        let knows_hosting = version_in(self.scan.view, keys)? >= ClusterVersion::Hosting;
        self.each(RecordKind::Pins, |this, key, record| {
            let id = keys.pin_id(&[&keys.first(RecordKind::Pins), key].concat()).map_err(damaged)?;
            let pin = GradualPin::decode(record).map_err(damaged)?;
            let root = pin.root.multihash;
            if let Some((owner, mut part)) = OwnerUsage::of_pin(&pin) {
                if knows_hosting {
                    let sizes = this.root_sizes(owner, &pin)?;
                    part.pinned_bytes = sizes.largest();
                    sums.repeated_roots += u64::from(sizes.is_stored());
                    let requested = &mut sums.uncharged.entry(owner.clone()).or_default().requested_bytes;
                    *requested = requested.saturating_add(pin.bytes - counted_bytes(&pin));
                }
                sums.usage.entry(owner.clone()).or_default().add(part);
            }
            for part in [PinFrontierPart::Ahead, PinFrontierPart::Lacking, PinFrontierPart::Visited]
                .into_iter()
                .filter(|_| !pin.frontier.is_empty())
            {
                let listed = this.scan.below(&keys.frontier_of(&id, part), &mut |_, _| Ok(()))?;
                this.compare(pin.frontier.count(part), listed, format_args!("the frontier of a pin of {root}"));
            }
            let keeps_root = if pin.holding == HoldMode::Private {
                sums.private_holds = sums.private_holds.saturating_add(pin.vertices);
                pin.phase == PinPhase::Filling || this.has(&keys.hold(&pin.root, &id))?
            } else {
                let refers = this.shares.has_referrer(&pin.root, DagNodeReferrer::Pin(id))?;
                sums.referrers += u64::from(refers);
                let is_under_way = pin.phase == PinPhase::Filling || pin.holding == HoldMode::Converting;
                refers && (is_under_way || this.shares.share(&pin.root)?.is_whole())
            };
            if pin.phase == PinPhase::Releasing {
                sums.releasing = sums.releasing.saturating_add(pin.wanted());
            } else {
                this.demand(keeps_root, format_args!("a pin of {root} doesn't hold its root"));
            }
            Ok(())
        })?;
        Ok(sums)
    }

    /// Recounts and checks the sizes of all of `owner`'s pins with the same root as `pin`. To count each root once, it
    /// returns empty sizes unless `pin` is the first of those pins.
    fn root_sizes(&mut self, owner: &Owner, pin: &GradualPin) -> Result<RootPinSizeCounts, AuditError> {
        let (AuditScan { view, keys, .. }, mut sizes) = (self.scan, RootPinSizeCounts::default());
        let prefix = keys.roots_by(&pin.root, owner);
        if scan(view, &prefix, &after_prefix(prefix.clone()), 1)?.iter().all(|(key, _)| *key != keys.root_of(pin)) {
            return Ok(sizes);
        }
        self.scan.below(&prefix, &mut |_, id| {
            if let Some(pin) = self.shares.pin(&decode(id).map_err(damaged)?)? {
                sizes.add(&pin);
            }
            Ok(())
        })?;
        let recorded: Option<RootPinSizeCounts> = record_in(view, &RootPinSizeCounts::key(keys, owner, &pin.root))?;
        let counted = sizes.is_stored().then_some(&sizes);
        self.compare(recorded.as_ref(), counted, format_args!("the pins of {} by {owner}", pin.root.multihash));
        Ok(sizes)
    }

    /// Checks the records by which a `HoldMode::Private` pin protects each of its blocks, and returns their number.
    fn private_holds(&mut self, sums: &RecountedPinTotals) -> Result<u64, AuditError> {
        let keys = self.scan.keys;
        let mut of_private_pins = 0;
        let count = self.each(RecordKind::Holds, |this, key, _| {
            let (multihash, _) = split::<HOLDER_BYTES>(key)?;
            let (id, codec) =
                keys.holder(&multihash, &[&keys.first(RecordKind::Holds), key].concat()).map_err(damaged)?;
            this.demand_block_refs(&multihash)?;
            let pin =
                this.shares.pin(&id)?.filter(|pin| matches!(pin.holding, HoldMode::Private | HoldMode::Converting));
            this.demand(pin.is_some(), format_args!("block {multihash} has a hold without a pin"));
            let Some(pin) = pin.filter(|pin| pin.holding == HoldMode::Private) else { return Ok(()) };
            of_private_pins += 1;
            if pin.mode == PinMode::Direct || pin.phase == PinPhase::Releasing {
                return Ok(());
            }
            for link in &this.links(&DagNodeId { multihash, codec })? {
                let is_known = this.has(&keys.hold(link, &id))?
                    || this.has(&keys.frontier(&id, PinFrontierPart::Ahead, link))?
                    || this.has(&keys.frontier(&id, PinFrontierPart::Lacking, link))?;
                this.demand(is_known, format_args!("block {} lacks the hold of its parent's pin", link.multihash));
            }
            Ok(())
        })?;
        self.compare(sums.private_holds, of_private_pins, format_args!("the private holds of all pins"));
        Ok(count)
    }

    fn shared_holds(&mut self, sums: &RecountedPinTotals) -> Result<(), AuditError> {
        let mut recorded = 0_u64;
        let mut justified = sums.referrers;
        let mut orphans = 0;
        self.each(RecordKind::Shares, |this, key, record| {
            let (multihash, codec) = split(key)?;
            let dag_node = DagNodeId { multihash, codec: Codec(u64::from_be_bytes(codec)) };
            let share: DagNodeHoldRecord = decode(record).map_err(damaged)?;
            recorded = recorded.saturating_add(share.referrers());
            orphans += u64::from(share.referrers() == 0);
            if share.far > 0 {
                let far = this.scan.below(&this.scan.keys.referrers_of(&dag_node), &mut |_, _| Ok(()))?;
                this.compare(share.far, far, format_args!("the additional referrers of block {multihash}"));
            }
            if !share.is_held() {
                return Ok(());
            }
            this.demand_block_refs(&multihash)?;
            for link in &this.links(&dag_node)? {
                let refers = this.shares.has_referrer(link, DagNodeReferrer::Parent(dag_node))?;
                justified += u64::from(refers);
                let is_kept = refers && (share.state == DagNodeHoldState::Open || this.shares.share(link)?.is_held());
                this.demand(is_kept, format_args!("block {} isn't held for its parent {multihash}", link.multihash));
            }
            Ok(())
        })?;
        self.compare(recorded, justified, format_args!("the referrers of all blocks"));
        self.demand(orphans <= sums.releasing, format_args!("blocks without a referrer aren't being released"));
        Ok(())
    }

    /// Checks the `BlockRefs` records of one range of blocks, which starts after `after` and has at most `window`
    /// immediately pinned blocks. Returns the range's last block, or `None` for the final range.
    fn refs_records(
        &mut self,
        after: Option<Multihash>,
        window: usize,
        has_private_holds: bool,
    ) -> Result<Option<Multihash>, AuditError> {
        let keys = self.scan.keys;
        let mut immediate = self.immediate_holds(after, window)?;
        let last = immediate.keys().next_back().copied().filter(|_| immediate.len() == window);
        self.each(RecordKind::BlockRefs, |this, key, record| {
            let (name, []) = split(key)?;
            if Some(name) <= after || last.is_some_and(|last| last < name) {
                return Ok(());
            }
            let block_refs =
                BlockRefs::decode(record).map_err(|source| ReadRowError::BlockRefs { multihash: name, source })?;
            let mut holders = immediate.remove(&name).unwrap_or(0) + this.shares.held(name, &block_refs)?.len() as u64;
            if has_private_holds {
                // Count each pin once, even if it covers the block under several codecs.
                let mut previous = None;
                this.scan.below(&keys.holds_of(&name), &mut |holder, _| {
                    let pin = holder.first_chunk::<PIN_BYTES>().copied();
                    holders += u64::from(core::mem::replace(&mut previous, pin) != pin);
                    Ok(())
                })?;
            }
            this.compare(block_refs.holders, holders, format_args!("the holders of block {name}"));
            this.demand(this.has(&keys.row(&name))?, format_args!("block {name} is absent, but has links or holders"));
            Ok(())
        })?;
        immediate.keys().try_for_each(|name| self.demand_block_refs(name))?;
        Ok(last)
    }

    /// Returns the first `window` blocks after `after` that immediate pins (`Command::Pin`) cover, each with the number
    /// of such pins.
    fn immediate_holds(
        &mut self,
        after: Option<Multihash>,
        window: usize,
    ) -> Result<BTreeMap<Multihash, u64>, AuditError> {
        let (AuditScan { view, keys, .. }, mut holds) = (self.scan, BTreeMap::new());
        self.each(RecordKind::BlockRefs, |this, key, record| {
            let (multihash, []) = split(key)?;
            // Skip a damaged `BlockRefs` record here; `refs_records` reports it.
            for (codec, mode) in BlockRefs::decode(record).unwrap_or_default().pins {
                let covered = if mode == PinMode::Direct {
                    [multihash].into()
                } else {
                    let look = |dag_node: &DagNodeId| link_lookup_in(view, keys, dag_node);
                    let reach = DagWalk::from(DagNodeId { multihash, codec }, PinLimits::FORMAT, look)?;
                    let is_whole = after.is_some() || reach.missing.is_empty();
                    this.demand(is_whole, format_args!("a pin of {multihash} lacks blocks"));
                    reach.found
                };
                for name in covered.into_iter().filter(|name| after < Some(*name)) {
                    *holds.entry(name).or_default() += 1;
                    if window < holds.len() {
                        holds.pop_last();
                    }
                }
            }
            Ok(())
        })?;
        Ok(holds)
    }

    /// Checks each owner's stored usage against `usage`, which was computed from the pins, plus the owner's upload
    /// charges. One scan suffices, since the charges sort before the owner records.
    fn owners(&mut self, mut usage: BTreeMap<Owner, OwnerUsage>) -> Result<(), AuditError> {
        let mut recorded = 0_u64;
        let mut counted = 0;
        self.each(RecordKind::Ledger, |this, key, record| {
            match key {
                [CHARGES, key @ ..] => {
                    let (name, charges) = BlockQuotaCharges::decode(key, record).map_err(damaged)?;
                    counted += 1;
                    for (owner, length) in charges.payers {
                        usage.entry(owner).or_default().add(OwnerUsage::of_upload(length));
                    }
                    let is_held = this.shares.block_refs(&name)?.is_held();
                    this.demand(!is_held, format_args!("block {name} is pinned, but counts as an upload"));
                }
                [CHARGED_BLOCKS] => recorded = decode(record).map_err(damaged)?,
                [OWNERS, key @ ..] => {
                    let (owner, record) = OwnerRecord::decode(key, record).map_err(damaged)?;
                    let sum = usage.remove(&owner).unwrap_or_default();
                    this.compare(record.usage, sum, format_args!("the usage of {owner}"));
                }
                _ => {}
            }
            Ok(())
        })?;
        self.compare(recorded, counted, format_args!("the blocks with charges"));
        usage
            .keys()
            .for_each(|owner| self.fault(format_args!("{owner} has pins or uploads, but is not a known owner")));
        Ok(())
    }

    /// Checks each owner's stored count of bytes outside the quota against `uncharged`, which was computed from the
    /// pins, plus the owner's unused uploaded blocks. One scan suffices, since the stored counts sort after the block
    /// records.
    fn uncharged(&mut self, mut uncharged: BTreeMap<Owner, BytesOutsideQuota>) -> Result<(), AuditError> {
        let (AuditScan { view, keys, .. }, mut listed, mut counted, mut has_origins) = (self.scan, 0_u64, 0, false);
        self.each(RecordKind::Ledger, |this, key, record| {
            match key {
                [HAS_ORIGINS] => has_origins = true,
                [ORIGINS, key @ ..] => {
                    let (name, []) = split(key)?;
                    let origin: SoleUploaderRecord = decode(record).map_err(damaged)?;
                    let is_used =
                        this.shares.block_refs(&name)?.is_held() || this.has(&BlockQuotaCharges::key(keys, &name))?;
                    let garbage = row_in(view, keys, &name)?.filter(|_| !is_used).map(|row| row.length);
                    let is_listed = this.has(&[&garbage_of(keys, &origin.owner), name.as_bytes()].concat())?;
                    let is_right = has_origins && origin.garbage == garbage && is_listed != is_used;
                    this.demand(
                        is_right,
                        format_args!("block {name} is miscounted in the garbage of {}", origin.owner),
                    );
                    counted += u64::from(garbage.is_some());
                    uncharged.entry(origin.owner).or_default().garbage_bytes += garbage.map_or(0, u64::from);
                }
                [GARBAGE, ..] => listed += 1,
                [UNCHARGED, key @ ..] => {
                    let owner =
                        Owner::new(String::from_utf8_lossy(key)).map_err(|_| damaged(DecodeRecordError::Pin))?;
                    let sum = uncharged.remove(&owner).unwrap_or_default();
                    this.compare(decode(record).map_err(damaged)?, sum, format_args!("the garbage of {owner}"));
                }
                _ => {}
            }
            Ok(())
        })?;
        self.compare(listed, counted, format_args!("the blocks in the owners' garbage"));
        for (owner, sum) in uncharged {
            self.compare(BytesOutsideQuota::default(), sum, format_args!("the garbage of {owner}"));
        }
        Ok(())
    }

    fn totals(&mut self, CatalogState { blocks, bytes, .. }: CatalogState) -> Result<(), AuditError> {
        let mut rows = BlockTotals::default();
        let mut recorded = RecordCounts::default();
        let mut counted = RecordCounts::default();
        self.each(RecordKind::Rows, |_, _, row| {
            BlockRecord::decode(row).map(|row| rows.add(row.length)).map_err(damaged)
        })?;
        self.compare(BlockTotals { blocks, bytes }, rows, format_args!("the visible blocks"));
        self.each(RecordKind::Totals, |_, _, record| {
            recorded = TotalsRecord::decode(record).map_err(damaged)?.totals;
            Ok(())
        })?;
        for kind in RecordKind::ALL {
            if let Some(count) = counted.of(kind) {
                *count = self.scan.all(kind, &mut |_, _| Ok(()))?;
            }
        }
        self.compare(recorded, counted, format_args!("the records of pins and references"));
        Ok(())
    }

    fn packs(&mut self) -> Result<(), AuditError> {
        let tier: BucketTier =
            cold_record_in(self.scan.view, &self.scan.keys.first(RecordKind::Tier))?.unwrap_or_default();
        let mut packed = BlockTotals::default();
        let mut bytes = 0;
        let mut unhealed = 0;
        let packs = self.each(RecordKind::Packs, |this, _, record| {
            let pack: PackRecord = decode(record).map_err(damaged)?;
            let live = this.contents(Some(pack.id))?;
            this.compare(pack.live, live, format_args!("the blocks of pack {}", pack.id.0));
            packed = BlockTotals { blocks: packed.blocks + live.blocks, bytes: packed.bytes + live.bytes };
            bytes += u64::from(pack.length);
            unhealed += u64::from(pack.needs_healing());
            Ok(())
        })?;
        let queued = self.contents(None)?;
        let locations = self.scan.all(RecordKind::Locations, &mut |_, _| Ok(()))?;
        let recorded = (tier.queued, tier.packed, tier.packs, tier.pack_bytes, tier.damaged_packs, locations);
        let counted = (queued, packed, packs, bytes, unhealed, queued.blocks + packed.blocks);
        self.compare(recorded, counted, format_args!("the totals of the bucket"));
        Ok(())
    }

    fn contents(&self, pack: Option<CommandPosition>) -> Result<BlockTotals, AuditError> {
        let prefix = self.scan.keys.contents_of(pack);
        let mut amount = BlockTotals::default();
        self.scan.below(&prefix, &mut |_, length| decode(length).map(|length| amount.add(length)).map_err(damaged))?;
        Ok(amount)
    }

    /// Returns the links of a pinned DAG node. Reports an inconsistency if its block or its links are missing.
    fn links(&mut self, dag_node: &DagNodeId) -> Result<Vec<DagNodeId>, AuditError> {
        if let LinkLookup::Known(links) = link_lookup_in(self.scan.view, self.scan.keys, dag_node)? {
            return Ok(links.as_slice().to_vec());
        }
        self.fault(format_args!("block {} is held, but it or its links are absent", dag_node.multihash));
        Ok(Vec::new())
    }

    fn demand_block_refs(&mut self, name: &Multihash) -> Result<(), AuditError> {
        self.demand(
            self.has(&self.scan.keys.block_refs(name))?,
            format_args!("block {name} is pinned, but has no holder"),
        );
        Ok(())
    }

    fn has(&self, key: &[u8]) -> Result<bool, ReadRowError> {
        Ok(self.scan.view.get(key).map_err(|source| ReadRowError::Table { source })?.is_some())
    }

    /// Checks all records of a kind, continuing past damaged ones, and returns their number.
    fn each(
        &mut self,
        kind: RecordKind,
        mut check: impl FnMut(&mut Self, &[u8], &[u8]) -> Result<(), AuditError>,
    ) -> Result<u64, AuditError> {
        let scan = self.scan;
        scan.all(kind, &mut |key, record| {
            let checked = check(self, key, record);
            self.note_damage(checked)
        })
    }

    fn note_damage(&mut self, checked: Result<(), AuditError>) -> Result<(), AuditError> {
        match checked {
            Ok(()) | Err(AuditError::Cancelled | AuditError::Read(ReadRowError::Table { .. })) => return checked,
            Err(AuditError::Read(damage)) => self.fault(format_args!("{damage}")),
        }
        Ok(())
    }

    fn compare<N: PartialEq + Debug>(&mut self, recorded: N, counted: N, what: Arguments<'_>) {
        self.demand(recorded == counted, format_args!("{what}: {recorded:?} recorded, {counted:?} counted"));
    }

    fn demand(&mut self, holds: bool, fault: Arguments<'_>) {
        if !holds {
            self.fault(fault);
        }
    }

    fn fault(&mut self, fault: Arguments<'_>) {
        self.found.faults += 1;
        if self.found.examples.len() < EXAMPLES_MAX {
            self.found.examples.push(fault.to_string());
        }
    }
}

/// Splits a record key into its multihash and the final `N` bytes.
fn split<const N: usize>(key: &[u8]) -> Result<(Multihash, [u8; N]), AuditError> {
    let (name, rest) = key.split_last_chunk().ok_or(damaged(DecodeRecordError::Pin))?;
    Ok((Multihash::from_bytes(name).map_err(|source| damaged(DecodeRecordError::Key { source }))?, *rest))
}

const fn damaged(source: DecodeRecordError) -> AuditError {
    AuditError::Read(ReadRowError::State { source })
}

const EXAMPLES_MAX: usize = 16;
const WINDOW_BLOCKS: usize = 1 << 19;

/// The length in bytes of the pin id in the key of a `RecordKind::Holds` record. `HOLDER_BYTES` adds the codec that
/// follows it.
const PIN_BYTES: usize = 12;
const HOLDER_BYTES: usize = PIN_BYTES + 8;
