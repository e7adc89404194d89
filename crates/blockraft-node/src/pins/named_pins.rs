//! Gradual pins with names: several users may pin the same graph, each under a name.

#![expect(deprecated, reason = "the earlier ways to pin build on each other")]

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::moment::RowError;
use blockraft_catalog::table::Table;
use blockraft_catalog::{AsOf, CatalogReader, GradualPin, Label, Notes, PinId, PinMode, PinPhase, Vertex};
use blockraft_member::consistency::Consistency;
use blockraft_member::write_error::WriteError;
use blockraft_types::Position;
use tokio::time::Instant;

use crate::node::Node;
use crate::pins::graph::{PinError, RELEASE_TIME_MAX};
use crate::pins::linking::Pinning;
use crate::read::read_error::ReadError;

/// The complete pins of a root in one mode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PinSummary {
    /// The oldest pin with a name.
    pub oldest: Option<PinId>,
    /// The newest pin with a name, and that name.
    pub newest: Option<(PinId, Label)>,
}

/// An entry for each root and mode with a complete pin, named or not.
pub type PinSummaries = BTreeMap<(Vertex, PinMode), PinSummary>;

impl Node {
    /// Pins `root` like [`pin_with_links`](Self::pin_with_links), under a name.
    ///
    /// # Errors
    /// See [`PinError`]. A pin that can't be completed is released, unless the pin has notes.
    #[deprecated(since = "0.2.0", note = "use `pin_set().add`")]
    pub async fn pin_named(
        &self,
        root: Vertex,
        mode: PinMode,
        name: Label,
        time_max: Duration,
    ) -> Result<Pinning, PinError> {
        self.pin_noted(root, mode, name, Notes::default(), time_max).await
    }

    /// Pins `root` like [`pin_named`](Self::pin_named), with metadata.
    ///
    /// # Errors
    /// See [`PinError`]. A pin that can't be completed is released, unless the pin has further notes.
    #[deprecated(since = "0.2.0", note = "use `pin_set().add`")]
    pub async fn pin_noted(
        &self,
        root: Vertex,
        mode: PinMode,
        name: Label,
        notes: Notes,
        time_max: Duration,
    ) -> Result<Pinning, PinError> {
        self.pin_in_steps(root, mode, name, notes, Instant::now() + time_max).await
    }

    /// Releases the pins of `root` that have this name, or any name; whether there was one, and the position.
    ///
    /// # Errors
    /// See [`WriteError`].
    #[deprecated(since = "0.2.0", note = "use `pin_set().remove`")]
    pub async fn unpin_named(
        &self,
        root: Vertex,
        mode: PinMode,
        name: Option<&Label>,
    ) -> Result<(bool, Position), WriteError> {
        let pins = self.named_pins_of(root).await;
        let pins = pins.map_err(|_| WriteError::Unknown { reason: "looking for pins with names failed" })?;
        let (mut existed, mut position) = (false, self.status().last_applied());
        for (id, pin) in pins {
            if pin.mode == mode && name.is_none_or(|name| *name == pin.name && pin.owner.is_none()) {
                position = self.release_pin(id, RELEASE_TIME_MAX).await?.position();
                existed = true;
            }
        }
        Ok((existed, position))
    }

    /// The pins of `root` that have a name, in the order of their names.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[deprecated(since = "0.2.0", note = "use `pin_set().of`")]
    pub async fn named_pins_of(&self, root: Vertex) -> Result<Vec<(PinId, GradualPin)>, ReadError> {
        let mut pins = self.gradual_pins_of(root).await?;
        pins.retain(|(_, pin)| !pin.name.as_str().is_empty());
        Ok(pins)
    }

    /// Sums up the pins of many roots, with at most one question to the leader.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[deprecated(since = "0.2.0", note = "use `pin_set().list`")]
    pub async fn pin_summaries(
        &self,
        roots: BTreeSet<Vertex>,
        consistency: Consistency,
    ) -> Result<PinSummaries, ReadError> {
        Ok(self.shared.reader.look_up(consistency, move |rows| summaries(rows, roots)).await?.value)
    }

    /// The gradual pins of `root`, with and without a name, in the order of their names.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[deprecated(since = "0.2.0", note = "use `pin_set().of`")]
    pub async fn gradual_pins_of(&self, root: Vertex) -> Result<Vec<(PinId, GradualPin)>, ReadError> {
        let (mut found, mut after) = (Vec::new(), None::<GradualPin>);
        loop {
            let look =
                move |rows: &CatalogReader<_>| rows.pins_of_root(&root.multihash, after.as_ref(), LIST_LIMIT_MAX);
            let page = self.shared.reader.look_up(Consistency::Linearizable, look).await?.value;
            after = page.last().map(|(_, pin)| pin.clone()).filter(|_| page.len() == LIST_LIMIT_MAX);
            found.extend(page.into_iter().filter(|(_, pin)| pin.root == root));
            if after.is_none() {
                return Ok(found);
            }
        }
    }
}

fn summaries<T: Table>(rows: &CatalogReader<T>, roots: BTreeSet<Vertex>) -> Result<AsOf<PinSummaries>, RowError> {
    let mut found = PinSummaries::new();
    for root in roots {
        let immediate = rows.bond(&root.multihash)?.value.unwrap_or_default().pins;
        for (_, mode) in immediate.into_iter().filter(|(codec, _)| *codec == root.codec) {
            found.insert((root, mode), PinSummary::default());
        }
        let mut after = None::<GradualPin>;
        loop {
            let page = rows.pins_of_root(&root.multihash, after.as_ref(), LIST_LIMIT_MAX)?.value;
            after = page.last().filter(|_| page.len() == LIST_LIMIT_MAX).map(|(_, pin)| pin.clone());
            for (id, pin) in page.into_iter().filter(|(_, pin)| pin.root == root && pin.phase == PinPhase::Complete) {
                let summary = found.entry((root, pin.mode)).or_default();
                if !pin.name.as_str().is_empty() {
                    summary.oldest = Some(summary.oldest.map_or(id, |oldest| oldest.min(id)));
                    summary.newest = summary.newest.take().max(Some((id, pin.name)));
                }
            }
            if after.is_none() {
                break;
            }
        }
    }
    Ok(AsOf { position: rows.state().position, value: found })
}
