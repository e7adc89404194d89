//! Pins with names.

use std::collections::VecDeque;

use blockraft_blocks::Cid;
use blockraft_wire::client::graph::{self, PinExtent, PinId};
use blockraft_wire::client::{GraphAnswer, GraphOperation};

use crate::client::Client;
use crate::pins::{GraphError, PinOutcome, cid, vertex};
use crate::pool::Answered;
use crate::references::check;

/// A pin with a name, or a pin that lacks blocks.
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
    pub async fn pin_named(&self, root: &Cid, extent: PinExtent, name: &str) -> Result<PinOutcome, GraphError> {
        check(name)?;
        self.pin_by(root, extent, |root| GraphOperation::PinNamed { root, extent, name: name.to_owned() }).await
    }

    /// Removes the pin of `root` with this name, or the pins with any name; the answer tells whether there was one.
    ///
    /// [`unpin`](Self::unpin) removes the pin without a name.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn unpin_named(&self, root: &Cid, extent: PinExtent, name: Option<&str>) -> Result<bool, GraphError> {
        check(name.unwrap_or_default())?;
        let Some(root) = vertex(root) else { return Ok(false) };
        match self.ask_graph(GraphOperation::UnpinNamed { root, extent, name: name.map(str::to_owned) }).await? {
            Answered { answer: GraphAnswer::Unpinned { existed }, .. } => Ok(existed),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    /// All pins that have a name or lack blocks, the oldest first. [`pins`](Self::pins) lists the others.
    #[must_use]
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
            if let Some(graph::NamedPin { root, extent, name, is_complete }) = self.found.pop_front() {
                return Ok(Some(NamedPin { root: cid(&root), extent, name, is_complete }));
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
