//! The listing of all pins.

use std::collections::VecDeque;

use blockraft_blocks::{Cid, Multihash};
use blockraft_protocol::client::dag::{self, Pin, PinExtent, PinId};
use blockraft_protocol::client::{DagOperation, DagResult};

use crate::client::Client;
use crate::pin_set::PinSet;
use crate::pins::DagError;
use crate::pool::MemberResponse;

/// A listing of all pins: first the complete pins without a name, then the others by age.
#[derive(Debug)]
pub struct PinList {
    client: Client,
    found: VecDeque<dag::NamedPin>,
    next: PinListCursor,
}

/// A pin in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedPin {
    /// The root CID of the pinned DAG.
    pub root: Cid,
    /// Which blocks the pin covers, such as the root block alone or the whole DAG.
    pub extent: PinExtent,
    /// The name; empty for a pin without a name.
    pub name: String,
    /// Whether the pin already protects all of its blocks. Until it does, some may be absent or garbage-collected.
    pub is_complete: bool,
}

#[derive(Clone, Copy, Debug)]
enum PinListCursor {
    Nameless { after: Option<Multihash> },
    Named { after: Option<PinId> },
    End,
}

impl PinSet {
    /// Lists all pins. Roots are returned as CIDv1, and pins that differ only in the CID version of their root appear
    /// once.
    #[must_use]
    pub fn list(&self) -> PinList {
        PinList { client: self.client.clone(), found: VecDeque::new(), next: PinListCursor::Nameless { after: None } }
    }
}

impl PinList {
    /// Skips the complete unnamed pins. Listing those is expensive, because it reads all blocks that have links.
    #[must_use]
    pub fn without_nameless(mut self) -> Self {
        self.found.retain(|pin| !(pin.name.is_empty() && pin.is_complete));
        if let PinListCursor::Nameless { .. } = self.next {
            self.next = PinListCursor::Named { after: None };
        }
        self
    }

    /// The next pin; `None` at the end.
    ///
    /// # Errors
    ///
    /// [`DagError`]; a further call continues where the error occurred.
    pub async fn next(&mut self) -> Result<Option<NamedPin>, DagError> {
        loop {
            if let Some(pin) = self.found.front() {
                let root = self.client.pinned_cid(pin.root).await?;
                let named =
                    |dag::NamedPin { extent, name, is_complete, .. }| NamedPin { root, extent, name, is_complete };
                return Ok(self.found.pop_front().map(named));
            }
            self.next = match self.next {
                PinListCursor::Nameless { after } => self.read_nameless(after).await?,
                PinListCursor::Named { after } => self.read_named(after).await?,
                PinListCursor::End => return Ok(None),
            };
        }
    }

    async fn read_nameless(&mut self, after: Option<Multihash>) -> Result<PinListCursor, DagError> {
        match self.client.ask_dag(DagOperation::Pins { after }).await? {
            // Reject a cursor that doesn't advance, or the listing would never end.
            MemberResponse { result: DagResult::Pins { pins, next }, .. } if next.is_none() || after < next => {
                let nameless =
                    |Pin { root, extent }| dag::NamedPin { root, extent, name: String::new(), is_complete: true };
                self.found.extend(pins.into_iter().map(nameless));
                Ok(if next.is_some() {
                    PinListCursor::Nameless { after: next }
                } else {
                    PinListCursor::Named { after: None }
                })
            }
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    async fn read_named(&mut self, after: Option<PinId>) -> Result<PinListCursor, DagError> {
        match self.client.ask_dag(DagOperation::NamedPins { after }).await? {
            MemberResponse { result: DagResult::NamedPins { pins, next }, .. } if next.is_none() || after < next => {
                self.found.extend(pins);
                Ok(if next.is_some() { PinListCursor::Named { after: next } } else { PinListCursor::End })
            }
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }
}
