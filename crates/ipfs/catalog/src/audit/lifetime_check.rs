//! Checks the pin expiry index against the pins, and checks that each retained version of a reference is still pinned.

use crate::audit::scan::{AuditError, AuditScan};
use crate::lifetimes::records::EXPIRIES;
use crate::lifetimes::retention::ReferenceRetention;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::storage::consistent_view::{ReadRowError, pin_in};
use crate::storage::keys::RecordKind;
use crate::storage::record::decode;

/// Checks the expiry index and the retained reference versions. For each count, calls `compare` with the stored value,
/// the recomputed value, and a description.
pub(super) fn check_lifetimes(scan: AuditScan<'_>, compare: &mut dyn FnMut(u64, u64, &str)) -> Result<(), AuditError> {
    let (AuditScan { view, keys, .. }, damaged) = (scan, |source| ReadRowError::Pin { source });
    let mut expiring = 0;
    let mut intact = 0;
    scan.all(RecordKind::Pins, &mut |_, record| {
        expiring += u64::from(GradualPin::decode(record).map_err(damaged)?.due().is_some());
        Ok(())
    })?;
    let indexed = scan.below(&keys.ledger(EXPIRIES), &mut |_, record| {
        let (time, id) = decode(record).map_err(damaged)?;
        intact += u64::from(pin_in(view, keys, &id)?.and_then(|pin| pin.due()) == Some(time));
        Ok(())
    })?;
    compare(intact, expiring, "the pins in the index by expiry");
    compare(indexed, intact, "all entries in the index by expiry");

    let mut versions = 0;
    let mut lasting = 0;
    scan.below(&keys.retention(""), &mut |_, record| {
        for id in decode::<ReferenceRetention>(record).map_err(damaged)?.pins {
            let pin = pin_in(view, keys, &id)?;
            versions += 1;
            lasting += u64::from(pin.is_some_and(|pin| pin.phase != PinPhase::Releasing && pin.expires.is_none()));
        }
        Ok(())
    })?;
    compare(versions, lasting, "the versions of references");
    Ok(())
}
