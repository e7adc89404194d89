//! Groups the writes of a busy node into rounds.
//!
//! Messages, wake-ups and syncs cost about as much for one small write as for dozens. So under load, a round begins
//! when the earlier rounds have ended and their callers have had a moment to bring their next writes. A few concurrent
//! writes never wait.

use core::time::Duration;

use blockraft_catalog::{AnyCommand, Command, DagCommand, Request};

use crate::member::freshness::MonotonicTime;

/// Decides when the next round begins.
#[derive(Clone, Debug, Default)]
pub struct WriteRoundSchedule {
    /// The writes in rounds that haven't ended.
    open: usize,
    /// Incremented when rounds take too long, so that those rounds are no longer counted as open.
    epoch: u64,
    /// When the last round began.
    begun: Duration,
    /// The open writes at that time.
    writes: usize,
    /// Set once the earlier rounds have ended: the number of writes to expect, and how long to wait for them.
    expected: Option<(usize, Duration)>,
}

/// Writes of a round, to be [ended](WriteRoundSchedule::end) once.
#[derive(Clone, Copy, Debug)]
pub struct InFlightRoundWrites {
    epoch: u64,
    writes: usize,
}

impl WriteRoundSchedule {
    /// Until when the next round waits; `None` if the round is due. `waiting` has the writes of each caller, and zero for a
    /// caller that must not wait. Ask again after each new caller, and after the end of each round.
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

    /// Ends a round.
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

/// Blocks of at most this length share rounds, transfers and writes to the store.
pub const SMALL_BYTES_MAX: usize = 16 << 10;

/// Fewer concurrent writes don't wait for each other.
pub const WRITES_MIN: usize = 4;

/// With this many writes waiting, a new round starts although earlier rounds are still open.
pub const WRITES_MAX: usize = 256;

/// How long a round may hold up the next.
pub const WAIT_MAX: Duration = Duration::from_millis(20);

/// The callers of a round get as much time for their next writes as the round took, up to this limit.
pub const LINGER_MAX: Duration = Duration::from_millis(4);

/// The resolution of the runtime's timer. After a quicker round, the next begins at once.
const LINGER_MIN: Duration = Duration::from_millis(1);
