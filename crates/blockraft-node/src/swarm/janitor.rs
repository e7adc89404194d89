//! Ends the fetches that no member runs, and removes old notes. Every leader does so, also one without a swarm: fetching may
//! have been turned off, or a backup restored.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Weak;

use blockraft_catalog::Label;
use blockraft_member::consistency::Consistency;
use tokio::time::sleep;

use crate::node::{Node, Shared};
use crate::swarm::fetch_records::{NOTES, Notes, PAGE, pin_of};
use crate::swarm::silence::Silence;

/// Runs until the node has stopped or has no handle any more.
pub(crate) async fn tidy_fetches(shared: Weak<Shared>) {
    let Some(writer) = shared.upgrade().map(|shared| shared.writer.clone()) else { return };
    let (mut silence, mut after) = (Silence::of(SILENCE), None);
    loop {
        tokio::select! {
            () = sleep(LOOK_PERIOD) => {}
            () = writer.closed() => return,
        }
        let Some(shared) = shared.upgrade() else { return };
        let node = Node { shared };
        if !node.is_leader() {
            silence = Silence::of(SILENCE);
            continue;
        }
        for (pin, job) in silence.look(&node).await {
            job.fail(&node, pin, "no member fetches: set swarm_fetch = true in blockraft.toml", &[]).await;
        }
        sweep_notes(&node, &mut after).await;
    }
}

/// Removes the notes of failed fetches whose pins were completed or removed since.
async fn sweep_notes(node: &Node, after: &mut Option<Label>) {
    let Ok(page) = node.references(NOTES.to_owned(), after.take(), PAGE, Consistency::Local).await else { return };
    *after = page.value.next;
    for pin in page.value.references.iter().filter_map(|(name, _)| pin_of(name, NOTES)).collect::<BTreeSet<_>>() {
        // A pin is older than its notes, and never becomes incomplete again.
        let found = node.pin_set().get(pin, Consistency::Local).await;
        if found.is_ok_and(|found| found.is_none_or(|found| found.is_complete))
            && let Ok(notes) = Notes::read(node, pin, Consistency::Local).await
        {
            let _next_sweep_follows = notes.clear(node).await;
        }
    }
}

const LOOK_PERIOD: Duration = Duration::from_secs(5);

/// Long after a member that fetches would have taken the job over, and longer than a restart.
const SILENCE: Duration = Duration::from_secs(30);
