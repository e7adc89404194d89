//! A node that joins a store of small blocks while a client writes at half of the full rate.

use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use xtask::live::members::Members;
use xtask::live::wait;
use xtask::process;

use crate::bench::row::Row;
use crate::bench::stage::{LOAD_TIME_MAX, START_TIME_MAX, Stage};

/// Fails unless the new node needs a snapshot, and becomes a voter within `seconds_max`.
pub(crate) fn measure(stage: &Stage, blocks: u64, seconds_max: u64) -> Result<()> {
    let settings = format!("log_bytes_max = {}", (blocks * LOG_BYTES_PER_BLOCK).max(64 << 10));
    println!("\njoin: three nodes with {blocks} blocks of 1 KiB, filled with {settings}; writes by `{PUT}`");
    let mut members = stage.form()?;
    members.settings(&settings)?;
    members.elect(START_TIME_MAX)?;
    let begun = Instant::now();
    put(stage.command(members.dir()), 0..blocks, f64::INFINITY)?;
    let full = blocks as f64 / begun.elapsed().as_secs_f64();
    Row::new("full rate, during the fill", full, "blocks/s").print();

    // The short log only stands in for the age of a cluster. The join runs with the default settings.
    members.present().into_iter().for_each(|index| members.kill(index));
    members.settings("")?;
    members.start_all()?;
    members.level(START_TIME_MAX)?;
    let index = members.join()?;
    let command = stage.command(members.dir());
    let ended = AtomicBool::new(false);
    let numbers = (blocks..u64::MAX).take_while(|_| !ended.load(Ordering::Relaxed));
    thread::scope(|scope| {
        let writer = scope.spawn(|| put(command, numbers, full / 2.0));
        let joined = catch_up(&mut members, index, blocks, full, seconds_max);
        ended.store(true, Ordering::Relaxed);
        joined.and(writer.join().ok().context("lost track of the writer")?)
    })?;
    let fallen = members.fallen();
    ensure!(fallen.is_empty(), "{}", fallen.join("; "));
    Ok(())
}

/// Starts and promotes the new node. The rates come from the nodes' block counts, and are printed after a failure too.
fn catch_up(members: &mut Members, index: usize, blocks: u64, full: f64, seconds_max: u64) -> Result<()> {
    let begun = Instant::now();
    members.start(index)?;
    let promoted = members.promote(index, Duration::from_secs(seconds_max));
    if promoted.is_ok() {
        Row::new("until the new node is promoted", begun.elapsed().as_secs_f64(), "s").print();
    }
    let reports = members.status()?;
    let seconds = begun.elapsed().as_secs_f64();
    let most = reports.iter().map(|report| report.blocks).max().unwrap_or(0);
    let joined = reports.iter().find(|report| report.node == index as u64 + 1).map_or(0, |report| report.blocks);
    let written = most.saturating_sub(blocks) as f64 / seconds;
    Row::new("writer's rate", written, "blocks/s").print();
    Row::new("writer's rate / full rate, aimed at 0.5", written / full, "times").print();
    Row::new(format!("join rate, with {joined} of {most} blocks"), joined as f64 / seconds, "blocks/s").print();
    Row::new("join rate / full rate", joined as f64 / seconds / full, "times").print();
    let logs = (0..index).filter_map(|giver| fs::read_to_string(members.log(giver)).ok());
    let snapshots: usize = logs.map(|log| log.matches("gives_snapshot").count()).sum();
    println!("  snapshots given: {snapshots}");
    promoted?;
    ensure!(snapshots > 0, "the new node needed no snapshot: raise --small-blocks");
    Ok(())
}

/// Puts a distinct block for each number, at most `rate` blocks a second on average.
fn put(mut command: Command, mut numbers: impl Iterator<Item = u64>, rate: f64) -> Result<()> {
    let mut batch = vec![0; 64 << 10];
    SplitMix64::seed_from_u64(0).fill_bytes(&mut batch);
    let mut child = command.args(PUT.split(' ')).stdin(Stdio::piped()).spawn().context("can't start blockraft")?;
    let mut input = child.stdin.take().expect("standard input was piped above");
    let begun = Instant::now();
    let mut sent = 0_usize;
    loop {
        let mut count = 0;
        for (block, number) in batch.chunks_mut(1 << 10).zip(&mut numbers) {
            block[..8].copy_from_slice(&number.to_le_bytes());
            count += 1;
        }
        // The exit status explains a closed pipe.
        if count == 0 || input.write_all(&batch[..count << 10]).is_err() {
            break;
        }
        sent += count;
        wait::pause(Duration::from_secs_f64(sent as f64 / rate).saturating_sub(begun.elapsed()));
    }
    drop(input);
    let status = process::wait(child, LOAD_TIME_MAX)?;
    ensure!(status.success(), "`blockraft {PUT}` ended with {status}");
    Ok(())
}

const PUT: &str = "put --quiet --chunk 1KiB --jobs 64";

/// Less than a block's name, so that the log is compacted during the fill.
const LOG_BYTES_PER_BLOCK: u64 = 12;
