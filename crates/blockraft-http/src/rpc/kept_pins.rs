//! The complete pins as Kubo lists them: each CID once for each type, with the newest name.

use std::collections::BTreeMap;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Cid, Multihash};
use blockraft_catalog::PinQuery;
use blockraft_node::{Consistency, PinExtent, PinInfo, PinSet};

use crate::rpc::failure::Failure;

/// A listing, page by page.
pub(crate) struct KeptPins {
    pins: PinSet,
    after: Option<Multihash>,
    is_over: bool,
}

/// The name for each CID and extent; empty without a name.
pub(crate) type Names = BTreeMap<(Cid, PinExtent), String>;

impl KeptPins {
    pub(crate) fn new(pins: &PinSet) -> Self {
        Self { pins: pins.clone(), after: None, is_over: false }
    }

    /// The next page, which may be empty; `None` behind the last.
    pub(crate) async fn next_page(&mut self) -> Result<Option<Names>, Failure> {
        if self.is_over {
            return Ok(None);
        }
        let key = |pin: &PinInfo| (pin.cid.clone(), pin.extent);
        if self.after.is_none()
            && self.pins.owner().is_some()
            && let Some(all) = self.all_if_few().await?
        {
            self.is_over = true;
            return Ok(Some(newest_names(all, key)));
        }
        let page = self.pins.list(self.after, Consistency::default()).await?.value;
        (self.after, self.is_over) = (page.next, page.next.is_none());
        Ok(Some(newest_names(page.items, key)))
    }

    /// The pins of an owner, the oldest first, unless they are too many to remember. The listing by root reads the pins of
    /// all owners.
    async fn all_if_few(&self) -> Result<Option<Vec<PinInfo>>, Failure> {
        let (mut all, mut after) = (Vec::new(), None);
        while all.len() < FEW {
            let page =
                self.pins.search(&PinQuery::default(), after, LIST_LIMIT_MAX, Consistency::default()).await?.value;
            all.extend(page.items);
            after = page.next;
            if after.is_none() {
                all.sort_by_key(|pin| pin.id);
                return Ok(Some(all));
            }
        }
        Ok(None)
    }
}

/// The newest name of the complete pins with each key. `pins` has the oldest first.
pub(crate) fn newest_names<K: Ord>(pins: Vec<PinInfo>, key: impl Fn(&PinInfo) -> K) -> BTreeMap<K, String> {
    let mut names = BTreeMap::new();
    for pin in pins.into_iter().filter(|pin| pin.is_complete) {
        let name = names.entry(key(&pin)).or_default();
        if !pin.name.as_str().is_empty() {
            *name = pin.name.into();
        }
    }
    names
}

/// The roots of all recursive pins.
pub(crate) async fn recursive_roots(pins: &PinSet) -> Result<Vec<Cid>, Failure> {
    let (mut roots, mut pins) = (Vec::new(), KeptPins::new(pins));
    while let Some(page) = pins.next_page().await? {
        roots.extend(page.into_keys().filter(|(_, extent)| *extent == PinExtent::Recursive).map(|(cid, _)| cid));
        if ROOTS_MAX < roots.len() {
            return Err(Failure::new(format!("more than {ROOTS_MAX} recursive pins; ask for type=recursive")));
        }
    }
    Ok(roots)
}

/// The most pins of an owner that make one page.
const FEW: usize = 10_000;

/// The most roots that a listing remembers.
const ROOTS_MAX: usize = 1 << 18;
