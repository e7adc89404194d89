//! The operator of a world's bucket, and the faults that strike the bucket at a moment.

use blockraft_catalog::tiering::{TierPhase, BucketTier};
use blockraft_node_core::packs::layout::MANIFESTS;

use crate::bucket::parameters::BucketFaults;
use crate::bucket::operation::Operation;
use crate::call::Author;
use crate::event_queue::EventKind;
use crate::member::Member;
use crate::environment::{Bucket, Environment};

/// Draws a request for the bucket's state, and a fault. The visits end with the trouble.
pub(crate) fn visit(stage: &mut Environment, members: &[Member]) {
    let (now, is_over) = (stage.now, stage.weather.trouble < stage.now.0);
    let Some(bucket) = stage.bucket.as_mut().filter(|_| !is_over) else { return };
    let Bucket { climate, chance, objects, truth, down_until, heir, .. } = bucket;
    if chance.permille(climate.faults.outages) {
        *down_until = now + chance.between(0, OUTAGE_MICROS_MAX);
    }
    if chance.permille(climate.faults.damages) {
        objects.damage(chance);
    }
    let (often, operations): (u64, &[Operation]) = match truth.tier.as_ref().map(|tier| tier.phase) {
        None | Some(TierPhase::Detached) => (1_000, &[Operation::Attach]),
        Some(TierPhase::Probing) => (700, &[Operation::AttachAtOnce]),
        Some(TierPhase::Attached) if chance.permille(climate.detaches) => (1_000, &[Operation::Detach]),
        Some(TierPhase::Attached) => (300, &[Operation::Purge, Operation::Checkpoint]),
        Some(TierPhase::Detaching) => (150, &[Operation::Attach]),
    };
    let operation = chance.pick(operations).filter(|_| chance.permille(often));
    // An attachment takes several commits in a row, which most attempts don't get amid faults.
    let pause = climate.visits.draw(chance) / if truth.tier.as_ref().is_some_and(BucketTier::is_in_use) { 1 } else { 5 };
    if chance.permille(if heir.is_some() { RETURNS_PERMILLE } else { TAKEOVERS_PERMILLE }) {
        stage.change_holder();
    }
    operation.into_iter().for_each(|operation| ask(stage, members, operation));
    stage.after(pause, 0, None, EventKind::Visit);
}

/// Sends a request to a node of the group that runs, mostly to the leader.
pub(crate) fn ask(stage: &mut Environment, members: &[Member], operation: Operation) {
    let Some(bucket) = &mut stage.bucket else { return };
    let hosts: Vec<_> = members.iter().filter(|member| member.is_living()).filter_map(Member::host).collect();
    let leader = hosts.iter().find(|host| host.node.is_leader()).filter(|_| bucket.chance.permille(700));
    if let Some(host) = leader.or(hosts.get(bucket.chance.below(hosts.len() as u64) as usize)) {
        stage.trace.say(stage.now, format_args!("the operator asks node {}: {operation:?}", host.boot.place + 1));
        host.process.spawn(operation.perform(host.clone()));
    }
}

/// Ends the bucket's faults, and restores its damaged objects. Late writes may still land.
pub(crate) fn calm(stage: &mut Environment) {
    if stage.bucket.as_ref().is_some_and(|bucket| bucket.heir.is_some()) {
        stage.change_holder();
    }
    if let Some(bucket) = &mut stage.bucket {
        (bucket.climate.faults, bucket.down_until) = (BucketFaults::default(), stage.now);
        bucket.objects.restore();
    }
}

/// Deletes the manifests that a node saved after its forced recovery, as the group's status advises. Until then, the
/// group deletes nothing.
pub(crate) fn discard_recovery(stage: &mut Environment) {
    let Some(Bucket { objects, truth, .. }) = &mut stage.bucket else { return };
    let Some(folder) = truth.audit(objects).map(|audit| format!("{}/{MANIFESTS}", audit.folder)) else { return };
    let manifests = objects.below(&folder).filter(|(_, object)| object.author == Author::Fork);
    for key in manifests.map(|(name, _)| format!("{folder}/{name}")).collect::<Vec<_>>() {
        objects.delete(&key);
    }
}

/// The visits at which an heir takes over the folder.
const TAKEOVERS_PERMILLE: u64 = 100;

/// The visits at which the heir gives the folder back.
const RETURNS_PERMILLE: u64 = 400;

const OUTAGE_MICROS_MAX: u64 = 1_500_000;
