//! The crash test: a child process puts and deletes blocks until it is killed, and no acknowledged write may be lost.
//!
//! The test is for stores that keep blocks on disk, and has two halves: the child calls [`write_until_killed`], and the
//! parent calls [`kill_and_check`]. Data that the process had handed to the operating system survives a kill, so the
//! test says nothing about power cuts.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::sync::Arc;

use futures::executor::block_on;
use futures::future::join_all;

use crate::block::Block;
use crate::hash::HashCode;
use crate::store::{BlockStore, Lookup};
use crate::suite::{OpenFailure, StoreContractViolation};

/// The results of a crash test without violations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CrashTestReport {
    /// How many times the child was killed.
    pub kills: u64,
    /// The number of acknowledged puts whose block was present when the store was reopened after a kill.
    pub kept: u64,
    /// The number of acknowledged deletes whose block was absent when the store was reopened after a kill.
    pub gone: u64,
}

/// In the child: puts and deletes blocks, four at a time, and reports acknowledged writes on standard output.
///
/// Returns only if the store fails.
pub fn write_until_killed(store: &Arc<dyn BlockStore>, round: u64) {
    say("");
    block_on(join_all((0..WRITERS).map(|writer| write_on(&**store, round * BLOCKS_PER_ROUND + writer))));
}

async fn write_on(store: &dyn BlockStore, first: u64) {
    for n in (first..).step_by(WRITERS as usize) {
        if store.put(numbered(n)).await.is_err() {
            return;
        }
        say(&format!("put {n}"));
        if n % 3 == 0 {
            say(&format!("try {n}"));
            if store.delete(*numbered(n).multihash()).await.is_err() {
                return;
            }
            say(&format!("del {n}"));
        }
    }
}

/// In the parent: runs the command `child` for `rounds` times, kills each process after some acknowledgements, opens
/// the store and checks all writes acknowledged so far.
///
/// # Errors
///
/// The first [`StoreContractViolation`]. A child that can't be started, or a store that doesn't open, is a violation too.
pub fn kill_and_check(
    rounds: u64,
    mut child: impl FnMut(u64) -> Command,
    mut open: impl FnMut() -> Result<Arc<dyn BlockStore>, OpenFailure>,
) -> Result<CrashTestReport, StoreContractViolation> {
    let mut acknowledged = BTreeMap::new();
    let mut survived = CrashTestReport::default();
    for round in 0..rounds {
        // Vary the moment of the kill, so that it hits both a child's startup and its steady state.
        let lines = 1 + (round * 37) % 211;
        run_until(child(round), lines, &mut acknowledged).map_err(|error| broken(round, &error))?;
        survived.kills += 1;
        let store = open().map_err(|error| broken(round, &error))?;
        let mut kept = 0;
        let mut gone = 0;
        for (n, last_report) in &acknowledged {
            let found = block_on(store.get(*numbered(*n).multihash())).map_err(|error| broken(round, &error))?;
            match (last_report, found) {
                (ChildProcessBlockReport::Put, Lookup::Present(_)) => kept += 1,
                (ChildProcessBlockReport::Deleted, Lookup::Absent) => gone += 1,
                (ChildProcessBlockReport::Trying, Lookup::Present(_) | Lookup::Absent) => {}
                (last_report, found) => {
                    return Err(broken(round, &format!("block {n}: it was {last_report:?}, and is {found:?}")));
                }
            }
        }
        survived.kept = kept;
        survived.gone = gone;
    }
    Ok(survived)
}

/// The last operation that the child process reported for a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChildProcessBlockReport {
    Put,
    Trying,
    Deleted,
}

fn run_until(
    mut command: Command,
    lines: u64,
    acknowledged: &mut BTreeMap<u64, ChildProcessBlockReport>,
) -> io::Result<()> {
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let mut heard = 0;
    let mut line = String::new();
    let mut output = BufReader::new(output);
    // Ignore a final line without a newline: the kill truncated it, so its block number may be incomplete.
    while output.read_line(&mut line)? > 0 && line.ends_with('\n') {
        if let Some((n, last_report)) = parse(line.trim_end()) {
            acknowledged.insert(n, last_report);
            heard += 1;
            if heard == lines {
                child.kill()?;
            }
        }
        line.clear();
    }
    child.wait()?;
    if heard < lines { Err(io::Error::other("the child ended before it was killed")) } else { Ok(()) }
}

fn parse(line: &str) -> Option<(u64, ChildProcessBlockReport)> {
    let (verb, n) = line.split_once(' ')?;
    let last_report = match verb {
        "put" => ChildProcessBlockReport::Put,
        "try" => ChildProcessBlockReport::Trying,
        "del" => ChildProcessBlockReport::Deleted,
        _ => return None,
    };
    Some((n.parse().ok()?, last_report))
}

fn say(line: &str) {
    let mut output = io::stdout().lock();
    // An error only means that the parent has stopped reading: it is about to kill this process.
    let _ = writeln!(output, "{line}").and_then(|()| output.flush());
}

fn numbered(n: u64) -> Block {
    Block::hash(HashCode::Blake3, n.to_le_bytes().repeat(1 + (n as usize * 131) % 2_000))
}

fn broken(round: u64, found: &dyn std::fmt::Display) -> StoreContractViolation {
    StoreContractViolation { check: "what was acknowledged survives a kill", found: format!("round {round}: {found}") }
}

const WRITERS: u64 = 4;
const BLOCKS_PER_ROUND: u64 = 1_000_000;
