//! Edits an existing pin.

use blockraft_blocks::Cid;
use blockraft_catalog::{NewPin, PinId, PinRoot, UnpinNameFilter};
use blockraft_protocol::client::PinOptions;

use crate::pins::dag::PinError;
use crate::pins::options::new_pin;
use crate::pins::pin_set::PinSet;

impl PinSet {
    /// Builds the catalog request that identifies an existing pin. An empty name selects the ordinary unnamed pin or,
    /// if there is none, the pin of an unnamed pin request.
    pub(crate) async fn existing(
        &self,
        root: &Cid,
        options: &PinOptions,
        id: Option<PinId>,
    ) -> Result<NewPin, PinError> {
        let mut request = new_pin(PinRoot::for_cid(root), options)?;
        if options.name.is_empty() {
            let scope = if options.is_exact { request.root } else { PinRoot::any(request.root.dag_node()) };
            let mut pins = self.pins_named(scope, UnpinNameFilter::All).await?.value;
            pins.retain(|pin| self.owns(pin) && pin.extent == options.extent && pin.ordered_name().is_empty());
            let names = pins.into_iter().filter(|pin| id.is_none() || id == pin.id).map(|pin| pin.name);
            request.name = names.min().unwrap_or_default();
        }
        Ok(request)
    }
}
