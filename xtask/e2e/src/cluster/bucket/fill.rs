//! The stages that put the data: under leader kills, beside a stopped member, and during an outage of the bucket.

use std::fs;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use xtask::live::{number_format, wait};

use crate::cluster::bucket::check::{BucketControl, Check};
use crate::cluster::bucket::data::{Data, Got};
use crate::cluster::bucket::fixture::{BucketFixture, LEVEL_TIME_MAX, mib};
use crate::proxy::Outage;
use crate::s3::content::BLOCK_BYTES;

/// Kills the leader in the middle of a command, several times. No put may fail.
pub(crate) fn under_kills(fixture: &mut BucketFixture<'_>, blocks: u64) -> Result<()> {
    for _ in 0..KILLS {
        let numbers = next(fixture, blocks / KILLS);
        let begun = Instant::now();
        let leader = fixture.members.leader(LEVEL_TIME_MAX)?;
        let moment = numbers.start + blocks / KILLS / 4 + fixture.rng.below(blocks / KILLS / 2);
        let kills = numbers.clone().inspect(|number| {
            if *number == moment {
                fixture.members.kill(leader);
            }
        });
        fixture.data.put(kills).context("while the leader was killed")?;
        let pace = pace(&numbers, begun);
        fixture.members.start(leader)?;
        fixture.members.level(LEVEL_TIME_MAX)?;
        fixture.passed(&format!("{pace}; the leader, node {}, was killed on the way", leader + 1))?;
    }
    Ok(())
}

/// Stops a follower, and starts the follower again under further puts. No put may fail.
pub(crate) fn beside_laggard(fixture: &mut BucketFixture<'_>, blocks: u64) -> Result<()> {
    let laggard = (fixture.members.leader(LEVEL_TIME_MAX)? + 1) % fixture.members.count();
    ensure!(fixture.members.node(laggard).is_some(), "the follower doesn't run");
    fixture.members.stop(laggard)?;
    let log = fixture.members.log(laggard);
    let snapshots = || fs::read_to_string(&log).map(|log| log.matches("installed_snapshot").count());
    let before = snapshots()?;
    let numbers = next(fixture, blocks);
    let begun = Instant::now();
    let moment = numbers.end - blocks / 8;
    fixture.data.put(numbers.start..moment).context("while a member was stopped")?;
    fixture.members.start(laggard)?;
    fixture.data.put(moment..numbers.end).context("while a member caught up")?;
    let pace = pace(&numbers, begun);
    fixture.members.level(LEVEL_TIME_MAX)?;
    let snapshots = snapshots()? - before;
    fixture.passed(&format!("{pace}; node {} missed 7/8, and installed snapshots: {snapshots}", laggard + 1))?;
    ensure!(snapshots > 0, "the stopped member needed no snapshot");
    Ok(())
}

/// Cuts the bucket off for `time`, under puts and reads. Then puts all of the `blocks` that are still missing.
pub(crate) fn through_outage(fixture: &mut BucketFixture<'_>, blocks: u64, time: Duration) -> Result<()> {
    let numbers = next(fixture, blocks);
    let known = fixture.data.clone();
    if fixture.control == Some(BucketControl::DeletedBlock) {
        fixture.data.delete(&[0])?;
    }
    let proxy = fixture.proxy;
    let end = Instant::now() + time;
    proxy.fail_after(0, Outage::Cut);
    let (errors, reads) = thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let reads = read_without_bucket(&known, end);
            proxy.repair();
            reads
        });
        let errors = fixture.data.offer(IMPATIENT, numbers.clone().take_while(|_| Instant::now() < end));
        (errors, reader.join())
    });
    let errors = errors?;
    let failed_reads = reads.ok().context("lost track of the reader")?.context(Check::Outage)?;
    if let Some(error) = errors.iter().find(|error| !LACK_OF_SPACE.iter().any(|words| error.contains(words))) {
        bail!("a put failed during the outage, and not for lack of room: {error}");
    }
    fixture.data.tenant.drain()?;
    fixture.passed(&format!(
        "outage of {}: {} taken, {} puts refused for lack of room, {failed_reads} cold gets failed, all blocks present; \
         no backlog {} later",
        number_format::time(time),
        mib(fixture.data.bytes() - known.bytes()),
        errors.len(),
        number_format::time(end.elapsed()),
    ))?;
    let missing: Vec<u64> = numbers.filter(|number| !fixture.data.live.contains_key(number)).collect();
    let begun = Instant::now();
    if !missing.is_empty() {
        fixture.data.put(missing.iter().copied()).context("without any fault")?;
    }
    fixture.passed(&format!("{} without faults", pace(&(0..missing.len() as u64), begun)))
}

/// Asks for all blocks, and gets the oldest and the newest until `end`. Returns the number of failed gets.
fn read_without_bucket(known: &Data, end: Instant) -> Result<u64> {
    known.find_all()?;
    let numbers = known.live.keys().copied().collect::<Vec<_>>();
    let mut failed = 0;
    for (node, age) in (1..=3).cycle().zip(0..numbers.len()) {
        let flags = format!("--node {node} --timeout 3");
        for number in [numbers[age], numbers[numbers.len() - 1 - age]] {
            failed += u64::from(matches!(known.get(&flags, &[number])?, Got::Failure(_)));
        }
        wait::pause(end.saturating_duration_since(Instant::now()).min(Duration::from_secs(1)));
        if end <= Instant::now() {
            break;
        }
    }
    ensure!(failed > 0, "no get needed the bucket");
    Ok(failed)
}

/// The numbers of so many new blocks.
pub(crate) fn next(fixture: &mut BucketFixture<'_>, blocks: u64) -> Range<u64> {
    fixture.fresh.start += blocks;
    fixture.fresh.start - blocks..fixture.fresh.start
}

fn pace(numbers: &Range<u64>, begun: Instant) -> String {
    format!("put {} in {}", mib((numbers.end - numbers.start) * BLOCK_BYTES), number_format::time(begun.elapsed()))
}

const KILLS: u64 = 3;

/// A client repeats a refused put until the time is over, so a short outage needs a short time to show refusals.
const IMPATIENT: &str = "--timeout 10";

/// The words of a refusal by a full node, and by a node with full peers.
const LACK_OF_SPACE: [&str; 2] = ["a disk is full", "not enough members have made the block durable"];
