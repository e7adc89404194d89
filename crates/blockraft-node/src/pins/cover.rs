//! Which pins cover a block, and pins that can be traced from each of their blocks.

#![expect(deprecated, reason = "the earlier ways to pin build on each other")]

use core::time::Duration;

use blockraft_blocks::Multihash;
use blockraft_catalog::{Cover, Label, PinId, PinMode, Vertex};
use blockraft_member::consistency::Consistency;

use crate::answer::Answer;
use crate::node::Node;
use crate::pins::graph::PinError;
use crate::pins::linking::Pinning;
use crate::read::read_error::ReadError;

impl Node {
    /// Lists the pins that cover a block.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[deprecated(since = "0.2.0", note = "use `pin_set().covering`")]
    pub async fn cover(
        &self,
        multihash: Multihash,
        after: Option<PinId>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Answer<Cover>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.cover(&multihash, after, limit)).await
    }

    /// Whether `root` has a pin that a single command set.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[deprecated(since = "0.2.0", note = "use `pin_set().of`")]
    pub async fn has_immediate_pin(&self, root: Vertex, mode: PinMode) -> Result<bool, ReadError> {
        let bond =
            self.shared.reader.look_up(Consistency::Linearizable, move |rows| rows.bond(&root.multihash)).await?;
        Ok(bond.value.is_some_and(|bond| bond.pins.contains(&(root.codec, mode))))
    }

    /// Pins like [`pin_with_links`](Self::pin_with_links), and prefers a gradual pin, which [`cover`](Self::cover) names
    /// for each block of the graph. While an earlier release can follow the log, a small graph gets an immediate pin.
    ///
    /// # Errors
    /// See [`PinError`].
    #[deprecated(since = "0.2.0", note = "use `pin_set().add`")]
    pub async fn pin_traceably(&self, root: Vertex, mode: PinMode, time_max: Duration) -> Result<Pinning, PinError> {
        let is_graph = mode == PinMode::Recursive && !root.is_raw();
        let is_allowed = self.shared.rows.knows_gradual_pins().unwrap_or_default();
        if is_graph && is_allowed && !self.has_immediate_pin(root, mode).await? {
            return self.pin_named(root, mode, Label::default(), time_max).await;
        }
        self.pin_with_links(root, mode, time_max).await
    }
}
