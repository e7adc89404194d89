//! The leader's chores with pins: measuring, converting the pins of earlier releases, and releasing leftovers.

use core::time::Duration;
use std::sync::Weak;
use std::time::Instant;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{AsOf, CatalogReader, GraphCommand, GraphOutcome, ListedPin, PinCursor, PinId, RequestCommand};
use blockraft_member::consistency::Consistency;
use blockraft_types::{Position, Role};
use tokio::time::{MissedTickBehavior, interval, timeout};
use tracing::{debug, info};

use crate::folders::leftovers::Leftovers;
use crate::node::{Node, Shared};
use crate::pins::graph::PinError;

impl Node {
    /// Corrects the counts of a pin that is complete as of `position`, unless that takes longer than `time_max`. Returns
    /// the position of the last change.
    pub(crate) async fn measure_pin(&self, pin: PinId, position: Position, time_max: Duration) -> Position {
        let (begun, closing) = (Instant::now(), self.shared.writer.closing.clone());
        let measure = move |rows: &CatalogReader<_>| {
            let value = rows.measure_pin(&pin, || begun.elapsed() < time_max && !closing.is_cancelled())?;
            Ok(AsOf { position, value })
        };
        let measured = async {
            let size = self.shared.reader.look_up(Consistency::Confirmed { at_least: position }, measure).await?.value;
            let Some(size) = size else { return Ok::<_, PinError>(position) };
            Ok(self.graph_command(GraphCommand::Request(RequestCommand::SetPinSize { pin, size })).await?.1)
        };
        // The pin holds its blocks in any case, and the leader measures what is left.
        measured.await.unwrap_or_else(|error| {
            debug!(%pin, error = &error as &dyn core::error::Error, "pin_not_measured");
            position
        })
    }

    /// After a failure or a change of leader, a later look finds the pin again.
    async fn convert_pin(&self, pin: PinId) {
        let mut goes_on = true;
        while goes_on && self.shared.driver.roles().borrow().role == Role::Leader {
            let begun = Instant::now();
            let step = self.graph_command(GraphCommand::Request(RequestCommand::ConvertPin(pin))).await;
            goes_on = matches!(step, Ok((GraphOutcome::PinGoesOn { .. }, _)));
            let _paused_or_closed = timeout(PAUSE_PER_STEP * begun.elapsed(), self.shared.writer.closed()).await;
        }
    }
}

/// Runs until the node has stopped or has no handle any more. Only the leader acts.
pub(crate) async fn do_chores(shared: Weak<Shared>) {
    // The conversions after an upgrade may take long, and must not delay the sizes of new pins.
    tokio::join!(repeat(Chore::Measure, &shared), repeat(Chore::Convert, &shared));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Chore {
    Measure,
    Convert,
}

async fn repeat(chore: Chore, shared: &Weak<Shared>) {
    let Some(writer) = shared.upgrade().map(|shared| shared.writer.clone()) else { return };
    let mut looks = interval(LOOK_PERIOD);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut after, mut leftovers) = (None, Leftovers::default());
    loop {
        tokio::select! {
            _ = looks.tick() => {}
            () = writer.closed() => return,
        }
        let Some(shared) = shared.upgrade() else { return };
        if shared.driver.roles().borrow().role == Role::Leader && shared.releases.knows_requests() {
            after = look(&Node { shared }, chore, after, &mut leftovers).await;
        }
    }
}

/// Does a chore for a page of pins, and returns the place of the next page.
async fn look(node: &Node, chore: Chore, after: Option<PinCursor>, leftovers: &mut Leftovers) -> Option<PinCursor> {
    let Ok(page) = node.all_pins(after, LIST_LIMIT_MAX, Consistency::Local).await else { return after };
    let mut private = Vec::new();
    for listed in page.value.items {
        match listed {
            ListedPin::Gradual { id, pin } if chore == Chore::Convert && pin.needs_converting() => private.push(id),
            ListedPin::Gradual { id, pin } if chore == Chore::Measure && pin.needs_measuring() => {
                node.measure_pin(id, page.position, Duration::MAX).await;
            }
            ListedPin::Gradual { id, pin } if chore == Chore::Measure && pin.is_of_folders() => {
                leftovers.look_at(node, id, &pin).await;
            }
            ListedPin::Gradual { .. } | ListedPin::Immediate { .. } => {}
        }
    }
    leftovers.tidy(node).await;
    if !private.is_empty() {
        info!(pins = private.len(), "converting_pins");
    }
    for pin in private {
        node.convert_pin(pin).await;
    }
    page.value.next.filter(|next| matches!(next, PinCursor::Gradual(_)))
}

/// How often the leader looks at a page of pins.
const LOOK_PERIOD: Duration = Duration::from_secs(1);

/// A conversion pauses so many times as long as its last step took. Meanwhile clients write, and slower members catch up.
const PAUSE_PER_STEP: u32 = 3;
