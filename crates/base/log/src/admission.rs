//! Checks the batches of a persist call, one group at a time, before any batch is written.

use blockraft_types::LogIndex;

use crate::batch::LogWriteBatch;
use crate::state::{Anchor, InvalidLogChange, LogState};

/// Validates a group's batches, and computes the state that its log will have once they are written.
///
/// A store creates this from the group's current state, passes the batches to `admit` in order, writes them, and only
/// then adopts the result of [`into_state`](Self::into_state). If the store fails earlier, it drops this value, and the
/// log is unchanged.
#[derive(Debug)]
pub struct BatchValidator {
    state: LogState,
    /// The positions and chain hashes of the entries validated so far and not truncated since, in order. They aren't
    /// written yet, so the store can't look them up.
    fresh: Vec<Anchor>,
    truncated_from: Option<LogIndex>,
}

impl BatchValidator {
    /// Creates a validator for one group, starting from the current `state` of the group's log.
    #[must_use]
    pub const fn new(state: LogState) -> Self {
        Self { state, fresh: Vec::new(), truncated_from: None }
    }

    /// Validates the next batch, and applies it to the pending state.
    ///
    /// `stored` looks up an already written entry (or the log's anchor) by index, and is called at most once.
    ///
    /// # Errors
    ///
    /// The outer error comes from `stored`; the inner error means that the batch is not a valid change to the log.
    /// After an error, `self` is partly updated and must be dropped.
    pub fn admit<E>(
        &mut self,
        batch: &LogWriteBatch,
        stored: impl FnOnce(LogIndex) -> Result<Anchor, E>,
    ) -> Result<Result<(), InvalidLogChange>, E> {
        let truncation = match batch.truncate_from.map(|from| self.state.last_index_before(from)) {
            None | Some(Ok(None)) => None,
            Some(Ok(Some(index))) => Some(index),
            Some(Err(invalid_change)) => return Ok(Err(invalid_change)),
        };
        if let Some(index) = truncation {
            self.fresh.retain(|entry| entry.position.index <= index);
            let last = match self.fresh.last() {
                Some(entry) if entry.position.index == index => *entry,
                _ => stored(index)?,
            };
            self.state.truncate(last);
            let from = index.next();
            self.truncated_from = Some(self.truncated_from.map_or(from, |lowest| lowest.min(from)));
        }
        Ok(self.admit_rest(batch))
    }

    fn admit_rest(&mut self, batch: &LogWriteBatch) -> Result<(), InvalidLogChange> {
        if let Some(hard_state) = batch.hard_state {
            self.state.set_hard_state(hard_state)?;
        }
        for entry in &batch.entries {
            self.state.append(entry)?;
            self.fresh.push(self.state.last);
        }
        Ok(())
    }

    /// The lowest index from which a validated batch truncates the log, if any batch does.
    #[must_use]
    pub const fn truncated_from(&self) -> Option<LogIndex> {
        self.truncated_from
    }

    /// The log's state after all batches validated so far.
    #[must_use]
    pub const fn state(&self) -> &LogState {
        &self.state
    }

    /// Returns the log's state after all validated batches, for the store to adopt once they are durable.
    #[must_use]
    pub fn into_state(self) -> LogState {
        self.state
    }
}
