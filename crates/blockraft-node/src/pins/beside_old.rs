//! Pins by the commands of earlier releases, until all members are known to run release 0.2.0.
//!
//! These commands record no spelling, and the node decides the rules after a read.

#![expect(deprecated, reason = "the earlier ways to pin use the commands that earlier releases know")]

use core::time::Duration;

use blockraft_catalog::{
    Command, Label, NewPin, Notes, Outcome, PinMode, PinPhase, PinRoot, PinSelection, ReferenceChange, Vertex,
};
use blockraft_member::consistency::Consistency;
use blockraft_types::{ImportId, Position};
use tokio::time::Instant;

use crate::answer::{Answer, Written};
use crate::node::Node;
use crate::pins::gradual_pins::{OpenedPin, PinProgress};
use crate::pins::graph::{PinError, RELEASE_TIME_MAX};
use crate::pins::linking::Pinning;
use crate::pins::options::mode_of;
use crate::pins::pin_info::PinInfo;
use crate::pins::references::{Publication, PublishError};

impl Node {
    pub(crate) async fn pin_beside_old(&self, request: NewPin, time_max: Duration) -> Result<Pinning, PinError> {
        let (root, mode) = (request.root.vertex(), request.mode);
        let rivals = if request.is_exclusive { self.pins_of(request.root).await?.value } else { Vec::new() };
        if mode == PinMode::Direct && rivals.iter().any(PinInfo::keeps_graph) {
            return Err(PinError::PinnedRecursively);
        }
        let pinning = if request.name == Label::default() && request.notes == Notes::default() {
            self.pin_traceably(root, mode, time_max).await?
        } else {
            self.pin_in_steps_beside_old(request, Instant::now() + time_max).await?
        };
        if matches!(pinning, Pinning::Done(_)) && rivals.iter().any(|rival| mode_of(rival.extent) < mode) {
            self.unpin(root, PinMode::Direct).await?;
        }
        Ok(pinning)
    }

    /// After a failure the pin stays incomplete: a release could hit the pin after another request has completed it.
    pub(crate) async fn pin_in_steps_beside_old(
        &self,
        request: NewPin,
        deadline: Instant,
    ) -> Result<Pinning, PinError> {
        let NewPin { root, mode, name, notes, .. } = request;
        let OpenedPin { pin, existed, position } = self.open_pin(root.vertex(), mode, name, notes.clone()).await?;
        if existed
            && let Answer { value: Some(found), position } =
                self.gradual_pin(pin, Consistency::Confirmed { at_least: position }).await?
        {
            if !found.notes.includes(&notes) {
                return Err(PinError::OtherNotes);
            }
            if found.phase == PinPhase::Complete {
                return Ok(Pinning::Done(Written { outcome: Outcome::AlreadyPinned, position }));
            }
        }
        match self.advance_pin(pin, deadline.saturating_duration_since(Instant::now())).await {
            Ok(PinProgress::Complete { position }) => Ok(Pinning::Done(Written { outcome: Outcome::Pinned, position })),
            Ok(PinProgress::GoesOn { position, .. }) => Ok(Pinning::GoesOn { position }),
            Err(PinError::Gone { .. }) => Ok(Pinning::GoesOn { position }),
            Err(error) => Err(error.after_first_step()),
        }
    }

    /// `pins` are the root's pins with the selected names.
    pub(crate) async fn unpin_beside_old(
        &self,
        selection: PinSelection,
        pins: Answer<Vec<PinInfo>>,
    ) -> Result<Answer<Option<PinMode>>, PinError> {
        let stays = |pin: &PinInfo| pin.keeps_graph() && !selection.may_take_recursive(pin.root, &pin.name);
        // An identity CID has no pin yet.
        if let Some(successor) = selection.successor.filter(|successor| !successor.is_stand_in())
            && !self.pins_of(successor).await?.value.iter().any(stays)
        {
            return Err(PinError::NoSuccessor);
        }
        let widest = pins.value.iter().map(|pin| mode_of(pin.extent)).max();
        let modes = selection.modes.resolve(widest).ok_or(PinError::PinnedRecursively)?;
        let mut removed = Answer { value: None, position: pins.position };
        for pin in pins.value.iter().filter(|pin| modes.contains(&mode_of(pin.extent))) {
            let (root, mode) = (pin.root.vertex(), mode_of(pin.extent));
            let position = match pin.id {
                Some(id) => self.release_pin(id, RELEASE_TIME_MAX).await.map(|released| released.position()),
                None => self.command_once(None, Command::Unpin { root, mode }).await.map(|written| written.position),
            };
            let position = position
                .map_err(PinError::from)
                .map_err(|error| if removed.value.is_some() { error.after_first_step() } else { error })?;
            removed = Answer { value: removed.value.max(Some(mode)), position };
        }
        Ok(removed)
    }

    pub(crate) async fn publish_beside_old(
        &self,
        import: ImportId,
        change: ReferenceChange,
    ) -> Result<Position, PublishError> {
        let mut pin = None;
        if let Some(root) = change.target.as_ref().and_then(|target| Vertex::of(&target.0)) {
            let pins = self.pins_of(PinRoot::any(root)).await.map_err(|error| self.unread(&error))?.value;
            pin = pins.iter().rfind(|pin| pin.keeps_graph()).ok_or(PublishError::PinAbsent)?.id;
            if pin.is_none() {
                // The command can depend on a gradual pin alone. Both pins have no name, and are listed and removed as one.
                let id = self.open_pin(root, PinMode::Recursive, Label::default(), Notes::default()).await?.pin;
                // The command reports an incomplete pin. The graph of an immediate pin takes few steps.
                while let Ok(PinProgress::GoesOn { .. }) = self.advance_pin(id, Duration::ZERO).await {}
                pin = Some(id);
            }
        }
        self.publish(Publication { import: Some(import), pin, reference: Some(change) }).await
    }
}
