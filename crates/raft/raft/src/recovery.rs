//! Forced recovery: a survivor becomes the only member of its group after permanent quorum loss.
//!
//! It appends one configuration entry before the transport opens. The caller must name all other members, so that two survivors
//! with the same flags can't become two groups.
//!
//! The survivor refuses the dials of removed members, which fences them (`removal_fence.rs` in `blockraft-peers`). They
//! keep their data, because the recovery may be a mistake. Only refusals of a member's own dials count, and a starting
//! member dials no removed member, so a recovered copy at another address reaches none of them.
//!
//! A custom transport doesn't say which end dialled. So a member that was dialling a removed one first hangs up and stops
//! dialling, and reports the removal on the next connection (`guarded.rs` in `blockraft-peers`).
//!
//! A fenced member stops with `Removed` if the survivor keeps refusing it and it can't reach a majority of the old
//! voters for 15 seconds. The fence is stored in the file `fenced`.

use core::fmt;
use std::collections::BTreeSet;

use blockraft_driver::forced_recovery::{self, ForcedRecoveryPlan, SurvivorState};
use blockraft_driver::{PersistedState, restore};
use blockraft_log::{LogState, LogStore};
use blockraft_types::NodeId;
use tracing::warn;

use crate::applied::AppliedState;
use crate::error::{Error, ErrorKind, failed, unrestorable};
use crate::storage::files::FileStore;
use crate::storage::identity::{GROUP, StoredMemberIdentity};

/// Removes the `lost` members with one atomic write to the log, unless they are removed already.
pub(crate) fn force(
    lost: &BTreeSet<NodeId>,
    identity: &StoredMemberIdentity,
    applied: &AppliedState,
    (store, log): (&mut dyn LogStore, LogState),
    files: &dyn FileStore,
) -> Result<(), Error> {
    let node = identity.node;
    let membership = applied.membership.clone();
    let membership_index = applied.membership_index;
    if lost.is_empty() || lost.contains(&node) {
        return Err(refused(format_args!("name the lost members, and not the survivor, member {node}")));
    }
    let own = (node, identity.incarnation);
    let survivor_state = SurvivorState::new(own, &log, applied.position.index, (membership_index, membership.clone()));
    // If all lost members are already removed, an earlier start has performed this recovery, so do nothing. Member ids
    // are never reused, so this check keeps working however the group changes later.
    if lost.iter().all(|other| survivor_state.membership().is_removed(*other)) {
        warn!(node = node.0, option = "force_recovery", "start_option_already_applied");
        return Ok(());
    }
    // Require `lost` to list every other member. Otherwise, two survivors that are started with the same option would
    // become two groups.
    let mut others = survivor_state.membership().members().map(|(other, _)| other).filter(|other| *other != node);
    if let Some(other) = others.find(|other| !lost.contains(other)) {
        return Err(refused(format_args!(
            "only one member can remain; if no quorum is left, stop member {other} and name it too"
        )));
    }
    let ForcedRecoveryPlan::Append(succession) = survivor_state.plan(lost).map_err(refused)? else { return Ok(()) };
    let reader = store.reader();
    let applied = applied.anchor();
    restore(PersistedState { node, group: GROUP, log, applied, membership, membership_index, reader: &*reader })
        .map_err(|failure| unrestorable(files, &failure))?;
    forced_recovery::append(store, GROUP, *succession).map_err(failed(format!("writing the log in {files}")))?;
    warn!(node = node.0, ?lost, last_index = survivor_state.last.index.0, "group_recovered_by_force");
    Ok(())
}

pub(crate) fn refused(reason: impl fmt::Display) -> Error {
    ErrorKind::Invalid.saying(format_args!("`force_recovery` changed nothing: {reason}"))
}
