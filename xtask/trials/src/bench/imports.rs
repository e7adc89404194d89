//! Imports of CAR files beside puts, the pin of a large graph, and look-ups among many pins.

use std::fs;

use anyhow::{Context, Result};
use clap::Args;
use xtask::live::event::{value_of, values_of};
use xtask::live::members::{API, Members};

use crate::bench::pairs::{Pairs, order};
use crate::bench::process_table::{forget_resident_bytes_max, resident_mib_max};
use crate::bench::row::Row;
use crate::bench::samples::Samples;
use crate::bench::stage::{CAR, LOAD_TIME_MAX, PutLoad, Stage};
use crate::bench::timed::seconds_and_mib;

/// The sizes of the part `imports`.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Imports")]
pub(crate) struct Imports {
    /// The size of the CAR file with blocks of 256 KiB, in MiB
    #[arg(long, default_value_t = 1_024, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    car_mib: u64,

    /// How many blocks of 4 KiB are imported and pinned; a hundredth as many are put one by one
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(100..=10_000_000))]
    small_blocks: u64,

    /// How many pins are set afterwards
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(10..))]
    pins: u64,
}

impl Imports {
    /// Adds rows as they are measured, so that a late failure keeps the earlier rows. Only large blocks are repeated.
    pub(crate) fn measure(&self, stage: &mut Stage, repeats: u32, rows: &mut Vec<Row>) -> Result<()> {
        rows.extend(self.large_blocks(stage, repeats)?);
        eprintln!("import of {} blocks of 4 KiB", self.small_blocks);
        let [root, leaf] = stage.write_car(self.small_blocks, 4 << 10)?;
        let members = stage.serve_http("")?;
        let singly = PutLoad {
            block_bytes: 4 << 10,
            clients: 1,
            seconds: None,
            bytes_max: Some((self.small_blocks / 100) << 12),
        };
        let singly = value_of(&stage.put(&members, singly)?.finish(LOAD_TIME_MAX)?, "throughput")?;
        let (seconds, mib) = timed(stage, &members, &["import", "--no-pin", CAR])?;
        fs::remove_file(stage.folder().join(CAR)).context("can't remove the CAR file")?;
        let title = format!("{} blocks of 4 KiB", self.small_blocks);
        let pace = Pairs(vec![[self.small_blocks as f64 / seconds, singly]]);
        rows.extend(pace.rows(&title, ["import", "single puts"], "blocks/s"));
        rows.push(Row::new(format!("{title}: peak memory of the command"), mib, "MiB"));
        eprintln!("pin of {title}");
        let (seconds, _) = timed(stage, &members, &["pin", "add", root.as_str()])?;
        rows.push(Row::new(format!("{title}: pin"), seconds, "s"));

        let tenth = self.pins / 10;
        let few = look_ups(&members, &format!("--to {tenth} --root {root} --leaf {leaf}"))?;
        let all = look_ups(&members, &format!("--from {tenth} --to {} --root {root} --leaf {leaf}", self.pins))?;
        let names = [self.pins, tenth].map(|count| format!("{count} pins"));
        for (((title, unit), all), few) in LOOK_UPS.into_iter().zip(all).zip(few) {
            rows.extend(Pairs(vec![[all, few]]).rows(title, names.each_ref().map(String::as_str), unit));
        }
        stage.clear(members)
    }

    /// Imports a file, or puts the same file in pieces, on a fresh cluster every time.
    fn large_blocks(&self, stage: &Stage, repeats: u32) -> Result<Vec<Row>> {
        let title = format!("{} MiB in blocks of 256 KiB", self.car_mib);
        eprintln!("import and put of {title}");
        stage.write_car(self.car_mib * 4, 256 << 10)?;
        let commands: [&[&str]; 2] = [&["import", CAR], &["put", "--chunk", "256KiB", CAR]];
        let (mut pace, mut memory) = (Pairs::default(), Pairs::default());
        for round in 0..repeats {
            let mut pair = [(0.0_f64, 0.0_f64); 2];
            for side in order(round) {
                let members = stage.serve_http("")?;
                pair[side] = timed(stage, &members, commands[side])?;
                stage.clear(members)?;
            }
            pace.0.push(pair.map(|(seconds, _)| self.car_mib as f64 / seconds));
            memory.0.push(pair.map(|(_, mib)| mib));
        }
        let mut rows = pace.rows(&title, ["import", "put"], "MiB/s");
        rows.extend(memory.rows(&format!("{title}, peak memory"), ["import", "put"], "MiB"));
        Ok(rows)
    }
}

/// Runs `blockraft` in the folder of the stage, and returns the seconds and the peak memory in MiB.
fn timed(stage: &Stage, members: &Members, arguments: &[&str]) -> Result<(f64, f64)> {
    seconds_and_mib(stage.command(members.folder()).args(arguments))
}

/// Sets pins, and returns the numbers that [`LOOK_UPS`] names.
fn look_ups(members: &Members, arguments: &str) -> Result<[f64; 4]> {
    eprintln!("further pins, and look-ups");
    let ids: Vec<u32> = members.ids().into_iter().flatten().collect();
    ids.iter().copied().try_for_each(forget_resident_bytes_max)?;
    let arguments = format!("{arguments} --api {}", members.http(API, 0)?);
    let events = members.loader().run("pins", arguments.split(' '), LOAD_TIME_MAX)?;
    let median = |name: &str| -> Result<f64> {
        Ok(values_of(&events, name).collect::<Samples>().spread().context("no look-up was timed")?.median)
    };
    let peaks = ids.into_iter().map(resident_mib_max).collect::<Result<Vec<f64>>>()?;
    Ok([median("root")?, median("leaf")?, median("page")?, peaks.into_iter().fold(0.0, f64::max)])
}

const LOOK_UPS: [(&str, &str); 4] = [
    ("median pin/ls of a root", "ms"),
    ("median pin/ls of a leaf", "ms"),
    ("median pin/ls of the first 1,000 at most", "ms"),
    ("peak memory of the largest node", "MiB"),
];
