//! Finishes gradual pins that nobody fills any more: the client, or the node that took the request, may be gone.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use blockraft_catalog::PinId;
use blockraft_types::Role;
use futures::StreamExt;
use futures::stream;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{debug, info};

use crate::node::{Node, Shared};
use crate::pins::gradual_pins::PinProgress;
use crate::pins::graph::PinError;
use crate::pins::orders::PinState;

/// Runs until the node has stopped or has no handle any more. Only the leader acts.
pub(crate) async fn finish_pins(shared: Weak<Shared>) {
    let Some(writer) = shared.upgrade().map(|shared| shared.writer.clone()) else { return };
    let mut looks = interval(LOOK_PERIOD);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut finisher = Finisher::default();
    loop {
        tokio::select! {
            _ = looks.tick() => {}
            () = writer.closed() => return,
        }
        let Some(shared) = shared.upgrade() else { return };
        if shared.driver.roles().borrow().role == Role::Leader {
            finisher.look(&Node { shared }).await;
        } else {
            finisher = Finisher::default();
        }
    }
}

#[derive(Debug, Default)]
struct Finisher {
    /// Pins that the last look brought further, and that aren't complete.
    under_way: BTreeSet<PinId>,
    /// The last idle pin of the last look. The next look goes on behind.
    after: Option<PinId>,
    /// Pins with a block whose links can't be read, each with the time of the next attempt.
    resting: BTreeMap<PinId, Instant>,
}

impl Finisher {
    async fn look(&mut self, node: &Node) {
        let (collection, after) = (Arc::clone(&node.shared.collection), self.after);
        // A collection may hold the lock while it reads pins.
        let idle = node.shared.reader.read_aside(move |_| Ok(collection.idle_pins(after, IDLE_PINS_MAX))).await;
        let idle = idle.unwrap_or_default();
        self.after = idle.last().copied().filter(|_| idle.len() == IDLE_PINS_MAX);
        let now = Instant::now();
        self.resting.retain(|_, until| now < *until);
        let mut pins = core::mem::take(&mut self.under_way);
        pins.extend(idle.into_iter().filter(|pin| !self.resting.contains_key(pin)));
        let go_on = |pin| async move { (pin, fill(node, pin).await) };
        let mut filling = stream::iter(pins).map(go_on).buffer_unordered(SIDE_BY_SIDE_MAX);
        while let Some((pin, filled)) = filling.next().await {
            match filled {
                Ok(Filled::InPart) if self.under_way.len() < UNDER_WAY_MAX => {
                    self.under_way.insert(pin);
                }
                // A later look finds the pin again.
                Ok(Filled::InPart | Filled::NotNow)
                | Err(PinError::Write(_) | PinError::Incomplete { .. } | PinError::Gone { .. }) => {}
                Ok(Filled::Complete) => info!(%pin, "finished_pin"),
                Err(error) => {
                    debug!(%pin, error = &error as &dyn core::error::Error, "pin_not_finished");
                    // Each attempt is an entry in the log.
                    self.resting.insert(pin, now + REST);
                }
            }
        }
    }
}

enum Filled {
    Complete,
    InPart,
    /// The pin waits for blocks, or was released.
    NotNow,
}

/// Lets a pin take hold of blocks for a moment, unless only absent blocks are left.
async fn fill(node: &Node, pin: PinId) -> Result<Filled, PinError> {
    if !matches!(node.pin_set().state(pin).await?, PinState::Queued | PinState::Pinning) {
        return Ok(Filled::NotNow);
    }
    match node.advance_pin(pin, STRETCH).await? {
        PinProgress::Complete { .. } => Ok(Filled::Complete),
        PinProgress::GoesOn { .. } => Ok(Filled::InPart),
    }
}

/// How often the leader looks for idle pins.
const LOOK_PERIOD: Duration = Duration::from_secs(1);

/// How long a look works on a pin, about.
const STRETCH: Duration = Duration::from_secs(1);

/// Idle pins per look, at most: each costs a read even if its blocks are absent.
const IDLE_PINS_MAX: usize = 64;

/// Pins that the next look goes on with, at most. Places are left for others.
const UNDER_WAY_MAX: usize = 32;

/// Pins that take steps at once.
const SIDE_BY_SIDE_MAX: usize = 32;

/// How long a pin rests after a block couldn't be read. A collection waits longer for the pin.
const REST: Duration = Duration::from_secs(60);
