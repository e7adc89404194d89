//! The outgoing traffic of a simulated process, with its delays and faults.

use core::hash::{Hash, Hasher};
use core::sync::atomic::{AtomicU32, Ordering};
use core::time::Duration;
use std::collections::BTreeMap;
use std::hash::DefaultHasher;
use std::sync::{Arc, Weak};

use blockraft_raft::NodeId;
use blockraft_transport::internal::TransportHooks;
use blockraft_transport::{Bulk, FaultyTransport, SendError, Transport};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::simulation::run_state::{ProcessFault, SimulationRunState};

pub(crate) struct SimulatedLink {
    /// Can no longer be upgraded once the simulated process has crashed, so that its destructors can't send frames.
    life: Weak<Arc<SimulationRunState>>,
    node: NodeId,
    reliable: Arc<dyn Transport>,
    faulty: Arc<dyn Transport>,
    /// When the last frame sent to each peer will arrive. Later frames aren't delivered before that.
    arrivals: Mutex<BTreeMap<NodeId, Instant>>,
    chunks: AtomicU32,
}

impl SimulatedLink {
    pub(crate) fn new(
        run_state: &SimulationRunState,
        life: Weak<Arc<SimulationRunState>>,
        node: NodeId,
        reliable: Arc<dyn Transport>,
    ) -> Self {
        let faulty =
            Arc::new(FaultyTransport::new(Arc::clone(&reliable), run_state.faults, run_state.draw(0..u64::MAX)));
        Self { life, node, reliable, faulty, arrivals: Mutex::default(), chunks: AtomicU32::new(0) }
    }

    fn current(&self) -> &Arc<dyn Transport> {
        if self.life.upgrade().is_some_and(|run_state| run_state.has_faults()) { &self.faulty } else { &self.reliable }
    }
}

impl TransportHooks for SimulatedLink {
    fn inner(&self) -> &dyn Transport {
        self.current().as_ref()
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        let run_state = self.life.upgrade().ok_or(SendError::Closed)?;
        let earliest = Instant::now() + Duration::from_millis(run_state.draw(run_state.delay.clone()));
        let arrival =
            *self.arrivals.lock().entry(to).and_modify(|last| *last = earliest.max(*last)).or_insert(earliest);
        let mut trace = DefaultHasher::new();
        [
            run_state.report().trace,
            (arrival - run_state.began).as_millis() as u64,
            self.node.0,
            to.0,
            frame.len() as u64,
        ]
        .hash(&mut trace);
        run_state.report().trace = trace.finish();
        let inner = Arc::clone(self.current());
        run_state.tasks.spawn(async move {
            sleep_until(arrival).await;
            let _lost_on_the_way = inner.send(to, frame);
        });
        Ok(())
    }

    /// Delays a snapshot chunk, and sometimes schedules a power cut at its receiver, aimed at the start of the
    /// installation. A small snapshot has three chunks; the receiver stores the last in one file change and records the
    /// types in four more, so a cut after five changes hits the installation.
    async fn passes_bulk(&self, to: NodeId, _transfer: &mut Bulk) -> bool {
        let Some(run_state) = self.life.upgrade().as_deref().cloned() else { return false };
        let is_last = self.chunks.fetch_add(1, Ordering::Relaxed) % 3 == 2;
        if run_state.one_in(if is_last { 2 } else { 16 }) {
            let after_changes = if run_state.one_in(3) { run_state.draw(1..7) as u32 } else { 5 };
            run_state.strike(to, ProcessFault::PowerCut { after_changes });
        }
        run_state.wait(1..40).await;
        true
    }
}
