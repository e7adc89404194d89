//! Runs this node's fetches, and takes over those of members whose heartbeat has stopped.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_catalog::{PinId, ReferenceChange};
use blockraft_node_core::member::consistency::Consistency;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::info;

use crate::account::QuotaAccount;
use crate::node::Node;
use crate::runtime;
use crate::swarm::config::SwarmConfig;
use crate::swarm::fetch::{FetchOutcome, RunningFetch};
use crate::swarm::fetch_records::{FetchNotes, UnfinishedFetch, beat_label, record};
use crate::swarm::stalled_fetches::StalledFetchDetector;
use crate::task_handle::TaskHandle;

/// Runs a task for each fetch job assigned to this node, up to the concurrency limit.
pub(crate) async fn run_own(node: &Node, config: &SwarmConfig) {
    let attachment = &node.shared.swarm;
    let me = node.shared.identity.node;
    let mut tasks = FuturesUnordered::<TaskHandle<_>>::new();
    let mut running = BTreeSet::new();
    let mut after = None;
    let mut looks = interval(POLL_PERIOD);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let mut found = BTreeSet::new();
        tokio::select! {
            biased;
            Some(ended) = tasks.next() => {
                // Remove the finished fetch's pin from `running`. If the task panicked, its pin stays there, so that
                // the fetch isn't retried.
                running.retain(|pin| ended.as_ref().ok() != Some(pin));
                attachment.ended.notify_waiters();
            }
            () = attachment.has_fetch_requests.notified() => found = core::mem::take(&mut *attachment.requested.lock()),
            _ = looks.tick() => {
                let own = UnfinishedFetch::page(node, &mut after).await.into_iter().filter(|(_, job, _)| job.node == me);
                found.extend(own.map(|(pin, ..)| pin));
            }
        }
        for pin in found {
            if running.len() < RUNNING_MAX && running.insert(pin) {
                let node = node.clone();
                let config = config.clone();
                let task = runtime::spawn(async move {
                    fetch(&node, &config, pin).await;
                    pin
                });
                tasks.push(task.abort_on_drop());
            }
        }
        attachment.counts.lock().running = running.len() as u64;
    }
}

/// Runs a pin's fetch if its job is assigned to this node, and records the outcome. If a cluster read or write fails,
/// the job record remains, and the next scan finds it again.
async fn fetch(node: &Node, config: &SwarmConfig, pin: PinId) {
    let Ok(Some(job)) = UnfinishedFetch::read(node, pin, Consistency::Linearizable).await else { return };
    if job.node != node.shared.identity.node {
        return;
    }
    let (end, asked, job) = match RunningFetch::begin(node, config, pin, &job).await {
        Ok(fetch) => {
            let work = async {
                let end = tokio::select! {
                    biased;
                    end = fetch.watch() => end,
                    end = fetch.work() => end,
                };
                if end == FetchOutcome::Complete { Ok(end) } else { Err(end) }
            };
            let (Ok(end) | Err(end)) = QuotaAccount::refund_on_failure(fetch.account.clone(), Box::pin(work)).await;
            (end, fetch.asked(), fetch.job.lock().clone())
        }
        Err(end) => (end, Vec::new(), job),
    };
    match end {
        FetchOutcome::Interrupted => {}
        FetchOutcome::Complete | FetchOutcome::Gone => {
            if UnfinishedFetch::change(node, pin, Some(&job), None).await.is_ok() && end == FetchOutcome::Complete {
                node.shared.swarm.counts.lock().completed += 1;
                info!(%pin, "fetched_pin");
            }
            if let Ok(notes) = FetchNotes::read(node, pin, Consistency::Local).await {
                let _sweep_follows = notes.clear(node).await;
            }
        }
        FetchOutcome::Failed(reason) => job.fail(node, pin, &reason, &asked).await,
    }
}

/// Sends a heartbeat that shows the other members that this node's fetches are still running.
pub(crate) async fn beat(node: &Node) {
    let name = beat_label(node.shared.identity.node);
    loop {
        sleep(BEAT_PERIOD).await;
        if node.fetch_counts().running > 0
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

/// Takes over the fetch jobs of members whose heartbeat has stopped. The previous member stops its fetch when it sees
/// the changed job record.
pub(crate) async fn take_over(node: &Node) {
    let me = node.shared.identity.node;
    let mut silence = StalledFetchDetector::of(SILENCE);
    loop {
        sleep(POLL_PERIOD).await;
        let take = async |(pin, job): (PinId, UnfinishedFetch)| {
            let taken = UnfinishedFetch { node: me, ..job.clone() };
            if job != taken && UnfinishedFetch::change(node, pin, Some(&job), Some(&taken)).await.is_ok() {
                info!(%pin, from = job.node.0, "took_over_fetch");
            }
        };
        join_all(silence.look(node).await.into_iter().map(take)).await;
    }
}

/// The maximum number of fetches that a node runs at once. Further ones wait for a free slot.
const RUNNING_MAX: usize = 512;

const POLL_PERIOD: Duration = Duration::from_secs(1);

const BEAT_PERIOD: Duration = Duration::from_secs(2);

const SILENCE: Duration = Duration::from_secs(8);
