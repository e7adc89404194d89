//! The latency of puts during a pass of the scrub, beside the latency without a scrub.
//!
//! The period only sets the begin of a pass, and every pass has the same rate. So a period of one second shows a
//! default pass all the time.

use std::net::SocketAddr;
use std::time::Instant;

use anyhow::{Result, ensure};
use clap::{Args, value_parser};
use xtask::live::event::value_of;
use xtask::live::members::API;
use xtask::live::reply::metric;

use crate::bench::pairs::{Pairs, order};
use crate::bench::row::Row;
use crate::bench::stage::{LOAD_TIME_MAX, PutLoad, START_TIME_MAX, Stage};

/// The sizes of the part `scrub`.
#[derive(Clone, Debug, Args)]
pub(crate) struct Scrub {
    /// How much is stored before puts are measured during a scrub, in MiB
    #[arg(long, default_value_t = 128, value_parser = value_parser!(u64).range(1..=1 << 20))]
    scrub_mib: u64,

    /// How long each measurement of puts takes, in seconds
    #[arg(long, default_value_t = 7, value_parser = value_parser!(u64).range(2..=600))]
    seconds: u64,

    /// How often puts are measured with the scrub, and without
    #[arg(long, default_value_t = 6, value_parser = value_parser!(u32).range(1..))]
    repeats: u32,
}

impl Scrub {
    pub(crate) fn measure(&self, stage: &mut Stage) -> Result<()> {
        println!(
            "\nscrub: three new nodes with {} MiB take puts of 16 KiB from 16 clients for {} s",
            self.scrub_mib, self.seconds
        );
        println!("  passes follow each other at the default rate, at most 8 MiB/s; caches not dropped");
        let mut latencies = Pairs::default();
        for round in 0..self.repeats {
            let mut pair = [0.0; 2];
            for side in order(round) {
                pair[side] = self.latency(stage, [1, 0][side])?;
            }
            latencies.0.push(pair);
        }
        let mut rows = latencies.rows("p99, median of rounds", ["with scrub", "without"], "ms");
        let ratio = rows.pop().map(|ratio| ratio.within(RATIO_MAX));
        rows.into_iter().chain(ratio).for_each(Row::print);
        Ok(())
    }

    /// Fails unless each node checks blocks with a period, and only with a period.
    fn latency(&self, stage: &mut Stage, period: u64) -> Result<f64> {
        let mut members = stage.serve_http(&format!("scrub_period_seconds = {period}\n"))?;
        let load = PutLoad { block_bytes: BLOCK_BYTES, clients: 16, ..PutLoad::default() };
        stage.put(&members, PutLoad { bytes_max: Some(self.scrub_mib << 20), ..load })?.finish(LOAD_TIME_MAX)?;
        members.level(START_TIME_MAX)?;
        let apis = (0..members.count()).map(|index| members.http(API, index)).collect::<Result<Vec<_>>>()?;
        let before = apis.iter().copied().map(checked).collect::<Result<Vec<u64>>>()?;
        let begun = Instant::now();
        let events = stage.put(&members, PutLoad { seconds: Some(self.seconds), ..load })?.finish(LOAD_TIME_MAX)?;
        let mut fewest = u64::MAX;
        for (api, before) in apis.into_iter().zip(before) {
            let blocks = checked(api)?.saturating_sub(before);
            ensure!((blocks == 0) == (period == 0), "a node checked {blocks} blocks with a period of {period} s");
            fewest = fewest.min(blocks);
        }
        let rate = (fewest * BLOCK_BYTES) as f64 / 1_048_576.0 / begun.elapsed().as_secs_f64();
        let latency = value_of(&events, "latency of 99 %")?;
        let puts = value_of(&events, "acknowledged blocks")?;
        Row::new(format!("p99 of {puts} puts, slowest scrub at {rate:.1} MiB/s"), latency, "ms").print();
        stage.clear(members)?;
        Ok(latency)
    }
}

/// The number of copies that a node's scrub has checked.
fn checked(api: SocketAddr) -> Result<u64> {
    Ok(metric(api, "blockraft_scrub_checked_blocks_total")? as u64)
}

/// With this length, a pass reads both the most bytes and the most blocks a second.
const BLOCK_BYTES: u64 = 16 << 10;

const RATIO_MAX: f64 = 1.2;
