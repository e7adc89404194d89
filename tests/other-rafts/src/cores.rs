//! The cost of the algorithm alone: three members in one thread, with logs in memory and no network.

pub(crate) mod ours;
pub(crate) mod raft;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

/// A group of three members, driven by a single thread.
pub(crate) trait Members: Sized {
    /// Starts a group with the first member as leader.
    fn start() -> Result<Self>;

    /// Hands commands to the leader in a single call.
    fn propose(&mut self, commands: Vec<Vec<u8>>) -> Result<()>;

    /// Lets each member with new input finish all resulting work, then delivers every sent message.
    fn round(&mut self) -> Result<()>;

    /// The number of commands that every member has applied.
    fn applied(&self) -> u64;

    /// Drops the entries that every member has applied from all logs.
    fn compact(&mut self) -> Result<()>;
}

/// The end of a measurement.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Until {
    Passed(Duration),
    #[cfg_attr(not(test), expect(dead_code, reason = "tests count instead of waiting"))]
    Applied(u64),
}

/// Keeps `clients` commands in flight, and returns how many a second were applied by all three members.
pub(crate) fn measure<M: Members>(members: &mut M, clients: u64, until: Until) -> Result<f64> {
    let started = Instant::now();
    let mut proposed = 0;
    let mut applied = 0;
    let mut compacted = 0;
    let mut rounds = 0_u64;
    let is_over = |applied, rounds: u64| match until {
        // Reading the clock costs as much as a command, and so happens only now and then.
        Until::Passed(time) => rounds.is_multiple_of(64) && time <= started.elapsed(),
        Until::Applied(count) => count <= applied,
    };
    while !is_over(applied, rounds) {
        let wanted = applied + clients;
        if proposed < wanted {
            members.propose((proposed..wanted).map(command).collect())?;
            proposed = wanted;
        }
        applied = advance(members, applied)?;
        if applied - compacted >= COMPACTED_ENTRIES {
            members.compact()?;
            compacted = applied;
        }
        rounds += 1;
    }
    let rate = applied as f64 / started.elapsed().as_secs_f64();
    while applied < proposed {
        applied = advance(members, applied)?;
    }
    ensure!(applied == proposed, "{applied} commands were applied and {proposed} proposed");
    Ok(rate)
}

/// Calls `round` until more than `applied` commands are applied.
fn advance<M: Members>(members: &mut M, applied: u64) -> Result<u64> {
    for _ in 0..STILL_ROUNDS_MAX {
        members.round()?;
        if applied < members.applied() {
            return Ok(members.applied());
        }
    }
    bail!("no member applies command {applied}")
}

fn command(number: u64) -> Vec<u8> {
    let mut command = vec![0; COMMAND_BYTES];
    command[..8].copy_from_slice(&number.to_le_bytes());
    command
}

/// The state machine: counts commands, and accepts only the next number.
#[derive(Debug, Default)]
pub(crate) struct Count(u64);

impl Count {
    fn apply(&mut self, command: &[u8]) -> Result<()> {
        let number = command.first_chunk().context("a command begins with its number")?;
        let expected = self.0;
        let found = u64::from_le_bytes(*number);
        ensure!(found == expected, "command {found} came in the place of {expected}");
        self.0 += 1;
        Ok(())
    }
}

/// The length of a small command of a store.
const COMMAND_BYTES: usize = 48;

/// Rounds in which a healthy group applies a command: an append, the response, and the commit notification take a round
/// each.
const STILL_ROUNDS_MAX: u32 = 16;

/// The number of entries after which the logs are compacted.
const COMPACTED_ENTRIES: u64 = 4_096;

/// The most bytes of commands in a message.
const APPEND_BYTES_MAX: u64 = 1 << 20;

/// The most appends in flight to a follower.
const APPENDS_MAX: usize = 256;

#[cfg(test)]
mod tests;
