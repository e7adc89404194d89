//! Groups the writes of a busy node into batches, called rounds.
//!
//! Messages, wake-ups and syncs cost about as much for one small write as for dozens. So under load, a round begins
//! only when the earlier rounds have finished and their callers have had a moment to submit their next writes. With
//! only a few concurrent writes, none waits.

use core::time::Duration;

use blockraft_catalog::{AnyCommand, Command, DagCommand, Request};

use crate::member::freshness::MonotonicTime;

/// Decides when the next round (a batch of concurrent writes) is submitted.
#[derive(Clone, Debug, Default)]
pub struct WriteRoundSchedule {
    /// The number of writes in rounds that haven't finished.
    open: usize,
    /// Incremented when rounds take too long, so that those rounds are no longer counted as open.
    epoch: u64,
    /// When the last round began.
    begun: Duration,
    /// The value of `open` just after the last round began.
    writes: usize,
    /// The number of writes to expect for the next round, and the deadline for them. Set once the earlier rounds have
    /// finished.
    expected: Option<(usize, Duration)>,
}

/// A round of writes in flight. It must be [ended](WriteRoundSchedule::end) exactly once.
#[derive(Clone, Copy, Debug)]
pub struct InFlightRoundWrites {
    epoch: u64,
    writes: usize,
}

impl WriteRoundSchedule {
    /// Returns the time until which the next round should wait for more writes; `None` if it should begin now.
    /// `waiting` yields each caller's number of writes, or zero for a caller that must not wait. Call again whenever a
    /// caller arrives or a round ends.
    pub fn wait(
        &mut self,
        MonotonicTime(now): MonotonicTime,
        waiting: impl Iterator<Item = usize>,
    ) -> Option<MonotonicTime> {
        let (writes, is_urgent) =
            waiting.fold((0, false), |(sum, is_urgent), writes| (sum + writes, is_urgent || writes == 0));
        if self.open > 0 && self.begun + WAIT_MAX <= now {
            (self.open, self.writes, self.epoch) = (0, 0, self.epoch + 1);
        }
        let (load, whole, until) = if self.open == 0 {
            let took = now.saturating_sub(self.begun);
            let until = if took < LINGER_MIN { now } else { now + took.min(LINGER_MAX) };
            let (expected, until) = *self.expected.get_or_insert((self.writes + writes, until));
            (expected, expected.min(WRITES_MAX), until)
        } else {
            (self.open + writes, WRITES_MAX, self.begun + WAIT_MAX)
        };
        (!is_urgent && load >= WRITES_MIN && writes < whole && now < until).then_some(MonotonicTime(until))
    }

    /// Begins a round with the given number of writes.
    pub const fn begin(&mut self, MonotonicTime(now): MonotonicTime, writes: usize) -> InFlightRoundWrites {
        self.open += writes;
        self.begun = now;
        self.writes = self.open;
        self.expected = None;
        InFlightRoundWrites { epoch: self.epoch, writes }
    }

    /// Records that a round has finished, so that its writes no longer count as open.
    pub const fn end(&mut self, round: InFlightRoundWrites) {
        if round.epoch == self.epoch {
            self.open = self.open.saturating_sub(round.writes);
        }
    }
}

/// The number of writes that a request counts as: one for a small put, its pin or a delete, otherwise zero. Other
/// commands never wait for a round.
#[must_use]
pub fn writes_of(request: &Request) -> usize {
    match request.command {
        AnyCommand::Basic(Command::Put { length, .. }) => usize::from(length as usize <= SMALL_BYTES_MAX),
        AnyCommand::Basic(Command::Delete { .. }) => 1,
        AnyCommand::Dag(DagCommand::Request(ref command)) => usize::from(command.pins_leaf()),
        _ => 0,
    }
}

/// The maximum size in bytes of a block that is batched with others: in write rounds, network transfers and writes to
/// the store.
pub const SMALL_BYTES_MAX: usize = 16 << 10;

/// The minimum number of concurrent writes at which they are delayed to form a batch.
pub const WRITES_MIN: usize = 4;

/// With this many writes waiting, a new round starts although earlier rounds are still open.
pub const WRITES_MAX: usize = 256;

/// The maximum time that an unfinished round of writes may delay the next round.
pub const WAIT_MAX: Duration = Duration::from_millis(20);

/// The maximum time to wait, after a round of writes has finished, for its callers' next writes. Below this limit, the
/// wait is as long as the round took.
pub const LINGER_MAX: Duration = Duration::from_millis(4);

/// The minimum wait for more writes, which is the resolution of the runtime's timer. If a round took less time, the
/// next one begins at once.
const LINGER_MIN: Duration = Duration::from_millis(1);
