//! Releases pins of the mutable folders whose change broke off: the node died, or the client left.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_catalog::{GradualPin, Label, PinId, PinRoot};
use blockraft_member::consistency::Consistency;
use tokio::time::Instant;

use crate::node::Node;
use crate::pins::orders::PinState;

/// The finished or stuck pins that no reference names, each with the time when the leader first saw the pin so.
#[derive(Debug, Default)]
pub(crate) struct Leftovers(BTreeMap<PinId, Instant>);

impl Leftovers {
    /// Takes a pin of the mutable folders from a listing. A release that comes too early only costs a change an attempt.
    pub(crate) async fn look_at(&mut self, node: &Node, id: PinId, pin: &GradualPin) {
        let Ok(root) = node.reference(Label::folders_reference(), Consistency::Local).await else { return };
        let is_root = root.value.and_then(|root| PinRoot::of(&root.target.0)) == Some(pin.spelled_root());
        if is_root || !matches!(node.pin_set().state(id).await, Ok(PinState::Complete | PinState::Lacks(_))) {
            return;
        }
        if PATIENCE < self.0.entry(id).or_insert_with(Instant::now).elapsed() {
            let _found_again_later = node.release_pin(id, Duration::ZERO).await;
        }
        // A later pass finds the newer pins again.
        while REMEMBERED_MAX < self.0.len() {
            self.0.pop_last();
        }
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

/// How long a change may take from its pin to its publication.
const PATIENCE: Duration = Duration::from_secs(10);

const REMEMBERED_MAX: usize = 1024;
