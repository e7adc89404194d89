//! Fails the fetches that no member is running, and removes obsolete fetch notes. Every leader does this, even one
//! without a swarm: fetching may have been turned off, or a backup restored.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_catalog::Label;
use blockraft_node_core::member::consistency::Consistency;

use crate::node::Node;
use crate::swarm::fetch_records::{FetchNotes, JOBS, NOTES, PAGE, pin_of};
use crate::swarm::stalled_fetches::StalledFetchDetector;

/// The leader's progress in scanning the fetch records for abandoned jobs and obsolete notes.
pub(crate) struct FetchCleaner {
    stall_detector: StalledFetchDetector,
    after: Option<Label>,
}

impl FetchCleaner {
    pub(crate) const fn new() -> Self {
        Self { stall_detector: StalledFetchDetector::of(SILENCE), after: None }
    }

    /// Cleans up one page of fetch jobs and one page of fetch notes. Returns whether any such records may be left.
    pub(crate) async fn clean_up(&mut self, node: &Node) -> bool {
        for (pin, job) in self.stall_detector.look(node).await {
            job.fail(
                node,
                pin,
                "no member fetches from the IPFS network: set swarm_fetch = true in blockraft.toml",
                &[],
            )
            .await;
        }
        sweep_notes(node, &mut self.after).await;
        for prefix in [JOBS, NOTES] {
            let first = node.references(prefix.to_owned(), None, 1, Consistency::Local).await;
            if !first.is_ok_and(|page| page.value.references.is_empty()) {
                return true;
            }
        }
        false
    }
}

/// Removes the notes of failed fetches whose pins were completed or removed since.
async fn sweep_notes(node: &Node, after: &mut Option<Label>) {
    let Ok(page) = node.references(NOTES.to_owned(), after.take(), PAGE, Consistency::Local).await else { return };
    *after = page.value.next;
    for pin in page.value.references.iter().filter_map(|(name, _)| pin_of(name, NOTES)).collect::<BTreeSet<_>>() {
        // Check whether the pin is complete or removed, which makes its notes obsolete. A local read is safe even on a
        // lagging replica: a pin is created before its notes, and never becomes incomplete again.
        let found = node.pin_set().get(pin, Consistency::Local).await;
        if found.is_ok_and(|found| found.is_none_or(|found| found.is_complete))
            && let Ok(notes) = FetchNotes::read(node, pin, Consistency::Local).await
        {
            let _next_sweep_follows = notes.clear(node).await;
        }
    }
}

/// How long a fetch job must be inactive before the leader fails it. Much longer than a takeover by another member or a
/// restart takes.
const SILENCE: Duration = Duration::from_secs(30);
