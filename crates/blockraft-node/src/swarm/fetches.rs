//! Runs the fetches of a node, and takes over those of members that have fallen silent.

use core::time::Duration;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use blockraft_catalog::{Label, PinId, ReferenceChange};
use blockraft_member::consistency::Consistency;
use blockraft_types::{LogIndex, NodeId};
use futures::future::join_all;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use tracing::info;

use crate::node::Node;
use crate::swarm::config::SwarmConfig;
use crate::swarm::fetch::fetch;
use crate::swarm::fetch_records::{JOBS, Job, NOTES, Notes, beat_label, pin_of, record};
use crate::swarm::seam::Swarm;

impl Node {
    /// Makes `swarm` the node's peer on the IPFS network, for as long as the caller keeps the swarm.
    ///
    /// The returned future runs the node's fetches until the node stops. Fetches hash and decode, so give the future a
    /// runtime beside that of the node.
    pub fn attach_swarm(&self, swarm: &Arc<dyn Swarm>, config: &SwarmConfig) -> impl Future<Output = ()> + use<> {
        *self.shared.swarm.swarm.lock() = Some((Arc::downgrade(swarm), config.clone()));
        let (node, config) = (self.clone(), config.clone());
        async move {
            tokio::select! {
                () = node.shared.writer.closed() => {}
                () = run_own(&node, &config), if config.fetch => {}
                () = beat(&node), if config.fetch => {}
                () = take_over(&node), if config.fetch => {}
                () = sweep_notes(&node), if config.fetch => {}
            }
        }
    }
}

/// Keeps a task for each job of this node, as far as there are places.
async fn run_own(node: &Node, config: &SwarmConfig) {
    let (attachment, me) = (&node.shared.swarm, node.shared.identity.node);
    let (mut tasks, mut running, mut after) = (JoinSet::new(), BTreeSet::new(), None);
    let mut looks = interval(LOOK_PERIOD);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let mut found = BTreeSet::new();
        tokio::select! {
            Some(ended) = tasks.join_next() => {
                // After a panic the pin keeps its place, and so isn't tried again.
                running.retain(|pin| ended.as_ref().ok() != Some(pin));
                attachment.ended.notify_waiters();
            }
            () = attachment.has_orders.notified() => found = core::mem::take(&mut *attachment.ordered.lock()),
            _ = looks.tick() => {
                let own = jobs(node, &mut after).await.into_iter().filter(|(_, job, _)| job.node == me);
                found.extend(own.map(|(pin, ..)| pin));
            }
        }
        for pin in found {
            if running.len() < RUNNING_MAX && running.insert(pin) {
                let (node, config) = (node.clone(), config.clone());
                tasks.spawn(async move {
                    fetch(&node, &config, pin).await;
                    pin
                });
            }
        }
        attachment.counts.lock().running = running.len() as u64;
    }
}

/// The next page of jobs, each with the index of its last change. After the last page comes the first.
async fn jobs(node: &Node, after: &mut Option<Label>) -> Vec<(PinId, Job, LogIndex)> {
    let Ok(page) = node.references(JOBS.to_owned(), after.take(), PAGE, Consistency::Local).await else {
        return Vec::new();
    };
    *after = page.value.next;
    let references = page.value.references.into_iter();
    references.filter_map(|(name, found)| Some((pin_of(&name, JOBS)?, Job::of(&found)?, found.set.index))).collect()
}

/// Shows the other members that this node's fetches go on.
async fn beat(node: &Node) {
    let name = beat_label(node.shared.identity.node);
    loop {
        sleep(BEAT_PERIOD).await;
        if 0 < node.fetch_counts().running
            && let Ok(known) = node.reference(name.clone(), Consistency::Local).await
        {
            let expected = known.value.map(|reference| reference.target);
            let count: u64 = expected.as_ref().and_then(|target| target.record().ok()).unwrap_or_default();
            let target = Some(record(&count.wrapping_add(1)));
            let _next_beat_follows =
                node.change_reference(ReferenceChange { name: name.clone(), expected, target }).await;
        }
    }
}

/// Takes each job that has stayed unchanged for [`SILENCE`], like the counter of its member.
///
/// A mistake costs only duplicate transfers: the earlier member ends its task when it sees the change.
async fn take_over(node: &Node) {
    let (me, mut applied, mut after) = (node.shared.identity.node, VecDeque::new(), None);
    loop {
        sleep(LOOK_PERIOD).await;
        if node.current_leader().is_none() {
            // No member can raise its counter meanwhile.
            applied.clear();
            continue;
        }
        applied.push_back((Instant::now(), node.shared.rows.state().position.index));
        let Some((_, long_ago)) = applied.pop_front_if(|(then, _)| SILENCE <= then.elapsed()) else { continue };
        let mut old = jobs(node, &mut after).await;
        old.retain(|(_, job, set)| job.node != me && *set <= long_ago);
        let mut silent = BTreeSet::new();
        for owner in old.iter().map(|(_, job, _)| job.node).collect::<BTreeSet<NodeId>>() {
            let beat = node.reference(beat_label(owner), Consistency::Local).await;
            if beat.is_ok_and(|beat| beat.value.is_none_or(|beat| beat.set.index <= long_ago)) {
                silent.insert(owner);
            }
        }
        let take = async |(pin, job, _): (PinId, Job, LogIndex)| {
            if Job::change(node, pin, Some(&job), Some(&Job { node: me, ..job.clone() })).await.is_ok() {
                info!(%pin, from = job.node.0, "took_over_fetch");
            }
        };
        old.retain(|(_, job, _)| silent.contains(&job.node));
        join_all(old.into_iter().map(take)).await;
    }
}

/// Removes the notes of failed fetches whose pins were completed or removed since.
async fn sweep_notes(node: &Node) {
    let mut after = None;
    loop {
        sleep(SWEEP_PERIOD).await;
        let Ok(page) = node.references(NOTES.to_owned(), after.take(), PAGE, Consistency::Local).await else {
            continue;
        };
        after = page.value.next;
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
}

/// Fetches that a node runs at once. Further ones wait for a place.
const RUNNING_MAX: usize = 512;

const PAGE: usize = 1_000;

const LOOK_PERIOD: Duration = Duration::from_secs(1);

const BEAT_PERIOD: Duration = Duration::from_secs(2);

const SILENCE: Duration = Duration::from_secs(8);

const SWEEP_PERIOD: Duration = Duration::from_secs(30);
