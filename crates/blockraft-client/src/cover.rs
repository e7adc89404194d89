//! The pins that cover a block.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_blocks::identity_placeholder::IdentityCidPlaceholder;
use blockraft_protocol::client::dag::{self, PinId, PinProgress};
use blockraft_protocol::client::{DagOperation, DagResult};

use crate::pin_list::NamedPin;
use crate::pin_set::PinSet;
use crate::pins::DagError;
use crate::pool::MemberResponse;

/// A page of the pins that cover a block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CoveringPinPage {
    /// The pins whose root is the block itself or one of its ancestors.
    pub pins: Vec<CoveringPin>,
    /// The number of additional covering pins that aren't listed. These pins were added in a single step, without
    /// progress tracking, so their roots can only be found by walking the DAG. Counted only if all pins fit on one
    /// page.
    pub untraced: u64,
    /// The cursor to pass as `after` to get the next page; `None` on the last page.
    pub next: Option<PinId>,
}

/// A pin that covers a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoveringPin {
    /// The pin.
    pub pin: NamedPin,
    /// The pin's metadata.
    pub meta: BTreeMap<String, String>,
    /// How far pinning has progressed; `None` for a pin that was added in a single step, without progress tracking.
    pub progress: Option<PinProgress>,
}

impl PinSet {
    /// Returns a page of the pins that protect a block, without walking any DAG. For an identity CID, only pins with
    /// that CID as their root are returned.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn covering(&self, block: &Cid, after: Option<PinId>) -> Result<CoveringPinPage, DagError> {
        let stand_in = IdentityCidPlaceholder::of(block);
        let stored = stand_in.as_ref().map(|stand_in| stand_in.block.multihash());
        let Some(&multihash) = stored.or_else(|| block.multihash()) else { return Ok(CoveringPinPage::default()) };
        let own = stand_in.map(|stand_in| dag::DagNodeId { multihash, codec: stand_in.codec });
        match self.client.ask_dag(DagOperation::Cover { multihash, after }).await? {
            // Reject a cursor that doesn't advance, or the listing would never end.
            MemberResponse { result: DagResult::Cover { pins, untraced, next }, .. }
                if next.is_none() || after < next =>
            {
                let mut page =
                    CoveringPinPage { pins: Vec::new(), untraced: if own.is_some() { 0 } else { untraced }, next };
                for told in pins.into_iter().filter(|told| own.is_none_or(|own| own == told.pin.root)) {
                    let root = self.client.pinned_cid(told.pin.root).await?;
                    page.pins.push(covering(root, told));
                }
                Ok(page)
            }
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }
}

fn covering(root: Cid, told: dag::CoveringPin) -> CoveringPin {
    let dag::NamedPin { extent, name, is_complete, .. } = told.pin;
    CoveringPin {
        pin: NamedPin { root, extent, name, is_complete },
        meta: told.notes.into_iter().map(|note| (note.key, note.value)).collect(),
        progress: told.progress,
    }
}
