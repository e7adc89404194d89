//! The gradual pins of a replica, and the invariants that they obey whatever the order of their steps.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{
    CatalogReader, DagNodeId, GradualPin, Label, ListedPin, PinId, PinMode, PinPhase, ReadRowError, Table,
};

use crate::invariant::{Invariant, Verdict, demand};
use crate::pins::{PinPicture, PinRequest};

/// The records of gradual pins in a catalog. The few pins of a run fit into one page.
#[derive(Debug, Default)]
pub(crate) struct PinAudit {
    pins: BTreeMap<PinId, GradualPin>,
    /// The holds on present blocks.
    holds: BTreeMap<PinId, BTreeSet<DagNodeId>>,
}

impl PinAudit {
    pub(crate) fn of<T: Table>(rows: &CatalogReader<T>) -> Result<Self, ReadRowError> {
        let mut audit = Self::default();
        for listed in rows.pins(None, LIST_LIMIT_MAX)?.value.items {
            if let ListedPin::Gradual { id, mut pin } = listed {
                if let Some(size) = rows.measure_pin(&id, || true)? {
                    pin.vertices = size.vertices;
                    pin.blocks = size.blocks;
                    pin.bytes = size.bytes;
                }
                audit.pins.insert(id, *pin);
            }
        }
        let mut after = None;
        loop {
            let page = rows.list(after, LIST_LIMIT_MAX)?.value;
            for (multihash, _) in page.rows {
                for (id, codec) in rows.holders(&multihash, None, LIST_LIMIT_MAX)?.value.items {
                    audit.holds.entry(id).or_default().insert(DagNodeId { multihash, codec });
                }
            }
            after = page.next;
            if after.is_none() {
                return Ok(audit);
            }
        }
    }

    /// Reads the pins of a catalog, and checks them.
    pub(crate) fn checked<T: Table>(rows: &CatalogReader<T>) -> Result<Self, (Invariant, String)> {
        let audit = Self::of(rows).map_err(unreadable)?;
        for (id, held) in &audit.holds {
            demand(audit.pins.contains_key(id), Invariant::ReleasedPinHoldsNothing, || {
                format!("{id:?} is gone, and holds {held:?}")
            })?;
        }
        for (id, pin) in audit.pins.iter().filter(|(_, pin)| pin.phase == PinPhase::Complete) {
            audit.check_complete(rows, *id, pin)?;
        }
        Ok(audit)
    }

    /// Demands that the MFS root has its complete pin.
    pub(crate) fn check_mfs<T: Table>(rows: &CatalogReader<T>) -> Verdict {
        let reference = rows.reference(&Label::mfs_reference()).map_err(unreadable)?.value;
        let Some(root) = reference.and_then(|reference| DagNodeId::of(&reference.target.0)) else { return Ok(()) };
        let pins = rows.find_pins(&root, PinMode::Recursive, &Label::mfs_pin()).map_err(unreadable)?.value;
        demand(pins.iter().any(|(_, pin)| pin.phase == PinPhase::Complete), Invariant::MfsIsPinned, || {
            format!("the root of the folders is {root:?}, and has the pins {pins:?}")
        })
    }

    /// Whether a pin holds blocks, and has steps left.
    pub(crate) fn is_half_done(&self) -> bool {
        self.pins.values().any(|pin| pin.phase != PinPhase::Complete && pin.vertices > 0)
    }

    pub(crate) fn pictures(&self) -> BTreeMap<PinId, PinPicture> {
        let picture = |id: &PinId, pin: &GradualPin| PinPicture {
            request: PinRequest {
                root: pin.root_with_cid_version(),
                mode: pin.mode,
                name: pin.name.clone(),
                notes: pin.notes.clone(),
                owner: pin.owner.clone(),
            },
            phase: pin.phase,
            held: self.holds.get(id).cloned().unwrap_or_default(),
            counts: (pin.phase == PinPhase::Complete && !pin.is_mfs_pin()).then_some((
                pin.vertices,
                pin.blocks,
                pin.bytes,
            )),
            frontier: (pin.frontier.ahead, pin.frontier.lacking),
        };
        self.pins.iter().map(|(id, pin)| (*id, picture(id, pin))).collect()
    }

    /// Walks the DAG below a complete pin.
    fn check_complete<T: Table>(&self, rows: &CatalogReader<T>, id: PinId, pin: &GradualPin) -> Verdict {
        let mut met = BTreeSet::from([pin.root]);
        let mut ahead = vec![pin.root];
        while let Some(dag_node) = ahead.pop() {
            let is_held = self.holds.get(&id).is_some_and(|held| held.contains(&dag_node));
            let is_counted = rows
                .block_refs(&dag_node.multihash)
                .map_err(unreadable)?
                .value
                .is_some_and(|block_refs| block_refs.is_held());
            demand(is_held && is_counted, Invariant::CompletePinHoldsAll, || {
                format!("{id:?} is complete, and {dag_node:?} is absent or not held")
            })?;
            if pin.mode == PinMode::Recursive && !dag_node.is_raw() {
                let Some(links) = rows.links(&dag_node).map_err(unreadable)?.value else {
                    return Err((
                        Invariant::CompletePinHoldsAll,
                        format!("{id:?} is complete without links of {dag_node:?}"),
                    ));
                };
                ahead.extend(links.as_slice().iter().copied().filter(|link| met.insert(*link)));
            }
        }
        Ok(())
    }
}

pub(crate) fn unreadable(error: ReadRowError) -> (Invariant, String) {
    (Invariant::NoAlarm, format!("the pins can't be read: {error}"))
}
