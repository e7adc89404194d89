//! The only code that writes a pin's record, so that every change updates the owner's usage.

use blockraft_table::table::View;

use crate::dag::dag_run::DagRecordOverlay;
use crate::pins::gradual::GradualPinOverlay;
use crate::pins::gradual_pin::GradualPin;
use crate::pins::pin_id::PinId;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::RecordKind;

impl GradualPinOverlay {
    /// Replaces the record of an existing pin.
    pub(crate) fn set_pin(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        id: &PinId,
        pin: &GradualPin,
    ) -> Result<(), ReadRowError> {
        let before = self.pin(dag, id)?;
        self.write_pin(dag.view(), *id, before.as_ref(), Some(pin))
    }

    /// Adds, replaces or removes the record of a pin. `before` is the current record.
    pub(crate) fn write_pin(
        &mut self,
        view: &dyn View,
        id: PinId,
        before: Option<&GradualPin>,
        after: Option<&GradualPin>,
    ) -> Result<(), ReadRowError> {
        self.store.write(RecordKind::Pins, self.store.keys.pin(&id), before.is_some(), after.map(GradualPin::encode));
        if !self.knows_upkeep() {
            return Ok(());
        }
        self.store.index_expiry(id, before, after);
        self.count_usage(view, id, before, after)
    }
}
