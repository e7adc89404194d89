//! Pins with names.

use std::collections::{BTreeMap, VecDeque};

use blockraft_blocks::Cid;
use blockraft_wire::client::graph::{self, PinExtent, PinId};
use blockraft_wire::client::{GraphAnswer, GraphOperation, PinOptions, UnpinExtents, UnpinNames, UnpinOptions};

use crate::client::Client;
use crate::pins::{GraphError, PinOutcome};
use crate::pool::Answered;

/// A pin in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedPin {
    /// The root.
    pub root: Cid,
    /// How much the pin covers.
    pub extent: PinExtent,
    /// The name; empty for a pin without a name.
    pub name: String,
    /// Whether the pin covers all its blocks. Blocks that aren't covered yet may be absent or collected.
    pub is_complete: bool,
}

/// A listing of the pins that have a name or lack blocks.
#[derive(Debug)]
pub struct NamedPins {
    client: Client,
    found: VecDeque<graph::NamedPin>,
    next: Next,
}

#[derive(Clone, Copy, Debug)]
enum Next {
    Page { after: Option<PinId> },
    End,
}

impl Client {
    /// Pins `root`, or all blocks below it, under a name that isn't empty.
    ///
    /// Each name makes a pin of its own, and the blocks stay until the last pin is removed.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    #[deprecated(since = "0.2.0", note = "use `pin_set().add`")]
    pub async fn pin_named(&self, root: &Cid, extent: PinExtent, name: &str) -> Result<PinOutcome, GraphError> {
        self.pin_set().add(root, &PinOptions::new(extent).named(name)).await
    }

    /// Pins like [`pin_named`](Self::pin_named), with metadata, which [`pinned_via`](Self::pinned_via) tells.
    ///
    /// A pin has at most 8 keys. A key or a value has at most 255 bytes, and all together 1,024.
    ///
    /// # Errors
    ///
    /// [`GraphError`]; [`Impossible`](GraphError::Impossible) if the pin exists with other metadata.
    #[deprecated(since = "0.2.0", note = "use `pin_set().add`")]
    pub async fn pin_with_meta(
        &self,
        root: &Cid,
        extent: PinExtent,
        name: &str,
        meta: &BTreeMap<String, String>,
    ) -> Result<PinOutcome, GraphError> {
        let options = PinOptions::new(extent).named(name);
        self.pin_set()
            .add(root, &meta.iter().fold(options, |options, (key, value)| options.with_meta(key, value)))
            .await
    }

    /// Removes the pin of `root` with this name, or the pins with any name; the answer tells whether there was one.
    ///
    /// [`unpin`](Self::unpin) removes the pin without a name.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    #[deprecated(since = "0.2.0", note = "use `pin_set().remove`")]
    pub async fn unpin_named(&self, root: &Cid, extent: PinExtent, name: Option<&str>) -> Result<bool, GraphError> {
        let mut options = UnpinOptions::new(UnpinExtents::Only(extent));
        options.names = name.map_or(UnpinNames::Named, |name| UnpinNames::Only(name.to_owned()));
        Ok(name != Some("") && self.pin_set().remove(root, &options).await?.is_some())
    }

    /// All pins that have a name or lack blocks, the oldest first. [`pins`](Self::pins) lists the others.
    #[must_use]
    #[deprecated(since = "0.2.0", note = "use `pin_set().list`")]
    pub fn named_pins(&self) -> NamedPins {
        NamedPins { client: self.clone(), found: VecDeque::new(), next: Next::Page { after: None } }
    }
}

impl NamedPins {
    /// The next pin; `None` at the end.
    ///
    /// # Errors
    ///
    /// [`GraphError`]; a further call goes on where the error occurred.
    pub async fn next(&mut self) -> Result<Option<NamedPin>, GraphError> {
        loop {
            if let Some(pin) = self.found.front() {
                let root = self.client.pinned_cid(pin.root).await?;
                let named =
                    |graph::NamedPin { extent, name, is_complete, .. }| NamedPin { root, extent, name, is_complete };
                return Ok(self.found.pop_front().map(named));
            }
            let Next::Page { after } = self.next else { return Ok(None) };
            match self.client.ask_graph(GraphOperation::NamedPins { after }).await? {
                Answered { answer: GraphAnswer::NamedPins { pins, next }, node } => {
                    self.next = match next {
                        None => Next::End,
                        Some(next) if after.is_none_or(|after| after < next) => Next::Page { after: Some(next) },
                        Some(_) => return Err(GraphError::Unexpected { node }),
                    };
                    self.found.extend(pins);
                }
                Answered { node, .. } => return Err(GraphError::Unexpected { node }),
            }
        }
    }
}
