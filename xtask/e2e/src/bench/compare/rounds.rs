//! The systems of a cell, started together and measured in turn.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use xtask::live::event::Event;
use xtask::live::load::Next;
use xtask::live::network::Network;
use xtask::live::wait;
use xtask::process;

use crate::bench::compare::plan::Cell;
use crate::bench::compare::resource_cost::Counters;
use crate::bench::compare::score::{Round, Score};
use crate::bench::compare::system_under_test::{Servers, SystemUnderTest};
use crate::bench::kind::Kind;
use crate::bench::stage::{PutLoad, Stage};

/// The remaining systems. All servers run while a single system is measured, but the others are idle.
#[derive(Debug)]
pub(crate) struct Rounds<'a> {
    stage: &'a mut Stage,
    cell: Cell,
    /// The deadline for all measurements.
    end: Instant,
    /// The systems in the order of the next round, with their indices in the tables.
    entrants: Vec<(usize, Box<dyn Servers>, Score)>,
    /// How many rounds have begun.
    count: usize,
    /// The systems that dropped out, with the reasons.
    failed: Vec<String>,
}

impl<'a> Rounds<'a> {
    /// Starts all systems and warms them up for a second.
    pub(crate) fn begin(
        stage: &'a mut Stage,
        systems: &[&dyn SystemUnderTest],
        cell: Cell,
        end: Instant,
    ) -> Result<Self> {
        let dir = stage.dir().join(DIRECTORY);
        let mut rounds = Self { stage, cell, end, entrants: Vec::new(), count: 0, failed: Vec::new() };
        fs::create_dir(&dir).with_context(|| format!("can't create {}", dir.display()))?;
        for (index, system) in systems.iter().enumerate() {
            match system.start(&dir.join(index.to_string()), rounds.stage.network) {
                Ok(started) => rounds.entrants.push((index, started, Score::of(system.name()))),
                Err(error) => rounds.failed.push(format!("{}, {cell}: {error:#}", system.name())),
            }
        }
        rounds.each(|stage, started, _| {
            let mut last = None;
            let warm = wait::until(START_TIME_MAX, || {
                let round = measure(stage, started, &dir, cell, 1, BYTES_MAX, end);
                last = round.and_then(|round| Score::default().add(&round)).err();
                last.is_none().then_some(())
            });
            warm.ok_or_else(|| last.take().expect("whoever isn't warm failed")).context("it takes no load")
        });
        Ok(rounds)
    }

    /// Puts so many small blocks into each system.
    pub(crate) fn fill(&mut self, blocks: u64) {
        let dir = self.stage.dir().join(DIRECTORY);
        self.each(|stage, started, _| fill(stage, started, &dir, blocks));
    }

    /// Continues with the same servers in another cell.
    pub(crate) fn move_to(&mut self, cell: Cell) {
        self.cell = cell;
    }

    /// Takes the scores so far, and the systems that dropped out.
    pub(crate) fn take_scores(&mut self) -> (Vec<Score>, Vec<String>) {
        self.entrants.sort_by_key(|(index, ..)| *index);
        let scores = self.entrants.iter_mut().map(|(.., score)| std::mem::replace(score, Score::of(&score.name)));
        (scores.collect(), std::mem::take(&mut self.failed))
    }

    /// Measures each system once, for `seconds`.
    pub(crate) fn measure(&mut self, seconds: u64) {
        let cell = self.cell;
        let end = self.end;
        self.count += 1;
        let steps = self.count;
        let dir = self.stage.dir().join(DIRECTORY);
        // The order changes, so that no system always suffers from the late disk writes of the same predecessor.
        if !self.entrants.is_empty() {
            self.entrants.rotate_left(1);
        }
        self.each(|stage, started, score| {
            // A follower costs a single client more hops than the leader, so an election must not choose the role.
            if cell.clients < MEMBERS {
                started.seat_client(steps)?;
            }
            // Between hosts, a round lasts its full time unless the disk would fill up.
            let bytes_max = if stage.network == Network::Loopback { BYTES_MAX } else { space_for_round(stage)? };
            score.add(&measure(stage, started, &dir, cell, seconds, bytes_max, end)?)
        });
    }

    /// Ends the servers and removes their files. Returns the scores, and the systems that dropped out.
    pub(crate) fn end(mut self) -> Result<(Vec<Score>, Vec<String>)> {
        let scores = self.take_scores();
        self.entrants.clear();
        let dir = self.stage.dir().join(DIRECTORY);
        fs::remove_dir_all(&dir).with_context(|| format!("can't remove {}", dir.display()))?;
        Ok(scores)
    }

    /// Calls `act` for each system in turn. After a failure a system is out, with all its measurements in the cell.
    fn each(&mut self, mut act: impl FnMut(&mut Stage, &mut dyn Servers, &mut Score) -> Result<()>) {
        let Self { stage, cell, entrants, failed, .. } = self;
        entrants.retain_mut(|(_, started, score)| match act(stage, started.as_mut(), score) {
            Ok(()) => true,
            Err(error) => {
                eprintln!("{} is out: {error:#}", score.name);
                failed.push(format!("{}, {cell}: {error:#}", score.name));
                false
            }
        });
    }
}

/// The payload whose three copies, written twice, take at most half of the free space.
fn space_for_round(stage: &Stage) -> Result<u64> {
    let said = process::capture(Command::new("df").args(["--output=avail", "-B1"]).arg(stage.dir()))?;
    let free: u64 = said.split_whitespace().last().unwrap_or_default().parse().context("can't understand `df`")?;
    if free / 12 < BYTES_MAX {
        bail!("the disk is nearly full: choose another --dir, or fewer --repeats, lengths or --clients");
    }
    Ok(free / 12)
}

/// Puts so many small blocks, and waits until the servers have written them to `dir`.
pub(super) fn fill(stage: &mut Stage, started: &dyn Servers, dir: &Path, blocks: u64) -> Result<()> {
    stage.fill(&started.target(), blocks, FILLING_CLIENTS)?;
    Counters::settled(&started.processes(), dir).map(drop)
}

/// Runs one load, and reads the counters of the servers and of the disk below `dir` around it.
pub(super) fn measure(
    stage: &mut Stage,
    started: &dyn Servers,
    dir: &Path,
    cell: Cell,
    seconds: u64,
    bytes_max: u64,
    end: Instant,
) -> Result<Round> {
    let load = PutLoad {
        block_bytes: cell.block_bytes,
        clients: cell.clients,
        seconds: Some(seconds),
        bytes_max: (cell.kind == Kind::Put).then_some(bytes_max),
    };
    let left = || end.saturating_duration_since(Instant::now());
    let premade_bytes = seconds.saturating_mul(PREMADE_BYTES_PER_SECOND);
    let mut words = started.target().to_vec();
    words.extend(["--premade-bytes".into(), premade_bytes.to_string().into(), "--warm-up".into()]);
    let run = stage.run_on(&words, cell.kind, load)?;
    // The counters start at the first event. By then new blocks are hashed, and required blocks are put.
    let first = run.next(left());
    let ids = started.processes();
    let before = Counters::read(&ids, dir)?;
    let mut events = Vec::new();
    while let Next::Event(event) = run.next(left()) {
        events.push(event);
    }
    events.extend(run.finish(left())?);
    let after = Counters::settled(&ids, dir)?;
    if !matches!(first, Next::Event(Event::Started { .. })) {
        bail!("the load generator did not start");
    }
    Ok(Round { events, before, after })
}

const DIRECTORY: &str = "compare";
const MEMBERS: u32 = 3;

/// With 1,024 clients, puts into etcd fail.
const FILLING_CLIENTS: u32 = 128;

/// The bytes of new blocks that are hashed in advance, for each measured second.
const PREMADE_BYTES_PER_SECOND: u64 = 250 << 20;

/// The most bytes that a measurement may put, however fast the disk.
pub(crate) const BYTES_MAX: u64 = 1 << 30;

/// How long a system may take until it accepts puts.
const START_TIME_MAX: Duration = Duration::from_secs(30);
