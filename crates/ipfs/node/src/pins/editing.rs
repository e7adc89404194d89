//! Changes a pin in place.

use blockraft_blocks::Cid;
use blockraft_catalog::notes::parse_id;
use blockraft_catalog::{GraphOutcome, NewPin, Owner, PinId, PinNames, PinRoot, PinUpdate, RequestCommand};
use blockraft_protocol::client::{PinEdit, PinOptions};
use blockraft_types::Turn;

use crate::answer::Answer;
use crate::node::Node;
use crate::pins::attempt::refusal;
use crate::pins::graph::PinError;
use crate::pins::options::{invalid, new_pin, notes_of};
use crate::pins::pin_set::PinSet;

impl Node {
    /// Changes the expiry, metadata or owner of a pin of `owner`, with an operator's rights. Extent, name and spelling of
    /// `options` select the pin. Tells whether there is such a pin.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn edit_pin_in(
        &self,
        turn: Option<Turn>,
        owner: Option<&Owner>,
        root: &Cid,
        options: &PinOptions,
        edit: &PinEdit,
    ) -> Result<Answer<bool>, PinError> {
        let id = edit
            .id
            .as_deref()
            .map(|id| parse_id(id).ok_or_else(|| invalid("a pin id has the form 123.0")))
            .transpose()?;
        let pins = PinSet { owner: owner.cloned(), ..self.pin_set() };
        let NewPin { root, mode, name, is_exact, .. } = pins.existing(root, options, id).await?;
        let root = if is_exact { root } else { PinRoot::any(root.vertex()) };
        let mut update = PinUpdate::new(pins.owner, root, mode, name);
        (update.id, update.expires) = (id, edit.expires);
        update.meta = edit.meta.as_deref().map(notes_of).transpose()?;
        if let Some(owner) = &edit.owner {
            update.new_owner = Some(owner.as_deref().map(Owner::new).transpose().map_err(invalid)?);
        }
        match self.pin_set().request(turn, RequestCommand::UpdatePin(Box::new(update))).await? {
            (GraphOutcome::Done, position) => Ok(Answer { value: true, position }),
            (GraphOutcome::PinAbsent, position) => Ok(Answer { value: false, position }),
            (GraphOutcome::OtherNotes, _) => {
                Err(invalid("the new owner already has a pin with this CID and name; remove one of the two"))
            }
            (GraphOutcome::PinIncomplete, _) => {
                Err(invalid("this pin of an early release can't be changed; add a new pin with these values"))
            }
            (outcome, _) => Err(refusal(outcome)),
        }
    }
}

impl PinSet {
    /// The request that selects an existing pin. Without another unnamed pin, the empty name selects an unnamed order.
    pub(crate) async fn existing(
        &self,
        root: &Cid,
        options: &PinOptions,
        id: Option<PinId>,
    ) -> Result<NewPin, PinError> {
        let mut request = new_pin(PinRoot::for_cid(root), options)?;
        if options.name.is_empty() {
            let scope = if options.is_exact { request.root } else { PinRoot::any(request.root.vertex()) };
            let mut pins = self.pins_named(scope, PinNames::All).await?.value;
            pins.retain(|pin| self.owns(pin) && pin.extent == options.extent && pin.ordered_name().is_empty());
            let names = pins.into_iter().filter(|pin| id.is_none() || id == pin.id).map(|pin| pin.name);
            request.name = names.min().unwrap_or_default();
        }
        Ok(request)
    }
}
