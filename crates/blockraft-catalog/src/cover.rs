//! The pins that cover a block, read without a walk.

use std::collections::BTreeSet;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Codec, Multihash};
use blockraft_table::table::Table;

use crate::gradual_pin::{GradualPin, PinPhase};
use crate::moment::{RowError, bond_in};
use crate::overlay::after_prefix;
use crate::pin::PinMode;
use crate::pin_id::PinId;
use crate::pin_reader::{pin_in, scan};
use crate::reader::{AsOf, CatalogReader};

/// A page of the pins that cover a block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cover {
    /// The immediate pins whose root is the block, on the first page.
    pub immediate: BTreeSet<(Codec, PinMode)>,
    /// The gradual pins that hold the block and aren't being released, the oldest first.
    pub gradual: Vec<GradualPin>,
    /// The number of immediate pins of other roots, which only a walk can name. Counted only if one page has all pins.
    pub untraced: u64,
    /// The `after` for the next page; `None` at the end.
    pub next: Option<PinId>,
}

impl<T: Table> CatalogReader<T> {
    /// Lists the pins that cover a block. `limit` counts gradual pins, and is clamped to 1 to [`LIST_LIMIT_MAX`].
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn cover(&self, multihash: &Multihash, after: Option<PinId>, limit: usize) -> Result<AsOf<Cover>, RowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let all = keys.holds_of(multihash);
        let first = after.map_or_else(|| all.clone(), |after| after_prefix(keys.holds_by(multihash, &after)));
        let pairs = scan(view.as_ref(), &first, &after_prefix(all), limit)?;
        // A pin may hold a block under several codecs.
        let ids = pairs.iter().map(|(key, _)| keys.holder(multihash, key).map(|(id, _)| id));
        let ids = ids.collect::<Result<BTreeSet<PinId>, _>>().map_err(|source| RowError::Pin { source })?;
        let mut cover = Cover { next: ids.last().copied().filter(|_| pairs.len() == limit), ..Cover::default() };
        for id in &ids {
            let pin = pin_in(view.as_ref(), keys, id)?;
            cover.gradual.extend(pin.filter(|pin| pin.phase != PinPhase::Releasing));
        }
        if after.is_none() {
            let bond = bond_in(view.as_ref(), keys, multihash)?.unwrap_or_default();
            if cover.next.is_none() {
                cover.untraced = bond.holders.saturating_sub((ids.len() + bond.pins.len()) as u64);
            }
            cover.immediate = bond.pins;
        }
        Ok(AsOf { position, value: cover })
    }
}
