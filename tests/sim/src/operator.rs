//! The operator of a run's bucket, and the faults that strike the bucket at a moment.

use blockraft_catalog::tiering::{BucketTier, TierPhase};
use blockraft_node_core::packs::layout::MANIFESTS;

use crate::bucket::operation::Operation;
use crate::bucket::parameters::BucketFaults;
use crate::call::Author;
use crate::environment::{Bucket, Environment};
use crate::event_queue::EventKind;
use crate::member::Member;

/// Draws a request for the bucket's state, and a fault. The visits end with the fault phase.
pub(crate) fn visit(env: &mut Environment, members: &[Member]) {
    let now = env.now;
    let is_over = env.parameters.fault_duration < env.now.0;
    let Some(bucket) = env.bucket.as_mut().filter(|_| !is_over) else { return };
    let Bucket { bucket_parameters, rng, objects, model, down_until, heir, .. } = bucket;
    if rng.permille(bucket_parameters.faults.outages) {
        *down_until = now + rng.between(0, OUTAGE_MICROS_MAX);
    }
    if rng.permille(bucket_parameters.faults.damages) {
        objects.damage(rng);
    }
    let (often, operations): (u64, &[Operation]) = match model.tier.as_ref().map(|tier| tier.phase) {
        None | Some(TierPhase::Detached) => (1_000, &[Operation::Attach]),
        Some(TierPhase::Probing) => (700, &[Operation::AttachAtOnce]),
        Some(TierPhase::Attached) if rng.permille(bucket_parameters.detaches) => (1_000, &[Operation::Detach]),
        Some(TierPhase::Attached) => (300, &[Operation::Purge, Operation::Checkpoint]),
        Some(TierPhase::Detaching) => (150, &[Operation::Attach]),
    };
    let operation = rng.pick(operations).filter(|_| rng.permille(often));
    // An attachment takes several commits in a row, which most attempts don't get amid faults.
    let pause =
        bucket_parameters.visits.draw(rng) / if model.tier.as_ref().is_some_and(BucketTier::is_in_use) { 1 } else { 5 };
    if rng.permille(if heir.is_some() { RETURNS_PERMILLE } else { TAKEOVERS_PERMILLE }) {
        env.change_holder();
    }
    operation.into_iter().for_each(|operation| ask(env, members, operation));
    env.after(pause, 0, None, EventKind::Visit);
}

/// Sends a request to a node of the group that runs, mostly to the leader.
pub(crate) fn ask(env: &mut Environment, members: &[Member], operation: Operation) {
    let Some(bucket) = &mut env.bucket else { return };
    let hosts: Vec<_> = members.iter().filter(|member| member.is_living()).filter_map(Member::host).collect();
    let leader = hosts.iter().find(|host| host.node.is_leader()).filter(|_| bucket.rng.permille(700));
    if let Some(host) = leader.or(hosts.get(bucket.rng.below(hosts.len() as u64) as usize)) {
        env.trace.say(env.now, format_args!("the operator asks node {}: {operation:?}", host.boot.node_index + 1));
        host.process.spawn(operation.perform(host.clone()));
    }
}

/// Ends the bucket's faults, and restores its damaged objects. Late writes may still land.
pub(crate) fn calm(env: &mut Environment) {
    if env.bucket.as_ref().is_some_and(|bucket| bucket.heir.is_some()) {
        env.change_holder();
    }
    if let Some(bucket) = &mut env.bucket {
        bucket.bucket_parameters.faults = BucketFaults::default();
        bucket.down_until = env.now;
        bucket.objects.restore();
    }
}

/// Deletes the manifests that a node saved after its forced recovery, as the group's status advises. Until then, the
/// group deletes nothing.
pub(crate) fn discard_recovery(env: &mut Environment) {
    let Some(Bucket { objects, model, .. }) = &mut env.bucket else { return };
    let Some(prefix) = model.audit(objects).map(|audit| format!("{}/{MANIFESTS}", audit.prefix)) else { return };
    let manifests = objects.below(&prefix).filter(|(_, object)| object.author == Author::Fork);
    for key in manifests.map(|(name, _)| format!("{prefix}/{name}")).collect::<Vec<_>>() {
        objects.delete(&key);
    }
}

/// The visits at which another cluster takes over the prefix.
const TAKEOVERS_PERMILLE: u64 = 100;

/// The visits at which that cluster gives the prefix back.
const RETURNS_PERMILLE: u64 = 400;

const OUTAGE_MICROS_MAX: u64 = 1_500_000;
