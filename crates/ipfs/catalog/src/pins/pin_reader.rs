//! Reads pins: listings, the pins that protect a block, and the blocks and links that a gradual pin is missing.

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Codec, Multihash};
use blockraft_types::LogIndex;

use crate::commands::cluster_version::ClusterVersion;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::{MissingDagNode, MissingDagNodePart};
use crate::owners::owner::Owner;
use crate::pins::gradual_pin::{GradualPin, PinFrontierPart, PinPhase};
use crate::pins::label::Label;
use crate::pins::pin::{PinMode, PinStepLimits};
use crate::pins::pin_id::{PinCursor, PinId};
use crate::pins::pin_root::PinRoot;
use crate::pins::totals::version_in;
use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::sharing::ancestry::CoveringPinQuery;
use crate::sharing::view::SharedHoldsView;
use crate::storage::consistent_view::{ReadRowError, block_refs_in, pin_in, record_in, rows_of, scan, scan_block_refs};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::{after_prefix, behind};
use crate::storage::record::{DecodeRecordError, decode};
use blockraft_table::table::{Pair, Table, View};

/// A pin in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListedPin {
    /// A gradual pin.
    Gradual {
        /// The id of the pin.
        id: PinId,
        /// The record of the pin.
        pin: Box<GradualPin>,
    },
    /// A pin that a single [`Pin`](crate::Command::Pin) command set.
    Immediate {
        /// The root.
        root: DagNodeId,
        /// Whether the pin is direct or recursive.
        mode: PinMode,
    },
}

impl ListedPin {
    pub(crate) const fn cursor(&self) -> PinCursor {
        match self {
            Self::Gradual { id, .. } => PinCursor::Gradual(*id),
            Self::Immediate { root, .. } => PinCursor::Immediate(Some(root.multihash)),
        }
    }
}

/// A gradual pin that protects a block, and the codec under which the block appears in the pin's DAG.
pub type PinHold = (PinId, Codec);

/// One page of a listing, with items of type `I` and a cursor of type `A`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinPage<I, A> {
    /// The items on this page.
    pub items: Vec<I>,
    /// The cursor to pass as `after` to get the next page; `None` on the last page. Earlier pages may be short, or even
    /// empty.
    pub next: Option<A>,
}

impl<T: Table> CatalogReader<T> {
    /// The current cluster version, which selects the commands and rules in use.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn cluster_version(&self) -> Result<ValueAtLogPosition<ClusterVersion>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: version_in(view.as_ref(), keys)? })
    }

    /// The record of a gradual pin; `None` after the last step of its release.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn gradual_pin(&self, id: &PinId) -> Result<ValueAtLogPosition<Option<GradualPin>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: pin_in(view.as_ref(), keys, id)? })
    }

    /// An ownerless gradual pin with this root (in any CID version), mode and name, unless it is being released.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn find_pin(
        &self,
        root: &DagNodeId,
        mode: PinMode,
        name: &Label,
    ) -> Result<ValueAtLogPosition<Option<PinId>>, ReadRowError> {
        let ValueAtLogPosition { position, value } = self.find_pins(root, mode, name)?;
        Ok(ValueAtLogPosition { position, value: value.first().map(|(id, _)| *id) })
    }

    /// The ownerless gradual pins with this root, mode and name: at most one per CID version, and one without a
    /// recorded version.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn find_pins(
        &self,
        root: &DagNodeId,
        mode: PinMode,
        name: &Label,
    ) -> Result<ValueAtLogPosition<Vec<(PinId, GradualPin)>>, ReadRowError> {
        self.find_pins_of(None, root, mode, name)
    }

    /// As [`find_pins`](Self::find_pins), among the pins of `owner`.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn find_pins_of(
        &self,
        owner: Option<&Owner>,
        root: &DagNodeId,
        mode: PinMode,
        name: &Label,
    ) -> Result<ValueAtLogPosition<Vec<(PinId, GradualPin)>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let mut pins = Vec::new();
        for root in PinRoot::any(*root).cid_versions() {
            if let Some(id) = record_in(view.as_ref(), &keys.root(owner, root, mode, name))? {
                pins.extend(pin_in(view.as_ref(), keys, &id)?.map(|pin| (id, pin)));
            }
        }
        Ok(ValueAtLogPosition { position, value: pins })
    }

    /// Lists all pins: gradual pins in the order of their ids, then immediate pins in the order of their roots.
    ///
    /// `limit` is clamped to 1 to [`LIST_LIMIT_MAX`]. It limits the records read for the page: gradual pins at first,
    /// then the `BlockRefs` records that contain the immediate pins.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn pins(
        &self,
        after: Option<PinCursor>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<PinPage<ListedPin, PinCursor>>, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: pins_in(view.as_ref(), keys, after, limit)? })
    }

    /// Lists the gradual pins whose root is the block `root`, starting after `after` and skipping pins that are being
    /// released. The [`BlockRefs` record](Self::block_refs) of the block lists its immediate pins.
    ///
    /// `limit` is clamped to 1 to [`LIST_LIMIT_MAX`].
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn pins_of_root(
        &self,
        root: &Multihash,
        after: Option<&GradualPin>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<Vec<(PinId, GradualPin)>>, ReadRowError> {
        self.pins_below(|keys| keys.roots_of(root), after, limit)
    }

    /// As [`pins_of_root`](Self::pins_of_root), for one owner and one codec. Other owners' pins don't add to the cost.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn owned_pins(
        &self,
        owner: &Owner,
        root: &DagNodeId,
        after: Option<&GradualPin>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<Vec<(PinId, GradualPin)>>, ReadRowError> {
        self.pins_below(|keys| keys.roots_by(root, owner), after, limit)
    }

    fn pins_below(
        &self,
        prefix: impl FnOnce(KeySpace) -> Vec<u8>,
        after: Option<&GradualPin>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<Vec<(PinId, GradualPin)>>, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let all = prefix(keys);
        let first = after.map_or_else(|| all.clone(), |after| behind(keys.root_of(after)));
        let pairs = scan(view.as_ref(), &first.max(all.clone()), &after_prefix(all), limit)?;
        let pin = |(_, id): Pair| {
            let id = decode(&id).map_err(|source| ReadRowError::Pin { source })?;
            let pin = pin_in(view.as_ref(), keys, &id)?;
            Ok((id, pin.ok_or(ReadRowError::Pin { source: DecodeRecordError::Pin })?))
        };
        Ok(ValueAtLogPosition { position, value: pairs.into_iter().map(pin).collect::<Result<_, _>>()? })
    }

    /// Lists the gradual pins that protect a block, each with the codec under which the block appears in its DAG.
    ///
    /// `limit` is clamped to 1 to [`LIST_LIMIT_MAX`]. In the worst case, the cost is proportional to the number of the
    /// block's pinned ancestors. [`BlockRefs::holders`] counts the immediate pins too.
    ///
    /// [`BlockRefs::holders`]: crate::BlockRefs::holders
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn holders(
        &self,
        multihash: &Multihash,
        after: Option<PinHold>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<PinPage<PinHold, PinHold>>, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: holders_in(view.as_ref(), keys, multihash, after, limit)?.0 })
    }

    /// Lists the missing blocks and links that keep a gradual pin from completing, sorted by DAG node id.
    ///
    /// The call reads `limit` DAG nodes that had missing data when a step examined them, clamped to 1 to
    /// [`LIST_LIMIT_MAX`], and omits those whose data has arrived since.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn lacking(
        &self,
        id: &PinId,
        after: Option<DagNodeId>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<PinPage<MissingDagNode, DagNodeId>>, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let Some(GradualPin { mode, .. }) = pin_in(view.as_ref(), keys, id)? else {
            return Ok(ValueAtLogPosition { position, value: PinPage { items: Vec::new(), next: None } });
        };
        let all = keys.frontier_of(id, PinFrontierPart::Lacking);
        let first =
            after.map_or_else(|| all.clone(), |after| behind(keys.frontier(id, PinFrontierPart::Lacking, &after)));
        let pairs = scan(view.as_ref(), &first, &after_prefix(all), limit)?;
        let dag_node = |(key, _): &Pair| keys.frontier_dag_node(id, PinFrontierPart::Lacking, key);
        let dag_nodes = pairs.iter().map(dag_node).collect::<Result<Vec<_>, _>>();
        let dag_nodes = dag_nodes.map_err(|source| ReadRowError::Pin { source })?;
        let items = missing_of(view.as_ref(), keys, mode, &dag_nodes)?;
        let next = dag_nodes.last().copied().filter(|_| pairs.len() == limit);
        Ok(ValueAtLogPosition { position, value: PinPage { items, next } })
    }

    /// Lists the missing blocks and links that the next step of a gradual pin will look for again. Empty while the pin
    /// still has unexamined DAG nodes, which come first.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn lacking_next(&self, id: &PinId) -> Result<ValueAtLogPosition<Vec<MissingDagNode>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let pin = pin_in(view.as_ref(), keys, id)?;
        let is_next =
            |pin: &GradualPin| pin.phase == PinPhase::Filling && pin.frontier.next_part() == PinFrontierPart::Lacking;
        let Some(GradualPin { mode, frontier, .. }) = pin.filter(is_next) else {
            return Ok(ValueAtLogPosition { position, value: Vec::new() });
        };
        let first = keys.frontier_of(id, PinFrontierPart::Lacking);
        let end = after_prefix(first.clone());
        let after = frontier.after(PinFrontierPart::Lacking);
        let next =
            after.map_or_else(|| first.clone(), |after| behind(keys.frontier(id, PinFrontierPart::Lacking, &after)));
        let limit = PinStepLimits::FORMAT.dag_nodes_max;
        let mut pairs = scan(view.as_ref(), &next, &end, limit)?;
        if pairs.len() < limit && first < next {
            pairs.extend(scan(view.as_ref(), &first, &next, limit - pairs.len())?);
        }
        let dag_nodes = pairs.iter().map(|(key, _)| keys.frontier_dag_node(id, PinFrontierPart::Lacking, key));
        let dag_nodes = dag_nodes.collect::<Result<Vec<_>, _>>().map_err(|source| ReadRowError::Pin { source })?;
        Ok(ValueAtLogPosition { position, value: missing_of(view.as_ref(), keys, mode, &dag_nodes)? })
    }
}

/// Reads one page of [`CatalogReader::pins`] from `view`.
pub(crate) fn pins_in(
    view: &dyn View,
    keys: KeySpace,
    after: Option<PinCursor>,
    limit: usize,
) -> Result<PinPage<ListedPin, PinCursor>, ReadRowError> {
    let after = match after {
        None => None,
        Some(PinCursor::Gradual(id)) => Some(id),
        Some(PinCursor::Immediate(after)) => return immediate_in(view, keys, after, limit),
    };
    let first = after.map_or_else(|| keys.first(RecordKind::Pins), |after| behind(keys.pin(&after)));
    let pairs = scan(view, &first, &keys.end(RecordKind::Pins), limit)?;
    let is_last = pairs.len() < limit;
    let gradual = |(key, record): Pair| Ok((keys.pin_id(&key)?, GradualPin::decode(&record)?));
    let pins = pairs.into_iter().map(gradual).collect::<Result<Vec<(PinId, GradualPin)>, DecodeRecordError>>();
    let pins = pins.map_err(|source| ReadRowError::Pin { source })?;
    let last = pins.last().map(|(id, _)| PinCursor::Gradual(*id)).filter(|_| !is_last);
    let next = Some(last.unwrap_or(PinCursor::Immediate(None)));
    let items = pins.into_iter().map(|(id, pin)| ListedPin::Gradual { id, pin: Box::new(pin) }).collect();
    Ok(PinPage { items, next })
}

/// Reads one page of the gradual pins that protect a block. Also returns how much they contribute to
/// `BlockRefs::holders`, which is valid only if all pins fit on the page.
pub(crate) fn holders_in(
    view: &dyn View,
    keys: KeySpace,
    multihash: &Multihash,
    after: Option<PinHold>,
    limit: usize,
) -> Result<(PinPage<PinHold, PinHold>, usize), ReadRowError> {
    let all = keys.holds_of(multihash);
    let hold = |(id, codec)| behind(keys.hold(&DagNodeId { multihash: *multihash, codec }, &id));
    let pairs = scan(view, &after.map_or_else(|| all.clone(), hold), &after_prefix(all), limit)?;
    let private = pairs.iter().map(|(key, _)| keys.holder(multihash, key)).collect::<Result<Vec<_>, _>>();
    let mut items = private.map_err(|source| ReadRowError::Pin { source })?;
    let shares = SharedHoldsView::new(view, keys);
    let held = shares.held(*multihash, &shares.block_refs(multihash)?)?;
    let counted = items.chunk_by(|one, other| one.0 == other.0).count() + held.len();
    let first = after.map_or(PinId { opened: LogIndex(0), number: 0 }, |(id, _)| id);
    for dag_node in held {
        let pins = CoveringPinQuery { dag_node, first, limit: limit + 1 }.pins(&shares)?;
        items.extend(pins.into_iter().map(|id| (id, dag_node.codec)).filter(|hold| after < Some(*hold)));
    }
    items.sort();
    // A pin that is being converted to `HoldMode::Shared` can appear twice: once for its own record of the block, and
    // once for the record shared between pins.
    items.dedup();
    items.truncate(limit);
    let next = items.last().copied().filter(|_| items.len() == limit);
    Ok((PinPage { items, next }, counted))
}

/// Returns those of `dag_nodes` whose block or links are missing. This runs between a pin's steps, so it must stay
/// cheap and not decode link lists.
fn missing_of(
    view: &dyn View,
    keys: KeySpace,
    mode: PinMode,
    dag_nodes: &[DagNodeId],
) -> Result<Vec<MissingDagNode>, ReadRowError> {
    let names: Vec<Multihash> = dag_nodes.iter().map(|dag_node| dag_node.multihash).collect();
    let mut missing = Vec::new();
    for (&dag_node, row) in dag_nodes.iter().zip(rows_of(view, keys, &names)?) {
        let missing_part = if row.is_none() {
            Some(MissingDagNodePart::Block)
        } else if mode == PinMode::Direct || dag_node.is_raw() {
            None
        } else {
            let block_refs = block_refs_in(view, keys, &dag_node.multihash)?;
            block_refs
                .is_none_or(|block_refs| !block_refs.linked.contains(&dag_node.codec))
                .then_some(MissingDagNodePart::Links)
        };
        missing.extend(missing_part.map(|missing_part| MissingDagNode { dag_node, lack: missing_part }));
    }
    Ok(missing)
}

/// Reads up to `limit` `BlockRefs` records after `after`, and lists the immediate pins in them.
fn immediate_in(
    view: &dyn View,
    keys: KeySpace,
    after: Option<Multihash>,
    limit: usize,
) -> Result<PinPage<ListedPin, PinCursor>, ReadRowError> {
    let refs_records = scan_block_refs(view, keys, after, None, limit)?;
    let next = refs_records.last().map(|(multihash, _)| PinCursor::Immediate(Some(*multihash)));
    let next = next.filter(|_| refs_records.len() == limit);
    let pins =
        refs_records.iter().flat_map(|(multihash, block_refs)| block_refs.pins.iter().map(|pin| (*multihash, *pin)));
    let listed = |(multihash, (codec, mode))| ListedPin::Immediate { root: DagNodeId { multihash, codec }, mode };
    Ok(PinPage { items: pins.map(listed).collect(), next })
}
