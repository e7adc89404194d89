//! Publishes a member's leadership changes, and warns when its state machine is stuck.

use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::RoleStatus;
use blockraft_types::Role;
use tokio::time::sleep;
use tracing::warn;

use crate::app::App;
use crate::leadership::Leadership;
use crate::running_member::RunningMember;
use crate::shared::SharedMemberState;

pub(crate) async fn monitor<A: App>(running: Arc<RunningMember<A>>, shared: Arc<SharedMemberState<A>>) {
    tokio::select! {
        biased;
        _ = running.driver.stopped() => {}
        () = publish_leadership(&running, &shared) => {}
        () = warn_of_stalls(&running) => {}
    }
    shared.end_leadership();
}

async fn publish_leadership<A: App>(running: &RunningMember<A>, shared: &SharedMemberState<A>) {
    let mut roles = running.roles.clone();
    roles.mark_changed();
    while roles.changed().await.is_ok() {
        let RoleStatus { role, term, leader } = *roles.borrow_and_update();
        let new = Leadership { leader, term, is_leader: role == Role::Leader };
        shared.leadership.send_if_modified(|old| core::mem::replace(old, new) != new);
    }
}

async fn warn_of_stalls<A: App>(running: &RunningMember<A>) {
    loop {
        sleep(STALL_TIME).await;
        if let Some(busy) = running.state.busy_for().filter(|busy| *busy >= STALL_TIME) {
            let node = running.driver.node().0;
            let applied = running.driver.applied_index().0;
            warn!(node, applied, seconds = busy.as_secs(), "state_machine_stalled");
            sleep(busy.min(REMINDER_INTERVAL_MAX)).await;
        }
    }
}

const STALL_TIME: Duration = Duration::from_secs(5);
const REMINDER_INTERVAL_MAX: Duration = Duration::from_secs(60);
