//! Attaches an observer to a member, and reports the member's status to it.

use core::time::Duration;
use std::sync::Arc;

use tokio::time::sleep;

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::node::RaftNode;
use crate::observer::MemberMeasurement;
use crate::running_member::RunningMember;
use crate::shared::SharedMemberState;

impl<A: App> RaftNode<A> {
    /// Calls `observer` with each of this member's measurements from now on. `blockraft-raft-metrics` uses this to feed
    /// the `metrics` crate; call it yourself for another metrics system.
    ///
    /// `observer` runs on the member's own task and threads, and on those of callers, so it must be quick and must not
    /// block. Its panics are ignored. It must not own a handle of this member, or dropping the other handles won't stop
    /// the member.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if the member already has an observer.
    #[doc(alias = "metrics")]
    pub fn observe(&self, observer: impl Fn(MemberMeasurement<'_>) + Send + Sync + 'static) -> Result<(), Error> {
        let shared = self.shared();
        if !shared.observer.attach(Box::new(observer)) {
            return Err(ErrorKind::Invalid.saying("this member already has an observer"));
        }
        shared.report_status();
        shared.observer.attached.notify_one();
        Ok(())
    }
}

/// Reports the member's status to the observer every second and at each role change. It shares a task with the driver,
/// so it sees every role that the driver has when it yields.
pub(crate) async fn report_statuses<A: App>(running: Arc<RunningMember<A>>, shared: Arc<SharedMemberState<A>>) {
    shared.observer.attached.notified().await;
    let mut roles = running.roles.clone();
    loop {
        roles.mark_unchanged();
        shared.report_status();
        tokio::select! {
            biased;
            _ = running.driver.stopped() => return shared.report_stop(),
            Ok(()) = roles.changed() => {}
            () = sleep(STATUS_INTERVAL) => {}
        }
    }
}

const STATUS_INTERVAL: Duration = Duration::from_secs(1);
