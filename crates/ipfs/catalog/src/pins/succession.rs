//! The rules for replacing pins. The old pin is released once the new pin is complete, unless a client has requested
//! the old pin again in the meantime.

use blockraft_table::table::Table;

use crate::dag::dag_run::DagRecordOverlay;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::pins::claims::PinReplacementClaims;
use crate::pins::gradual::GradualPinOverlay;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::pins::notes::Notes;
use crate::pins::pin_id::PinId;
use crate::reader::CatalogReader;
use crate::storage::consistent_view::ReadRowError;

impl<T: Table> CatalogReader<T> {
    /// The pins that are released when `new` replaces `old`: `old`, the pin that `old` was to replace, and so on.
    ///
    /// The list ends before `new`, before a pin that was requested again after its replacement, and where an owner's
    /// pin claims to replace a pin of another owner.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn replaced_pins(&self, old: PinId, new: PinId) -> Result<Vec<PinId>, ReadRowError> {
        chain(old, new, |id| Ok(self.gradual_pin(id)?.value))
    }
}

impl GradualPinOverlay {
    /// Records that the request at `command_id` reuses the existing pin `id`. This cancels pending replacements of the
    /// pin, and gives it the later of its own and the requested expiry.
    pub(crate) fn note_request(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        id: PinId,
        command_id: PinId,
        notes: &Notes,
    ) -> Result<(), ReadRowError> {
        if !self.knows_upkeep() {
            return Ok(());
        }
        if let Some(old) = notes.replaced_pin()
            && notes.first_claimant(old).is_none()
            && let Some(mut pin) = self.visible_pin(dag, &old)?
            && !has_claim(id, self.pin(dag, &id)?.as_ref(), old, pin.claims)
        {
            pin.claims.renewed = Some(id);
            self.set_pin(dag, &old, &pin)?;
            self.changed.push(id);
        }
        if let Some(mut pin) = self.pin(dag, &id)? {
            if is_replaceable(&pin) {
                pin.claims = PinReplacementClaims { cancelled: Some(command_id), renewed: None };
            }
            let requested = self.asked_expiry();
            pin.expires = pin.expires.zip(requested).map(|(own, requested)| own.max(requested));
            self.set_pin(dag, &id, &pin)?;
        }
        Ok(())
    }

    pub(crate) fn finish_replacement(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        old: PinId,
        new: PinId,
    ) -> Result<DagOutcome, ReadRowError> {
        if self.pin(dag, &new)?.is_none_or(|successor| successor.phase != PinPhase::Complete) {
            return Ok(DagOutcome::PinIncomplete);
        }
        let mut outcome = DagOutcome::PinAbsent;
        for id in chain(old, new, |id| self.pin(dag, id))? {
            outcome = self.release(dag, &id)?;
        }
        Ok(outcome)
    }
}

fn chain(
    old: PinId,
    new: PinId,
    read: impl Fn(&PinId) -> Result<Option<GradualPin>, ReadRowError>,
) -> Result<Vec<PinId>, ReadRowError> {
    let mut chain = Vec::new();
    let mut next = Some(old);
    let mut record = read(&new)?;
    while let Some(id) = next.filter(|id| *id != new && chain.len() < CHAIN_MAX) {
        let successor = chain.last().copied().unwrap_or(new);
        let goes = |pin: &GradualPin| is_replaceable(pin) && has_claim(successor, record.as_ref(), id, pin.claims);
        let owner = record.as_ref().and_then(|successor| successor.owner.as_ref());
        let Some(pin) = read(&id)?.filter(|pin| goes(pin) && (owner.is_none() || owner == pin.owner.as_ref())) else {
            break;
        };
        chain.push(id);
        next = pin.notes.replaced_pin().filter(|earlier| *earlier < id);
        record = Some(pin);
    }
    Ok(chain)
}

/// Whether the pin `successor`, whose record is `record`, may still release `old`, whose cancellation state is
/// `claims`. If `successor` continues a replacement that another pin began, a cancellation is checked against the id of
/// that earlier pin instead.
fn has_claim(successor: PinId, record: Option<&GradualPin>, old: PinId, claims: PinReplacementClaims) -> bool {
    let first = record.and_then(|pin| pin.notes.first_claimant(old));
    claims.renewed == Some(successor) || claims.allow(first.unwrap_or(successor))
}

/// Whether a replacement may release this pin. That excludes a pin without name and metadata, because all plain
/// requests for its root share it.
fn is_replaceable(pin: &GradualPin) -> bool {
    let is_plain = pin.name.as_str().is_empty() && pin.notes.as_map().is_empty();
    pin.phase != PinPhase::Releasing && !is_plain && !pin.is_internal()
}

/// The maximum number of pins in a chain of unfinished replacements that are released at once. The number is part of
/// the format.
const CHAIN_MAX: usize = 10_000;
