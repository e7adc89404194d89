//! Limits the commands of each kind that are in flight, so that a costly kind isn't admitted at the price of a cheap
//! one.
//!
//! An application takes many commands in one call, so the time of a single command is unknown. But if the state machine has
//! recently worked for S seconds and applied N commands of one kind for this member, then S / N is an upper bound for their cost.
//! All members divide the same S, so together they send no more of one kind than fits the time that each allows itself. While the
//! mix of commands is steady, that is more than their windows admit.

use core::time::Duration;
use std::collections::BTreeMap;

use tokio::time::Instant;

/// A digest of a command's outermost enum variants.
pub(crate) type CommandKind = u64;

/// A number of commands for each kind.
#[derive(Debug, Default)]
pub(crate) struct CommandKindCounts(BTreeMap<CommandKind, usize>);

/// Upper bounds for the cost of each command kind, derived from recent applies.
#[derive(Debug)]
pub(crate) struct CommandKindCosts {
    /// The request timeout, which is also the time constant of the exponential decay of older measurements.
    request_timeout: Duration,
    updated: Option<Instant>,
    /// The time recently spent applying the commands of all members, as an exponentially decaying sum in seconds.
    seconds: f64,
    /// The number of recently applied commands that this member sent, by kind.
    applied: BTreeMap<CommandKind, f64>,
}

impl CommandKindCounts {
    pub(crate) fn add(&mut self, kinds: impl Iterator<Item = CommandKind>) {
        kinds.for_each(|kind| *self.0.entry(kind).or_default() += 1);
    }

    pub(crate) fn of(&self, kind: CommandKind) -> usize {
        self.0.get(&kind).copied().unwrap_or(0)
    }
}

impl CommandKindCosts {
    pub(crate) const fn new(request_timeout: Duration) -> Self {
        Self { request_timeout, updated: None, seconds: 0.0, applied: BTreeMap::new() }
    }

    /// Records that an apply call of the state machine took `time`, and decays the older measurements.
    pub(crate) fn worked(&mut self, time: Duration, now: Instant) {
        let age = self.updated.replace(now).map_or(Duration::ZERO, |updated| now.saturating_duration_since(updated));
        let weight = (-age.div_duration_f64(self.request_timeout)).exp();
        // Cap the time at the request timeout: a longer apply call may have been blocked by a read, and a command that
        // really costs that much is only ever sent alone anyway.
        self.seconds = self.seconds * weight + time.min(self.request_timeout).as_secs_f64();
        self.applied.retain(|_, commands| {
            *commands *= weight;
            *commands >= FORGOTTEN_BELOW
        });
    }

    /// Records how many commands of each kind in the last apply call were submitted at this member.
    pub(crate) fn applied(&mut self, counts: &CommandKindCounts) {
        for (kind, commands) in &counts.0 {
            *self.applied.entry(*kind).or_default() += *commands as f64;
        }
    }

    /// Returns how much apply time the in-flight commands of one kind may need, for a client request with `time_left`
    /// before its timeout.
    ///
    /// With few recent measurements, it isn't known yet what the other `members` are sending, so an equal share is
    /// reserved for each.
    pub(crate) fn time_allowed(&self, time_left: Duration, members: usize) -> Duration {
        let history = self.seconds / (self.request_timeout.as_secs_f64() * FULL_HISTORY);
        time_left.min(self.request_timeout).mul_f64(WORK_MAX * history.min(1.0).max(1.0 / members as f64))
    }

    /// Whether a client request with `commands` commands of `kind`, plus the `under_way` ones already in flight, can be
    /// applied within `time`.
    ///
    /// A request is always admitted if none of that kind is in flight, since that is how the kind's cost gets measured.
    pub(crate) fn admits(&self, kind: CommandKind, under_way: usize, commands: usize, time: Duration) -> bool {
        let fits = |applied: &f64| (under_way + commands) as f64 * self.seconds <= time.as_secs_f64() * applied;
        under_way == 0 || self.applied.get(&kind).is_some_and(fits)
    }
}

/// The fraction of a client request's remaining time that applying the commands of one kind may take. The rest is
/// reserved for the request's transit.
const WORK_MAX: f64 = 0.75;

/// The measurements count as representative once they cover this much apply time, as a fraction of the request timeout.
/// They then include a batch from every member that writes.
const FULL_HISTORY: f64 = 0.5;

/// A command kind's measurements are discarded once its decayed count of applied commands falls below this value.
const FORGOTTEN_BELOW: f64 = 0.01;
