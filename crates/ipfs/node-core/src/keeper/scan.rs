//! A paginated scan of all gradual pins (the pins that are built step by step).

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{GradualPin, ListedPin, PinCursor, PinId, ReadRowError};

use crate::keeper::host::{KeeperCatalog, PinKeeperError, PinKeeperReplica, read};

#[derive(Debug, Default)]
pub(crate) struct PinScan {
    /// Whether another pass over all pins has been requested. The current pass finishes first, so that the pins at the
    /// end of the list are visited too.
    pub(crate) is_wanted: bool,
    after: Option<PinId>,
}

impl PinScan {
    pub(crate) const fn should_continue(&self) -> bool {
        self.is_wanted || self.after.is_some()
    }

    pub(crate) async fn next(
        &mut self,
        replica: &(impl PinKeeperReplica + ?Sized),
    ) -> Result<ScannedPins, PinKeeperError> {
        let after = self.after;
        let pins = read(replica, move |rows| page(rows, after)).await?;
        self.is_wanted &= after.is_some();
        self.after = pins.last().map(|(id, _)| *id).filter(|_| pins.len() == LIST_LIMIT_MAX);
        Ok(pins)
    }
}

pub(crate) type ScannedPins = Vec<(PinId, GradualPin)>;

/// The next [`LIST_LIMIT_MAX`] gradual pins.
pub(crate) fn page(rows: &KeeperCatalog, after: Option<PinId>) -> Result<ScannedPins, ReadRowError> {
    let gradual = |listed| match listed {
        ListedPin::Gradual { id, pin } => Some((id, *pin)),
        ListedPin::Immediate { .. } => None,
    };
    Ok(rows.pins(after.map(PinCursor::Gradual), LIST_LIMIT_MAX)?.value.items.into_iter().filter_map(gradual).collect())
}
