//! The state that a member's handles share with its task.

use core::time::Duration;
use std::sync::{Arc, OnceLock};

use blockraft_driver::RaftStats;
use blockraft_transport::Peer;
use blockraft_types::{LogIndex, NodeId, Role};
use tokio::sync::{Notify, SetOnce, watch};

use crate::app::App;
use crate::error::{Error, ErrorKind, superseded};
use crate::external::data::ExternalData;
use crate::leadership::Leadership;
use crate::observer::{MemberMeasurement, MemberStatus, ObserverSlot, StoreStatus};
use crate::running_member::RunningMember;
use crate::schema::MemberTypeSchema;
use crate::writes::WriteQueue;

pub(crate) struct SharedMemberState<A: App> {
    pub(crate) phase: watch::Sender<MemberPhase<A>>,
    /// The member whose forced recovery has fenced this one. Every write reads it twice, so it needs no lock.
    pub(crate) superseded_by: OnceLock<Arc<SetOnce<NodeId>>>,
    pub(crate) writes: Arc<WriteQueue<A::Reply>>,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) observer: Arc<ObserverSlot>,
    pub(crate) schema: Arc<MemberTypeSchema>,
    pub(crate) external: Option<ExternalData<A, A::Command>>,
    pub(crate) shutdown: Notify,
    pub(crate) request_timeout: Duration,
}

pub(crate) enum MemberPhase<A: App> {
    Starting,
    Running(Arc<RunningMember<A>>),
    Stopped(Error, RaftStats),
}

impl<A: App> SharedMemberState<A> {
    pub(crate) fn new(
        own: Peer,
        request_timeout: Duration,
        schema: Arc<MemberTypeSchema>,
        external: Option<ExternalData<A, A::Command>>,
    ) -> Self {
        let phase = watch::Sender::new(MemberPhase::Starting);
        let writes = Arc::new(WriteQueue::new(own, request_timeout));
        let observer = Arc::default();
        Self {
            phase,
            superseded_by: OnceLock::new(),
            writes,
            leadership: watch::Sender::default(),
            observer,
            schema,
            external,
            shutdown: Notify::new(),
            request_timeout,
        }
    }

    pub(crate) fn end_leadership(&self) {
        self.leadership.send_if_modified(|now| core::mem::take(&mut now.is_leader) | now.leader.take().is_some());
    }

    pub(crate) fn superseded_by(&self) -> Option<NodeId> {
        let by = *self.superseded_by.get()?.get()?;
        matches!(*self.phase.borrow(), MemberPhase::Running(_)).then_some(by)
    }

    /// Rewrites a timeout error to state its real cause, if that is a fence, a stuck state machine or a full log rather
    /// than a missing majority.
    pub(crate) fn explain(&self, error: Error) -> Error {
        if let (Some(by), ErrorKind::Unavailable | ErrorKind::Unknown) = (self.superseded_by(), error.kind()) {
            return superseded(error.kind(), by);
        }
        let MemberPhase::Running(running) = &*self.phase.borrow() else { return error };
        let outcome = match error.kind() {
            ErrorKind::Unavailable => "try another member",
            ErrorKind::Unknown => "the command may have taken effect or may still do so",
            _ => return error,
        };
        if let Some(busy) = running.state.busy_for().filter(|busy| *busy >= self.request_timeout / 2) {
            return error.kind().saying(format_args!(
                "this member's state machine has been busy for {busy:.1?} after entry {}, in `apply`, `restore`, the \
                 database or a read: {outcome}",
                running.driver.applied_index()
            ));
        }
        if !running.driver.condition().borrow().is_log_full {
            return error;
        }
        error.kind().saying(format_args!(
            "this member's log is full (fix a slow `apply` or failing snapshots, free disk space, or raise \
             `max_log_bytes`): {outcome}"
        ))
    }

    pub(crate) fn stats(&self) -> RaftStats {
        match &*self.phase.borrow() {
            MemberPhase::Starting => RaftStats::new(self.writes.own.node),
            MemberPhase::Running(running) => RaftStats::of(&running.driver),
            MemberPhase::Stopped(_, stats) => *stats,
        }
    }

    pub(crate) fn report_status(&self) {
        self.observer.report_status(|| self.status());
    }

    /// Reports the stopped member's final status to the observer, either now or once one is attached.
    pub(crate) fn report_stop(&self) {
        self.observer.note_stop();
        self.report_status();
    }

    fn status(&self) -> MemberStatus {
        let mut status = MemberStatus {
            stats: self.stats(),
            peers: Vec::new(),
            last_index: LogIndex::ZERO,
            log_bytes: 0,
            log_write_stalls: 0,
            messages_dropped: 0,
            apply_backlog: Duration::ZERO,
            store: None,
            has_stopped: false,
        };
        let running =
            if let MemberPhase::Running(running) = &*self.phase.borrow() { Some(Arc::clone(running)) } else { None };
        if let Some(running) = running {
            let driver = running.driver.status();
            status.store = running.store.as_ref().map(|store| StoreStatus::of(&store.report()));
            status.apply_backlog = self.writes.backlog();
            status.peers = running.peers();
            status.last_index = driver.last().index;
            status.log_bytes = driver.log_bytes;
            status.log_write_stalls = driver.persist_stalls;
            status.messages_dropped = driver.messages_dropped;
        }
        status
    }

    /// Waits until the member has started.
    pub(crate) async fn running(&self) -> Result<Arc<RunningMember<A>>, Error> {
        self.wait_for(|phase| match phase {
            MemberPhase::Starting => None,
            MemberPhase::Running(running) => Some(Ok(Arc::clone(running))),
            MemberPhase::Stopped(error, _) => Some(Err(error.clone())),
        })
        .await
    }

    pub(crate) async fn stopped(&self) -> Error {
        self.wait_for(|phase| if let MemberPhase::Stopped(error, _) = phase { Some(error.clone()) } else { None }).await
    }

    async fn wait_for<T>(&self, found: impl Fn(&MemberPhase<A>) -> Option<T>) -> T {
        let mut phases = self.phase.subscribe();
        loop {
            if let Some(found) = found(&phases.borrow_and_update()) {
                return found;
            }
            let _never_closed = phases.changed().await;
        }
    }
}

/// Publishes the reason why the member stopped. It does so on drop, which also covers a panic and a shutdown of the
/// runtime.
pub(crate) struct StopReasonPublisher<A: App> {
    pub(crate) shared: Arc<SharedMemberState<A>>,
    pub(crate) reason: Error,
}

impl<A: App> Drop for StopReasonPublisher<A> {
    fn drop(&mut self) {
        let mut stats = self.shared.stats();
        stats.state = Role::Learner;
        stats.leader = None;
        self.shared.end_leadership();
        self.shared.report_stop();
        self.shared.observer.report(MemberMeasurement::Stop(self.reason.kind()));
        self.shared.writes.close(&self.reason);
        self.shared.phase.send_replace(MemberPhase::Stopped(self.reason.clone(), stats));
    }
}
