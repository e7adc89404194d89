//! The end of a healed world with a bucket: the chores have to finish their work.

use blockraft_catalog::tiering::{BackfillProgress, TierPhase, CommandPosition, BucketTier};
use blockraft_types::LogIndex;

use crate::bucket::operation::Operation;
use crate::bucket::model::records;
use crate::invariant::{Violation, Invariant};
use crate::operator;
use crate::node_index::place_of;
use crate::simulation::Simulation;

/// Demands that a detachment ends, or that the queue drains and a last purge ends.
pub(crate) fn drain(world: &mut Simulation, patience: u64) -> Result<(), Violation> {
    let begun = CommandPosition::end_of(LogIndex(world.stage.oracle.len() as u64));
    let (deadline, mut asked_at) = (world.stage.now + patience, None);
    while let Some(tier) = world.stage.bucket.as_ref().and_then(|bucket| bucket.truth.tier.clone()) {
        let mut members = world.stage.oracle.membership().members();
        let operation = match tier.phase {
            TierPhase::Probing | TierPhase::Detached => break,
            // A detachment waits for every member.
            TierPhase::Detaching => {
                members.any(|(node, _)| !world.members[place_of(node)].is_living()).then_some(Operation::Attach)
            }
            TierPhase::Attached if tier.purge_wanted < begun => Some(Operation::Purge),
            TierPhase::Attached if is_drained(&tier) => break,
            TierPhase::Attached => None,
        };
        drop(members);
        operator::discard_recovery(&mut world.stage);
        let now = world.stage.now;
        if deadline < now {
            return Err(Violation {
                law: Invariant::Progress,
                at: now,
                what: format!("the work on the bucket stands at {tier:?}"),
            });
        }
        if let Some(operation) = operation.filter(|_| asked_at.is_none_or(|at| at + ASKING_MICROS < now)) {
            asked_at = Some(now);
            operator::ask(&mut world.stage, &world.members, operation);
        }
        world.run(now + LOOK_MICROS, |_| false)?;
    }
    Ok(())
}

/// Demands that a settled member has the committed records of the bucket.
pub(crate) fn judge_records(world: &Simulation, place: usize) -> Result<(), Violation> {
    let Some((bucket, rows)) = world.stage.bucket.as_ref().zip(world.members[place].rows()) else {
        return Ok(());
    };
    let names = world.stage.oracle.present();
    let (found, expected) = (records(&rows, &names), records(&bucket.truth.rows, &names));
    if found == expected {
        return Ok(());
    }
    let what = format!("node {} has {found:?}, and entries make {expected:?}", place + 1);
    Err(Violation { law: Invariant::Convergence, at: world.stage.now, what })
}

fn is_drained(tier: &BucketTier) -> bool {
    let is_packed = tier.backfill == BackfillProgress::Done && tier.queued.blocks == 0 && tier.damaged_packs == 0;
    is_packed && tier.purged == tier.purge_wanted && tier.published().next().is_some()
}

/// The time until the operator repeats a request.
const ASKING_MICROS: u64 = 1_000_000;

const LOOK_MICROS: u64 = 50_000;
