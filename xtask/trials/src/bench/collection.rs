//! The latency of puts with continuous collection, beside the latency without.

use anyhow::{Result, ensure};
use xtask::live::event::value_of;

use crate::bench::pairs::{Pairs, order};
use crate::bench::row::Row;
use crate::bench::samples::Samples;
use crate::bench::stage::{LOAD_TIME_MAX, PutLoad, Stage};

/// Measures fresh clusters in turn. Fails unless blocks go with collection, and only with collection.
pub(crate) fn measure(stage: &mut Stage, seconds: u64, repeats: u32, blocks_per_second: u32) -> Result<Vec<Row>> {
    let (mut latencies, mut collected) = (Pairs::default(), Samples::default());
    for round in 0..repeats {
        let mut pair = [0.0; 2];
        for side in order(round) {
            let mode = ["continuous", "off"][side];
            eprintln!("puts with collection {mode}, round {}", round + 1);
            let settings = format!(
                "collect = \"{mode}\"\ncollect_after_seconds = 1\ncollect_blocks_per_second = {blocks_per_second}\n"
            );
            let members = stage.serve_http(&settings)?;
            stage.put(&members, GARBAGE)?.finish(LOAD_TIME_MAX)?;
            // The seeds of the stage begin at 1.
            let load = format!("--seed 0 --clients 16 --block-bytes 4096 --seconds {seconds}");
            let events = members.loader().run("turnover", load.split(' '), LOAD_TIME_MAX)?;
            let removed = value_of(&events, "removed blocks")?;
            if mode == "off" {
                ensure!(removed < 1.0, "{removed} blocks are missing without collection");
            } else {
                ensure!(0.0 < removed, "no block was collected during {seconds} s of puts");
                collected.push(removed);
            }
            pair[side] = value_of(&events, "latency of 99 %")?;
            stage.clear(members)?;
        }
        latencies.0.push(pair);
    }
    let mut rows = latencies.rows("p99 of puts of 4 KiB, 16 at once", ["with collection", "without"], "ms");
    rows.extend(Row::of("collected during the puts of a round", &collected, "blocks"));
    Ok(rows)
}

/// Lasts until the collector has begun and the first blocks are old enough.
const GARBAGE: PutLoad = PutLoad { block_bytes: 4 << 10, clients: 16, seconds: Some(5), bytes_max: None };
