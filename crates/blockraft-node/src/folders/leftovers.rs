//! Releases pins of the mutable folders whose change broke off: the node died, or the client left.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_catalog::{GradualPin, Label, PinId, PinRoot};
use blockraft_member::consistency::Consistency;
use tokio::time::Instant;

use crate::node::Node;
use crate::pins::orders::PinState;

/// The pins that no reference names, each with its progress and the time when the leader first saw that progress.
#[derive(Debug, Default)]
pub(crate) struct Leftovers(BTreeMap<PinId, (Progress, Instant)>);

/// The numbers of held, unexamined and lacking vertices.
type Progress = [u64; 3];

impl Leftovers {
    /// Takes a pin of the mutable folders from a listing. A release that comes too early only costs a change an attempt.
    pub(crate) async fn look_at(&mut self, node: &Node, id: PinId, pin: &GradualPin) {
        let Ok(root) = node.reference(Label::folders_reference(), Consistency::Local).await else { return };
        let is_root = root.value.and_then(|root| PinRoot::of(&root.target.0)) == Some(pin.spelled_root());
        let Ok(state) = node.pin_set().state(id).await else { return };
        let progress = [pin.vertices, pin.frontier.ahead, pin.frontier.lacking];
        if !is_root && patience(&state).is_some_and(|patience| patience < self.standstill(id, progress, Instant::now()))
        {
            let _found_again_later = node.release_pin(id, Duration::ZERO).await;
        }
    }

    /// How long a pin has had this progress.
    fn standstill(&mut self, id: PinId, progress: Progress, now: Instant) -> Duration {
        let seen = self.0.entry(id).or_insert((progress, now));
        if seen.0 != progress {
            *seen = (progress, now);
        }
        let standstill = now - seen.1;
        // A later pass finds the newer pins again.
        if REMEMBERED_MAX < self.0.len() {
            self.0.pop_last();
        }
        standstill
    }

    /// Forgets the pins that are gone.
    pub(crate) async fn tidy(&mut self, node: &Node) {
        for id in Vec::from_iter(self.0.keys().copied()) {
            if node.pin_set().state(id).await == Ok(PinState::Gone) {
                self.0.remove(&id);
            }
        }
    }
}

/// The standstill after which a pin counts as left over; `None` if the pin's release has begun.
const fn patience(state: &PinState) -> Option<Duration> {
    match state {
        PinState::Gone => None,
        PinState::Complete | PinState::Lacks(_) => Some(Duration::from_secs(10)),
        // A pin stays in this state for ever if the links of one of its blocks can't be read.
        PinState::Queued | PinState::Pinning => Some(Duration::from_secs(120)),
    }
}

const REMEMBERED_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use blockraft_types::LogIndex;

    use super::{Duration, Instant, Leftovers, PinId, PinState, patience};

    #[test]
    fn a_filling_pin_is_left_over_only_after_a_long_standstill() {
        let (mut leftovers, id, start) =
            (Leftovers::default(), PinId { opened: LogIndex(1), number: 0 }, Instant::now());
        let mut is_left_over = |progress, seconds| {
            let standstill = leftovers.standstill(id, progress, start + Duration::from_secs(seconds));
            patience(&PinState::Pinning).unwrap() < standstill
        };
        assert!(!is_left_over([1, 0, 1], 0) && !is_left_over([1, 0, 1], 100));
        assert!(!is_left_over([2, 0, 1], 200) && !is_left_over([2, 0, 1], 300));
        assert!(is_left_over([2, 0, 1], 400));
    }
}
