//! The node's `AppendGate`, which holds log entries back until their payloads are stored. It connects the data plane to
//! the consensus loop, and batches the data plane's inputs and effects.
//!
//! A small block causes 13 inputs and 10 effects in a cluster of three. In batches, they share their locks and
//! wake-ups, and are copied less often.

use core::fmt;

use blockraft_blocks::VouchedBlock;
use blockraft_core::ProposalTicket;
use blockraft_driver::gate::{AppendGate, AppendGateUpdates, LogEvent, ProposalAdmissionDecision, SnapshotSupport};
use blockraft_node_core::member::gate::DataPlaneAppendGate;
use blockraft_node_core::payloads::{ExchangeEffect, ExchangeInput, PayloadExchange};
use blockraft_types::{Entry, LogIndex};
use bytes::Bytes;
use tokio::sync::mpsc;

use crate::data_plane::effect_queue::{self, EffectReceiver, EffectSender};
use crate::data_plane::log_holds::LogCompactionHolds;
use crate::runtime;
use crate::simulation::TaskEvent;

/// A batch of data plane inputs, which takes one slot in the consensus loop's queue.
pub(crate) enum InputBatch {
    Each(Box<dyn Iterator<Item = ExchangeInput<VouchedBlock>> + Send>),
    /// A function to run on the data plane, for operations that have no [`ExchangeInput`]. It must not block.
    Call(ExchangeCall),
}

type ExchangeCall = Box<dyn FnOnce(&mut PayloadExchange<VouchedBlock>) + Send>;

impl InputBatch {
    /// Creates a batch with one input per item, in order. `input` runs on the consensus loop, so it must not block.
    pub(crate) fn each<T>(
        items: impl IntoIterator<Item = T, IntoIter: Send + 'static>,
        input: impl FnMut(T) -> ExchangeInput<VouchedBlock> + Send + 'static,
    ) -> Self {
        Self::Each(Box::new(items.into_iter().map(input)))
    }
}

impl From<ExchangeInput<VouchedBlock>> for InputBatch {
    fn from(input: ExchangeInput<VouchedBlock>) -> Self {
        Self::Each(Box::new(core::iter::once(input)))
    }
}

impl fmt::Debug for InputBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InputBatch").finish_non_exhaustive()
    }
}

/// A [`DataPlaneAppendGate`] whose events are [`InputBatch`].
#[derive(Debug)]
pub(crate) struct BatchedInputGate {
    gate: DataPlaneAppendGate<VouchedBlock>,
    /// Receives the effects that weren't caused by an input. Empty between calls, so that all effects enter the queue
    /// in order.
    channel: mpsc::UnboundedReceiver<ExchangeEffect<VouchedBlock>>,
    effects: EffectSender,
    holds: LogCompactionHolds,
}

impl BatchedInputGate {
    /// Wraps `gate`, which sends its effects to `channel`.
    pub(crate) fn new(
        gate: DataPlaneAppendGate<VouchedBlock>,
        channel: mpsc::UnboundedReceiver<ExchangeEffect<VouchedBlock>>,
        holds: LogCompactionHolds,
    ) -> (Self, EffectReceiver) {
        let (effects, receiver) = effect_queue::new();
        let mut gate = Self { gate, channel, effects, holds };
        // Forward the effects that the log replay has produced.
        gate.forward_effects();
        (gate, receiver)
    }

    fn call<T>(&mut self, call: impl FnOnce(&mut DataPlaneAppendGate<VouchedBlock>) -> T) -> T {
        let result = call(&mut self.gate);
        self.forward_effects();
        result
    }

    fn forward_effects(&mut self) {
        while let Ok(effect) = self.channel.try_recv() {
            self.effects.send(|push| push(effect));
        }
    }
}

impl AppendGate for BatchedInputGate {
    type Event = InputBatch;

    fn admit(&mut self, entries: &[Entry]) -> usize {
        self.call(|gate| gate.admit(entries))
    }

    fn admit_proposal(&mut self, ticket: ProposalTicket, body: &Bytes) -> ProposalAdmissionDecision {
        self.call(|gate| gate.admit_proposal(ticket, body))
    }

    fn handle(&mut self, inputs: InputBatch) -> AppendGateUpdates {
        let inputs = match inputs {
            InputBatch::Each(inputs) => inputs,
            InputBatch::Call(call) => {
                self.call(|gate| gate.call(call));
                Box::new(core::iter::empty())
            }
        };
        self.effects.send(|push| self.gate.handle_all(inputs, push))
    }

    fn tick(&mut self) -> AppendGateUpdates {
        self.call(DataPlaneAppendGate::tick)
    }

    fn observe(&mut self, event: LogEvent<'_>) {
        if let LogEvent::Appended { entries } = event {
            runtime::report(|| TaskEvent::Appended(entries));
        }
        self.call(|gate| gate.observe(event));
    }

    fn compaction_floor(&self) -> LogIndex {
        self.holds.limit(self.gate.compaction_floor())
    }

    fn held_ticks_max(&self) -> Option<u64> {
        self.gate.held_ticks_max()
    }

    fn compaction_wanted(&self) -> Option<LogIndex> {
        self.gate.compaction_wanted()
    }

    fn compaction_suggested(&self) -> Option<LogIndex> {
        self.gate.compaction_suggested()
    }

    fn prefers_short_log(&self) -> bool {
        self.gate.prefers_short_log()
    }

    fn lacks_space(&self) -> bool {
        self.gate.lacks_space()
    }

    fn snapshot_support(&self) -> SnapshotSupport {
        SnapshotSupport::Provided
    }

    fn is_obstructed(&self) -> bool {
        self.gate.is_obstructed()
    }

    fn begin_turn(&mut self) {
        self.effects.hold();
    }

    fn end_turn(&mut self) {
        self.effects.release();
    }
}
