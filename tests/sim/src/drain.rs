//! The end of a healed run with a bucket: the background tasks have to finish their work.

use blockraft_catalog::tiering::{BackfillProgress, BucketTier, CommandPosition, TierPhase};
use blockraft_types::LogIndex;

use crate::bucket::model::records;
use crate::bucket::operation::Operation;
use crate::invariant::{Invariant, Violation};
use crate::node_index::index_of;
use crate::operator;
use crate::simulation::Simulation;

/// Demands that a detachment ends, or that the queue drains and a last purge ends.
pub(crate) fn drain(simulation: &mut Simulation, timeout: u64) -> Result<(), Violation> {
    let begun = CommandPosition::end_of(LogIndex(simulation.env.oracle.len() as u64));
    let deadline = simulation.env.now + timeout;
    let mut asked_at = None;
    while let Some(tier) = simulation.env.bucket.as_ref().and_then(|bucket| bucket.model.tier.clone()) {
        let mut members = simulation.env.oracle.membership().members();
        let operation = match tier.phase {
            TierPhase::Probing | TierPhase::Detached => break,
            // A detachment waits for every member.
            TierPhase::Detaching => {
                members.any(|(node, _)| !simulation.members[index_of(node)].is_living()).then_some(Operation::Attach)
            }
            TierPhase::Attached if tier.purge_wanted < begun => Some(Operation::Purge),
            TierPhase::Attached if is_drained(&tier) => break,
            TierPhase::Attached => None,
        };
        drop(members);
        operator::discard_recovery(&mut simulation.env);
        let now = simulation.env.now;
        if now > deadline {
            return Err(Violation {
                invariant: Invariant::Progress,
                at: now,
                what: format!("the work on the bucket stands at {tier:?}"),
            });
        }
        if let Some(operation) = operation.filter(|_| asked_at.is_none_or(|at| at + ASKING_MICROS < now)) {
            asked_at = Some(now);
            operator::ask(&mut simulation.env, &simulation.members, operation);
        }
        simulation.run(now + LOOK_MICROS, |_| false)?;
    }
    Ok(())
}

/// Demands that a settled member has the committed records of the bucket.
pub(crate) fn check_records(simulation: &Simulation, node_index: usize) -> Result<(), Violation> {
    let Some((bucket, rows)) = simulation.env.bucket.as_ref().zip(simulation.members[node_index].rows()) else {
        return Ok(());
    };
    let names = simulation.env.oracle.present();
    let found = records(&rows, &names);
    let expected = records(&bucket.model.rows, &names);
    if found == expected {
        return Ok(());
    }
    let what = format!("node {} has {found:?}, and entries make {expected:?}", node_index + 1);
    Err(Violation { invariant: Invariant::Convergence, at: simulation.env.now, what })
}

fn is_drained(tier: &BucketTier) -> bool {
    let is_packed = tier.backfill == BackfillProgress::Done && tier.queued.blocks == 0 && tier.damaged_packs == 0;
    is_packed && tier.purged == tier.purge_wanted && tier.published().next().is_some()
}

/// The time until the operator repeats a request.
const ASKING_MICROS: u64 = 1_000_000;

const LOOK_MICROS: u64 = 50_000;
