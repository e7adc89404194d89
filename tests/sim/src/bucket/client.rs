//! Connects a real node to the simulated bucket, and reads its evicted blocks.

use core::ops::Range;
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_catalog::tiering::TierPhase;
use blockraft_node::{BucketOpener, Consistency, ReadError};
use blockraft_node_core::tiering::{TieringError, TieringPolicy};
use blockraft_objects::{ErrorKind, ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt};
use tokio::sync::oneshot;

use crate::call::{ObjectRequest, Reply, Verb};
use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::invariant::Invariant;
use crate::real::host::{Boot, Host};
use crate::rng::SeededRng;

/// Sets up a node that has just started, if the run has a bucket.
pub(crate) fn start(host: &Host) {
    let drawn = host.boot.env(|env| {
        let has_clocks = env.upkeep.as_ref().is_some_and(|upkeep| upkeep.clocks.is_some());
        let bucket = env.bucket.as_mut()?;
        Some((SeededRng::new(bucket.rng.draw(), 0), if has_clocks { 0 } else { bucket.bucket_parameters.skew }))
    });
    let Some((mut rng, skew)) = drawn.flatten() else { return };
    host.process.set_wall_clock(host.process.wall_clock() + Duration::from_secs(rng.between(0, skew)));
    set_policy(host, phase(host));
    host.node.set_bucket_opener(Arc::new(Opener(Arc::new(Connection(host.boot.clone())))));
    host.process.spawn(follow_phase(host.clone()));
    host.process.spawn(read_packed_blocks(host.clone(), rng));
}

/// Gives the node the run's settings. For a detachment, the operator removes the limit on local bytes.
pub(crate) fn set_policy(host: &Host, phase: Option<TierPhase>) {
    let policy = host.boot.env(|env| Some(env.bucket.as_ref()?.bucket_parameters.policy_at(env.speed())));
    let mut policy: TieringPolicy = policy.flatten().unwrap_or_default();
    policy.local_bytes = policy.local_bytes.filter(|_| phase != Some(TierPhase::Detaching));
    host.node.set_cold_policy(policy);
}

/// Opens the same store for every address.
#[derive(Debug)]
pub(crate) struct Opener(pub(crate) Arc<dyn ObjectStore>);

#[async_trait]
impl BucketOpener for Opener {
    async fn open(&self, _: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        Ok(Arc::clone(&self.0))
    }
}

#[derive(Clone, Debug)]
struct Connection(Boot);

impl Connection {
    async fn request(self, key: String, verb: Verb) -> Reply {
        let (sender, response) = oneshot::channel();
        let Self(boot) = self;
        boot.env(|env| env.request((boot.node_index, boot.number), ObjectRequest { key, verb }, sender));
        response.await.map_err(|error| ObjectError::new(ErrorKind::Unavailable, error.to_string()))?
    }
}

#[async_trait]
impl ObjectStore for Connection {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        self.clone().request(key.to_owned(), Verb::Put(bytes)).await.map(drop)
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        Ok(self.clone().request(key.to_owned(), Verb::Get(range)).await?.0)
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let listed = self.clone().request(prefix.to_owned(), Verb::List);
        listed.map_ok(|(_, objects)| stream::iter(objects).map(Ok)).try_flatten_stream().boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.clone().request(key.to_owned(), Verb::Delete).await.map(drop)
    }
}

async fn follow_phase(host: Host) {
    loop {
        host.pause(PHASE_MICROS).await;
        set_policy(&host, phase(&host));
    }
}

fn phase(host: &Host) -> Option<TierPhase> {
    Some(host.rows.tier().ok()?.value?.phase)
}

/// Runs until the faults end. Unlike the other clients, this one looks at why a read has failed.
async fn read_packed_blocks(host: Host, mut rng: SeededRng) {
    let present = |env: &mut Environment| (env.now.0 < env.parameters.fault_duration).then(|| env.oracle.present());
    while let Some(names) = host.boot.env(present).flatten() {
        if let Some(name) = rng.pick(&names).filter(|name| matches!(host.rows.located(name), Ok(Some(_)))) {
            let read = host.node.get(name, Consistency::Local).await;
            let cold_reads = host.node.bucket_status().traffic.cold_reads;
            host.boot.env(|env| match read {
                Err(ReadError::Bucket { what, .. }) => check_failure(env, host.boot.node_index, &what),
                Ok(_) if cold_reads > 0 => env.meet(CoveragePoint::ColdRead),
                Ok(_) | Err(_) => {}
            });
        }
        host.pause(rng.between(1_000, READ_PAUSE_MICROS_MAX)).await;
    }
}

fn check_failure(env: &mut Environment, node_index: usize, failure: &str) {
    let Some(key) = failure.strip_suffix(&TieringError::Damaged { key: String::new() }.to_string()) else { return };
    if env.forked() != Some(node_index) && !env.bucket.as_ref().is_some_and(|it| it.objects.was_damaged(key)) {
        env.violation(Invariant::IntactPacksAreRead, format!("node {} calls {key} damaged", node_index + 1));
    }
}

const PHASE_MICROS: u64 = 200_000;

const READ_PAUSE_MICROS_MAX: u64 = 100_000;

#[cfg(test)]
mod tests;
