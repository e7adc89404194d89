//! Lists pins grouped by CID, since Kubo lists each CID once.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Cid, Multihash};
use blockraft_catalog::{DagNodeId, PinListPosition, PinQuery};
use blockraft_node::{Consistency, PinInfo, PinSet};

use crate::rpc::error::RpcError;

/// A paginated listing of pins, grouped by CID.
pub(crate) struct PinsByCid {
    pins: PinSet,
    after: Option<Multihash>,
    /// The position in the owner's pin index at which the next page starts.
    cursor: Option<PinListPosition>,
    /// The roots already listed that also have pins on other pages of the owner's pin index, so that they can be
    /// skipped there. Once [`ROOTS_MAX`] are remembered, further roots may be listed twice.
    listed: BTreeSet<DagNodeId>,
    is_over: bool,
}

/// The pins of each CID, the oldest first.
pub(crate) type PinsByCidPage = BTreeMap<Cid, Vec<PinInfo>>;

impl PinsByCid {
    pub(crate) fn new(pins: &PinSet) -> Self {
        Self { pins: pins.clone(), after: None, cursor: None, listed: BTreeSet::new(), is_over: false }
    }

    /// The next page, which may be empty; `None` after the last.
    pub(crate) async fn next_page(&mut self) -> Result<Option<PinsByCidPage>, RpcError> {
        if self.is_over {
            return Ok(None);
        }
        if self.pins.owner().is_some() {
            return Ok(Some(by_cid(self.next_of_owner(LIST_LIMIT_MAX).await?)));
        }
        let page = self.pins.list(self.after, Consistency::default()).await?.value;
        self.is_over = page.next.is_none();
        self.after = page.next;
        Ok(Some(by_cid(page.items)))
    }

    /// Reads the next page of the owner's pin index, and returns all pins of the roots on it. Listing by root instead
    /// would read the pins of all owners.
    async fn next_of_owner(&mut self, limit: usize) -> Result<Vec<PinInfo>, RpcError> {
        let page =
            self.pins.search(&PinQuery::default(), self.cursor.take(), limit, Consistency::default()).await?.value;
        self.is_over = page.next.is_none();
        self.cursor = page.next;
        let (ids, roots): (BTreeSet<_>, BTreeSet<_>) =
            page.items.iter().map(|pin| (pin.id, pin.root.dag_node())).unzip();
        let pins = self.pins.of_roots(&roots - &self.listed).await?;
        if self.listed.len() < ROOTS_MAX {
            self.listed.extend(pins.iter().filter(|pin| !ids.contains(&pin.id)).map(|pin| pin.root.dag_node()));
        }
        Ok(pins)
    }
}

fn by_cid(pins: Vec<PinInfo>) -> PinsByCidPage {
    let mut page = PinsByCidPage::new();
    for pin in pins {
        page.entry(pin.cid.clone()).or_default().push(pin);
    }
    page
}

/// The CIDs with a complete recursive pin.
pub(crate) fn whole_dags(page: PinsByCidPage) -> Vec<Cid> {
    page.into_iter().filter(|(_, pins)| pins.iter().any(PinInfo::keeps_dag)).map(|(cid, _)| cid).collect()
}

/// The maximum number of roots that a listing remembers to avoid listing them twice.
const ROOTS_MAX: usize = 1 << 18;

#[cfg(test)]
mod tests {
    use blockraft_blocks::Codec;
    use blockraft_node::{Owner, OwnerUpdate, PinOptions};

    use super::PinsByCid;
    use crate::tests::site::Site;

    #[tokio::test]
    async fn the_pins_of_a_root_come_together_and_once_from_the_pages_of_an_owner() {
        let site = Site::new().await;
        let alice = "alice".parse::<Owner>().unwrap();
        site.access.node.set_owner(None, alice.clone(), OwnerUpdate::default()).await.unwrap();
        let all = site.access.node.pin_set();
        let own = site.access.node.pin_set().of_owner(alice);
        for (set, bytes, name) in [(&own, "1", "a"), (&own, "2", "b"), (&own, "1", "c"), (&all, "1", "d")] {
            set.add(&site.add_block(Codec::RAW, bytes).await, &PinOptions::default().named(name)).await.unwrap();
        }
        let mut listing = PinsByCid::new(&own);
        let mut pages = Vec::<String>::new();
        while !listing.is_over {
            let page = listing.next_of_owner(1).await.unwrap();
            pages.push(page.iter().map(|pin| pin.name.as_str()).collect());
        }
        pages.retain(|names| !names.is_empty());
        assert_eq!(pages, ["ac", "b"]);
    }
}
