//! Pending log writes, in order: batches, and resets that wait for the state machine's snapshot.
//!
//! A reset drops entries. If the state machine had not taken over their effects before, the next power cut would lose
//! them. So a reset, and every batch behind it, waits for the installation of the snapshot.

use std::collections::VecDeque;

use blockraft_log::{Anchor, LogWriteBatch};

use crate::effect::Effect;

#[derive(Debug, Default)]
pub(crate) struct LogWrites {
    /// Empty unless the first write is a reset whose installation is under way.
    waiting: VecDeque<LogWrite>,
}

#[derive(Debug)]
enum LogWrite {
    Reset(Anchor),
    Batch(LogWriteBatch),
}

impl LogWrites {
    /// Queues a batch, behind the reset if one is given, and emits the effects that are possible now.
    pub(crate) fn push(&mut self, reset: Option<Anchor>, batch: LogWriteBatch, effects: &mut Vec<Effect>) {
        let is_idle = self.waiting.is_empty();
        self.waiting.extend(reset.map(LogWrite::Reset));
        self.waiting.push_back(LogWrite::Batch(batch));
        if is_idle {
            self.pump(effects);
        }
    }

    /// Records that the state machine has durably installed the snapshot at `anchor`.
    pub(crate) fn installed(&mut self, anchor: Anchor, effects: &mut Vec<Effect>) {
        let is_next = |write: &mut LogWrite| matches!(write, LogWrite::Reset(awaited) if *awaited == anchor);
        if self.waiting.pop_front_if(is_next).is_some() {
            effects.push(Effect::Reset { anchor });
            self.pump(effects);
        }
    }

    pub(crate) fn awaits_installation(&self) -> bool {
        !self.waiting.is_empty()
    }

    fn pump(&mut self, effects: &mut Vec<Effect>) {
        while let Some(write) = self.waiting.pop_front() {
            match write {
                LogWrite::Batch(batch) => effects.push(Effect::Persist(batch)),
                LogWrite::Reset(anchor) => {
                    self.waiting.push_front(LogWrite::Reset(anchor));
                    return effects.push(Effect::Install { anchor });
                }
            }
        }
    }
}
