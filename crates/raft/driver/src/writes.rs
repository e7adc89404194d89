//! Pending log writes, in order: batches, and log resets that wait for the state machine to install a snapshot.
//!
//! A reset drops the log's entries. If the snapshot that replaces them weren't durable yet, a power cut would lose
//! their effects. So a reset, and every batch after it, waits until the snapshot is installed.

use std::collections::VecDeque;

use blockraft_log::{Anchor, LogWriteBatch};

use crate::effect::Effect;

#[derive(Debug, Default)]
pub(crate) struct LogWrites {
    /// The blocked writes. Empty unless the first is a reset whose snapshot is still being installed.
    waiting: VecDeque<LogWrite>,
}

#[derive(Debug)]
enum LogWrite {
    Reset(Anchor),
    Batch(LogWriteBatch),
}

impl LogWrites {
    /// Queues a log reset, if given, and then `batch`. Adds the effects that can be performed now to `effects`.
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
