//! The keys of clock reports and retention records, and the index of pins by expiry.

use blockraft_table::table::View;

use crate::lifetimes::retention::ReferenceRetention;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::pins::pin_id::PinId;
use crate::pins::pin_store::PinStore;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::encode;

impl PinStore {
    /// Updates the expiry index after a pin's record has changed.
    pub(crate) fn index_expiry(&mut self, id: PinId, before: Option<&GradualPin>, after: Option<&GradualPin>) {
        let [before, after] = [before, after].map(|pin| pin.and_then(GradualPin::due));
        if before == after {
            return;
        }
        if let Some(time) = before {
            self.take(RecordKind::Ledger, self.keys.expiry(time, id));
        }
        if let Some(time) = after {
            self.add(RecordKind::Ledger, self.keys.expiry(time, id), encode(&(time, id)));
        }
    }

    pub(crate) fn retention(&self, view: &dyn View, name: &str) -> Result<Option<ReferenceRetention>, ReadRowError> {
        self.record(view, &self.keys.retention(name))
    }

    /// Whether a reference retains the pin as one of its versions.
    pub(crate) fn is_version(&self, view: &dyn View, id: &PinId, pin: &GradualPin) -> Result<bool, ReadRowError> {
        let Some(name) = pin.name.kept_reference() else { return Ok(false) };
        Ok(self.retention(view, name)?.is_some_and(|retention| retention.pins.contains(id)))
    }
}

impl GradualPin {
    /// The pin's expiry time; `None` if it has none, is already being released, or is an MFS pin.
    pub(crate) fn due(&self) -> Option<u64> {
        self.expires.filter(|_| self.phase != PinPhase::Releasing && !self.is_mfs_pin())
    }

    /// Whether the pin doesn't expire before `time`. If `time` is `None`, whether the pin never expires.
    pub(crate) fn lasts_until(&self, time: Option<u64>) -> bool {
        self.expires.is_none_or(|own| time.is_some_and(|time| time <= own))
    }
}

impl KeySpace {
    pub(crate) fn clocks(self) -> Vec<u8> {
        self.ledger(CLOCKS)
    }

    pub(crate) fn retention(self, name: &str) -> Vec<u8> {
        [&self.ledger(RETENTIONS)[..], name.as_bytes()].concat()
    }

    pub(crate) fn expiries_at(self, time: u64) -> Vec<u8> {
        [&self.ledger(EXPIRIES)[..], &time.to_be_bytes()].concat()
    }

    fn expiry(self, time: u64, id: PinId) -> Vec<u8> {
        [&self.expiries_at(time)[..], &id.opened.0.to_be_bytes(), &id.number.to_be_bytes()].concat()
    }
}

pub(crate) const CLOCKS: u8 = b'C';
pub(crate) const EXPIRIES: u8 = b'E';
const RETENTIONS: u8 = b'R';
