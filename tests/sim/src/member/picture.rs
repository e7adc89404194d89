//! The content of a node's catalog, for a comparison with the committed history.

use blockraft_blocks::Multihash;
use blockraft_catalog::{DagNodeId, SnapshotBlockRefs};
use blockraft_driver::status::DriverStatus;
use blockraft_node_core::keeper::KeeperCatalog;
use blockraft_node_core::payloads::ExchangeStatus;
use blockraft_types::LogIndex;

use crate::member::Member;
use crate::oracle::CatalogContents;
use crate::pin_audit::PinAudit;
use crate::references::References;

impl Member {
    /// The catalog of the running node.
    pub(crate) fn rows(&self) -> Option<KeeperCatalog> {
        Some(self.host()?.rows)
    }

    pub(crate) fn applied(&self) -> Option<LogIndex> {
        Some(self.rows()?.state().position.index)
    }

    pub(crate) fn status(&self) -> Option<(DriverStatus, ExchangeStatus)> {
        self.host().map(|host| host.node.status()).map(|status| (status.driver, status.exchange))
    }

    /// The content of the node's catalog.
    pub(crate) fn catalog(&self) -> CatalogContents {
        let Some((catalog, running)) = self.rows().zip(self.running.as_ref()) else {
            return CatalogContents::default();
        };
        let state = running.observer.state.lock();
        let mut rows = Vec::new();
        let mut after = None;
        while let Ok(page) = catalog.list(after, 1_000) {
            rows.extend(page.value.rows);
            after = page.value.next;
            if after.is_none() {
                break;
            }
        }
        let sessions = state.sessions.iter().map(|(id, session)| (*id, session.clone())).collect();
        let block_refs = rows.iter().filter_map(|(name, _)| Some((*name, block_refs_of(&catalog, name)?))).collect();
        let imports = state.imports.iter().collect();
        let references = References::of(&catalog);
        let pins = PinAudit::of(&catalog).unwrap_or_default().pictures();
        CatalogContents { state: Some(catalog.state()), rows, block_refs, sessions, imports, references, pins }
    }
}

fn block_refs_of(rows: &KeeperCatalog, name: &Multihash) -> Option<SnapshotBlockRefs> {
    let refs = rows.block_refs(name).ok()?.value?;
    let links = |&codec| rows.links(&DagNodeId { multihash: *name, codec }).ok()?.value;
    let links = refs.linked.iter().filter_map(links).collect();
    Some(SnapshotBlockRefs { block_refs: refs, links })
}
