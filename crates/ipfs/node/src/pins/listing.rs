//! Listings of pins: by root, by age, and by a block that they cover.

use core::cmp::Reverse;
use std::collections::BTreeSet;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Cid, Multihash};
use blockraft_catalog::{
    CatalogReader, DagNodeId, GradualPin, Owner, PinCursor, PinId, PinMode, PinPage, PinRoot, ReadRowError, Table,
    UnpinNameFilter, ValueAtLogPosition,
};
use blockraft_node_core::member::consistency::Consistency;

use crate::pins::options::mode_of;
use crate::pins::pin_info::PinInfo;
use crate::pins::pin_set::PinSet;
use crate::read::read_error::ReadError;
use crate::read_response::ReadResponse;

/// A page of the pins that cover a block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CoveringPinsPage {
    /// The pins whose root is the block itself or one of its ancestors.
    pub pins: Vec<PinInfo>,
    /// The number of additional covering pins, set by earlier releases, whose roots can only be found by walking DAGs.
    /// Counted only if all pins fit on one page.
    pub untraced: u64,
    /// The `after` for the next page; `None` at the end.
    pub next: Option<PinId>,
}

impl PinSet {
    /// The current pins that match this root in its CID version, oldest first.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn of(&self, root: &Cid) -> Result<Vec<PinInfo>, ReadError> {
        let mut pins = self.pins_named(PinRoot::for_cid(root), UnpinNameFilter::All).await?.value;
        self.restore_cids(&mut pins).await?;
        Ok(pins)
    }

    /// Lists the pins of these roots from this node's replica, oldest first for each root. Only for the node's front
    /// ends.
    #[doc(hidden)]
    pub async fn of_roots(&self, roots: BTreeSet<DagNodeId>) -> Result<Vec<PinInfo>, ReadError> {
        let owner = self.owner.clone();
        let look = move |rows: &CatalogReader<_>| {
            let mut pins = Vec::new();
            for root in roots {
                pins.extend(pins_of(rows, owner.as_ref(), PinRoot::any(root), &UnpinNameFilter::All)?.value);
            }
            Ok(pins)
        };
        let mut pins: Vec<PinInfo> = self.node.shared.reader.read_aside(look).await?;
        self.restore_cids(&mut pins).await?;
        Ok(pins)
    }

    /// Returns one page of the pin list, sorted by root. All pins with the same root block are on the same page, oldest
    /// first.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn list(
        &self,
        after: Option<Multihash>,
        consistency: Consistency,
    ) -> Result<ReadResponse<PinPage<PinInfo, Multihash>>, ReadError> {
        let look = move |rows: &CatalogReader<_>| {
            let ValueAtLogPosition { position, value: PinPage { items, next } } =
                rows.pins_by_root(after, LIST_LIMIT_MAX)?;
            let mut items: Vec<PinInfo> = items.into_iter().filter_map(PinInfo::listed).collect();
            items.sort_by_key(|pin| (pin.root.dag_node(), pin.id));
            Ok(ValueAtLogPosition { position, value: PinPage { items, next } })
        };
        let mut page = self.node.shared.reader.look_up(consistency, look).await?;
        page.value.items.retain(|pin| self.sees(pin));
        self.restore_cids(&mut page.value.items).await?;
        Ok(page)
    }

    /// A page of at most `limit` (1 to 1,000) pins with an [id](PinInfo::id), the oldest first.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn list_by_id(
        &self,
        after: Option<PinId>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<PinPage<PinInfo, PinId>>, ReadError> {
        let ReadResponse { value: page, position } =
            self.node.all_pins(after.map(PinCursor::Gradual), limit, consistency).await?;
        let next = if let Some(PinCursor::Gradual(id)) = page.next { Some(id) } else { None };
        let mut items: Vec<PinInfo> = page.items.into_iter().filter_map(PinInfo::listed).collect();
        items.retain(|pin| self.sees(pin));
        self.restore_cids(&mut items).await?;
        Ok(ReadResponse { value: PinPage { items, next }, position })
    }

    /// Returns a page of about `limit` (1 to 1,000) pins that cover a block. The read is linearizable.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn covering(
        &self,
        multihash: Multihash,
        after: Option<PinId>,
        limit: usize,
    ) -> Result<ReadResponse<CoveringPinsPage>, ReadError> {
        let look = move |rows: &CatalogReader<_>| {
            let ValueAtLogPosition { position, value: cover } = rows.cover(&multihash, after, limit)?;
            let immediate = |(codec, mode)| PinInfo::immediate(DagNodeId { multihash, codec }, mode);
            let mut pins: Vec<PinInfo> = cover.immediate.into_iter().map(immediate).collect();
            for pin in cover.gradual {
                let alike = rows.find_pins_of(pin.owner.as_ref(), &pin.root, pin.mode, &pin.name)?.value;
                let found =
                    alike.into_iter().find(|(_, found)| found.root_with_cid_version() == pin.root_with_cid_version());
                pins.extend(found.and_then(PinInfo::gradual));
            }
            Ok(ValueAtLogPosition {
                position,
                value: CoveringPinsPage { pins, untraced: cover.untraced, next: cover.next },
            })
        };
        let mut page = self.node.shared.reader.look_up(Consistency::Linearizable, look).await?;
        if self.owner.is_some() {
            page.value.pins.retain(|pin| self.owns(pin));
            page.value.untraced = 0;
        }
        self.restore_cids(&mut page.value.pins).await?;
        Ok(page)
    }

    /// Removes from a page each pin that only duplicates another pin in the other CID version, even if that pin is on
    /// another page.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn merge_cid_versions(&self, pins: Vec<PinInfo>) -> Result<Vec<PinInfo>, ReadError> {
        let look = move |rows: &CatalogReader<_>| {
            let without_id: Vec<PinInfo> = pins.iter().filter(|pin| pin.id.is_none()).cloned().collect();
            let mut merged = Vec::new();
            for pin in pins {
                let alike =
                    rows.find_pins_of(pin.owner.as_ref(), &pin.root.dag_node(), mode_of(pin.extent), &pin.name)?.value;
                let mut others = alike.into_iter().filter_map(PinInfo::gradual).chain(without_id.iter().cloned());
                if !others.any(|other| repeats(&pin, &other)) {
                    merged.push(pin);
                }
            }
            Ok(merged)
        };
        // A local read is enough: this node has already applied all entries that the page reflects.
        self.node.shared.reader.read_aside(look).await
    }
}

impl PinSet {
    /// Lists the pins that match `root` and `names`, oldest first, with a linearizable read. A filter for one specific
    /// name matches only pins of this set's owner.
    pub(crate) async fn pins_named(
        &self,
        root: PinRoot,
        names: UnpinNameFilter,
    ) -> Result<ReadResponse<Vec<PinInfo>>, ReadError> {
        let owner = self.owner.clone();
        self.node
            .shared
            .reader
            .look_up(Consistency::Linearizable, move |rows| pins_of(rows, owner.as_ref(), root, &names))
            .await
    }
}

fn pins_of<T: Table>(
    rows: &CatalogReader<T>,
    owner: Option<&Owner>,
    root: PinRoot,
    names: &UnpinNameFilter,
) -> Result<ValueAtLogPosition<Vec<PinInfo>>, ReadRowError> {
    let multihash = root.dag_node().multihash;
    let ValueAtLogPosition { position, value: block_refs } = rows.block_refs(&multihash)?;
    let immediate = |(codec, mode)| PinInfo::immediate(DagNodeId { multihash, codec }, mode);
    let mut pins: Vec<PinInfo> =
        block_refs.filter(|_| owner.is_none()).unwrap_or_default().pins.into_iter().map(immediate).collect();
    let mut after = None::<GradualPin>;
    loop {
        let page = if let UnpinNameFilter::Only(name) = names {
            let [direct, recursive] = [PinMode::Direct, PinMode::Recursive]
                .map(|mode| rows.find_pins_of(owner, &root.dag_node(), mode, name));
            [direct?.value, recursive?.value].concat()
        } else if let Some(owner) = owner {
            rows.owned_pins(owner, &root.dag_node(), after.as_ref(), LIST_LIMIT_MAX)?.value
        } else {
            rows.pins_of_root(&multihash, after.as_ref(), LIST_LIMIT_MAX)?.value
        };
        after = page.last().filter(|_| page.len() == LIST_LIMIT_MAX).map(|(_, pin)| pin.clone());
        let info = if matches!(names, UnpinNameFilter::Only(_)) { PinInfo::by_name } else { PinInfo::gradual };
        pins.extend(page.into_iter().filter_map(info));
        if after.is_none() {
            pins.retain(|pin| pin.root.matches(&root) && names.contains(&pin.name));
            pins.sort_by_key(|pin| pin.id);
            return Ok(ValueAtLogPosition { position, value: pins });
        }
    }
}

/// Whether `pin` is a redundant duplicate of `other`: `other` has all of its information, and is preferred. A complete
/// pin is preferred, and then the older pin.
fn repeats(pin: &PinInfo, other: &PinInfo) -> bool {
    (pin.root.dag_node(), pin.extent, &pin.name) == (other.root.dag_node(), other.extent, &other.name)
        && pin.owner == other.owner
        && (pin.is_complete, Reverse(pin.id)) < (other.is_complete, Reverse(other.id))
        && pin.meta().all(|note| other.meta().any(|other| other == note))
}
