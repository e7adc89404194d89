//! The pins that cover a block.

use std::collections::BTreeSet;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Codec, Multihash};
use blockraft_table::table::Table;

use crate::audit::underflows::UnderflowCount;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::pins::pin::PinMode;
use crate::pins::pin_id::PinId;
use crate::pins::pin_reader::holders_in;
use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::storage::consistent_view::{ReadRowError, block_refs_in, pin_in};

/// A page of the pins that cover a block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CoveringPinPage {
    /// The immediate pins whose root is the block. Set only on the first page.
    pub immediate: BTreeSet<(Codec, PinMode)>,
    /// The gradual pins that hold the block and aren't being released, the oldest first.
    pub gradual: Vec<GradualPin>,
    /// The number of immediate pins that cover the block but have another root. They can be identified only by walking
    /// their DAGs. 0 unless the entire listing fits on one page.
    pub untraced: u64,
    /// The cursor to pass as `after` to get the next page; `None` on the last page.
    pub next: Option<PinId>,
}

impl<T: Table> CatalogReader<T> {
    /// Lists the pins that cover a block. `limit` is the maximum number of gradual pins on the page, and is clamped to
    /// 1 to [`LIST_LIMIT_MAX`].
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn cover(
        &self,
        multihash: &Multihash,
        after: Option<PinId>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<CoveringPinPage>, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let last_hold = after.map(|id| (id, Codec(u64::MAX)));
        let (holds, counted) = holders_in(view.as_ref(), keys, multihash, last_hold, limit)?;
        // Deduplicate the ids: a pin is listed once for each codec under which it covers the block.
        let ids: BTreeSet<PinId> = holds.items.iter().map(|(id, _)| *id).collect();
        let mut cover = CoveringPinPage { next: holds.next.map(|(id, _)| id), ..CoveringPinPage::default() };
        for id in &ids {
            let pin = pin_in(view.as_ref(), keys, id)?;
            cover.gradual.extend(pin.filter(|pin| pin.phase != PinPhase::Releasing));
        }
        if after.is_none() {
            let block_refs = block_refs_in(view.as_ref(), keys, multihash)?.unwrap_or_default();
            if cover.next.is_none() {
                let mut underflows = UnderflowCount::default();
                cover.untraced = block_refs.holders;
                underflows.take(&mut cover.untraced, (counted + block_refs.pins.len()) as u64);
                self.note(underflows);
            }
            cover.immediate = block_refs.pins;
        }
        Ok(ValueAtLogPosition { position, value: cover })
    }
}
