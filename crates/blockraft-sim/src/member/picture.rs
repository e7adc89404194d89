//! The content of a node's catalog, for a comparison with the committed history.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::{CarriedBond, CatalogReader, Table, Vertex};

use crate::member::{Awake, Member};
use crate::oracle::Picture;
use crate::pin_audit::PinAudit;
use crate::references::References;

impl Member {
    /// The content of the node's catalog.
    pub(crate) fn catalog(&self) -> Picture {
        let Some(Awake { life, .. }) = &self.awake else { return Picture::default() };
        let (mut rows, mut after) = (Vec::new(), None);
        while let Ok(page) = life.rows.list(after, 1_000) {
            rows.extend(page.value.rows);
            after = page.value.next;
            if after.is_none() {
                break;
            }
        }
        let sessions = life.machine.sessions().iter().map(|(id, session)| (*id, session.clone())).collect();
        let bonds = rows.iter().filter_map(|(name, _)| Some((*name, bond_of(&life.rows, name)?))).collect();
        let imports = life.machine.imports().iter().collect();
        let references = References::of(&life.rows);
        let pins = PinAudit::of(&life.rows).unwrap_or_default().pictures();
        Picture { state: Some(life.rows.state()), rows, bonds, sessions, imports, references, pins }
    }
}

fn bond_of(rows: &CatalogReader<Arc<dyn Table>>, name: &Multihash) -> Option<CarriedBond> {
    let bond = rows.bond(name).ok()?.value?;
    let links = |&codec| rows.links(&Vertex { multihash: *name, codec }).ok()?.value;
    let links = bond.linked.iter().filter_map(links).collect();
    Some(CarriedBond { bond, links })
}
