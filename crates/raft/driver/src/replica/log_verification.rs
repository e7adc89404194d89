//! Checks the local log when a leader's digest contradicts the log.

use blockraft_core::ConsensusAlarm;

use crate::contradiction::{LogCheckResult, LogContradiction};
use crate::effect::{Effect, LogReadId, RangeResult};
use crate::gate::AppendGate;
use crate::log_verification::LogVerificationStep;
use crate::replica::Replica;

impl<G: AppendGate> Replica<G> {
    /// Starts verifying the local log if `alarm` reports a digest conflict. Does nothing if the conflicting entry isn't
    /// durable yet, since the leader will send it again.
    pub(super) fn begin_verification(&mut self, alarm: ConsensusAlarm) {
        let ConsensusAlarm::ChainMismatch { from, position, ours, theirs } = alarm else { return };
        if self.durable < position.index {
            return;
        }
        let contradiction = LogContradiction { from, position, ours, theirs, finding: LogCheckResult::Intact };
        let begun = self.verification.begin(self.ranges.next_request(), contradiction, self.ranges.anchor());
        self.inquire(begun);
    }

    /// Continues the log verification with `result`, if `request` was its read.
    pub(super) fn continue_verification(&mut self, request: LogReadId, result: &RangeResult) {
        let next_step = self.verification.read(request, result);
        self.inquire(next_step);
    }

    fn inquire(&mut self, progress: Option<LogVerificationStep>) {
        match progress {
            Some(LogVerificationStep::Read { request, first, last }) => {
                self.effects.push(Effect::ReadEntries { request, first, last, bytes_max: READ_BYTES });
            }
            Some(LogVerificationStep::Over(contradiction)) => self.effects.push(Effect::Contradicted(contradiction)),
            None => {}
        }
    }
}

/// Maximum bytes of entries per log read during a verification.
const READ_BYTES: u64 = 4 << 20;
