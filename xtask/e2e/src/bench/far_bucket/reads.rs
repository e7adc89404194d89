//! The cases that read cold blocks through the gateway.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::Stdio;
use std::time::Instant;
use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use xtask::process;

use crate::bench::far_bucket::rig::{Rig, checkpoint};
use crate::bench::process_table::resident_mib_max;
use crate::bench::row::Row;
use crate::cluster::rng::SeededRng;
use crate::s3::content::{BLOCK_BYTES, blocks, covering};
use crate::s3::objects::curl;
use crate::s3::single_node::SingleNode;

pub(crate) fn site(rig: &Rig, mib: u64, rows: &mut Vec<Row>) -> Result<()> {
    let dir = rig.stage.dir().join("site");
    let files = 2 * mib;
    let path = |file: u64| format!("{}/{file}.bin", file / 64);
    for file in 0..files {
        fs::create_dir_all(dir.join(path(file)).with_file_name(""))?;
        fs::write(dir.join(path(file)), rig.content.bytes(&offsets(file)))?;
    }
    let node = rig.attached()?;
    let root = process::capture(rig.single_node.tenant.command("add --quiet").arg(&dir))?;
    fs::remove_dir_all(dir)?;
    let _node = rig.cool(node, mib)?;

    let mut rng = SeededRng::new(0);
    let reads: Vec<u64> = (0..READS_PER_FILE * files).map(|_| skewed(&mut rng, files)).collect();
    let before = rig.settled()?;
    let begun = Instant::now();
    at_once(|reader| {
        reads.iter().skip(reader as usize).step_by(READERS as usize).try_for_each(|file| {
            rig.single_node.read(&format!("{}/{}", root.trim(), path(*file)), &rig.content.bytes(&offsets(*file)))
        })
    })?;
    let seconds = begun.elapsed().as_secs_f64();
    let traffic = rig.settled()?.since(before);
    let length = |file: &u64| (offsets(*file).end - offsets(*file).start) as f64;
    let distinct: f64 = BTreeSet::from_iter(&reads).into_iter().map(length).sum();
    let title = format!("site of {mib} MiB, {} reads", reads.len());
    let ratio = traffic.down as f64 / distinct;
    rows.extend([
        Row::new(format!("{title}: served"), reads.iter().map(length).sum::<f64>() / MIB, "MiB"),
        Row::new(format!("{title}: distinct"), distinct / MIB, "MiB"),
        Row::new(format!("{title}: time"), seconds, "s"),
        Row::new(format!("{title}: requests to the bucket"), traffic.requests as f64, "requests"),
        Row::new(format!("{title}: fetched / distinct"), ratio, "times").within(1.2),
    ]);
    ensure!(ratio >= 1.0, "a part of the site wasn't cold");
    Ok(())
}

pub(crate) fn ranges(rig: &Rig, count: u64, rows: &mut Vec<Row>) -> Result<()> {
    let node = rig.attached()?;
    let mib = count * SLOT_MIB;
    let root = rig.single_node.tenant.add(&rig.content, 0..blocks(mib))?;
    let _node = rig.cool(node, mib)?;
    let mut rng = SeededRng::new(0);
    let mut worst = [0.0_f64; RANGE_BYTES.len()];
    let mut before = rig.settled()?;
    for (slot, kind) in (0..count).zip((0..RANGE_BYTES.len()).cycle()) {
        // The gateway may read the first block for the file's type.
        let start = ((slot * SLOT_MIB + 1) << 20) + rng.below(1 << 20);
        let range = start..start + RANGE_BYTES[kind];
        rig.single_node.read_range(&root, &rig.content, &range)?;
        let after = rig.settled()?;
        let needed = covering(&range).count() as u64 * BLOCK_BYTES;
        let fetched = after.since(before).down;
        ensure!(needed <= fetched, "the range {range:?} wasn't cold: the node fetched {fetched} bytes");
        (worst[kind], before) = (worst[kind].max(fetched as f64 / needed as f64), after);
    }
    rows.extend(RANGE_BYTES.iter().zip(worst).map(|(bytes, ratio)| {
        Row::new(format!("range of {bytes} B: fetched / its blocks, at worst"), ratio, "times").within(1.5)
    }));
    Ok(())
}

pub(crate) fn memory(rig: &Rig, mib: u64, rows: &mut Vec<Row>) -> Result<()> {
    let work = |single_node: &SingleNode| {
        let root = single_node.tenant.add(&rig.content, 0..blocks(mib))?;
        let share = (mib << 20) / READERS;
        at_once(|reader| {
            let mut download = curl(&format!("http://{}/ipfs/{root}", single_node.gateway()));
            download.arg("--range").arg(format!("{}-{}", reader * share, (reader + 1) * share - 1));
            process::capture(download.stdout(Stdio::null())).map(drop)
        })
    };
    let node = rig.attached()?;
    work(&rig.single_node)?;
    checkpoint(&rig.single_node)?;
    ensure!(rig.single_node.tenant.status(0)?.traffic.cold_reads > 0, "no download needed the bucket");
    let with = resident_mib_max(node.id())?;
    drop(node);
    let plain = rig.second()?;
    plain.init()?;
    let node = plain.serve(None)?;
    work(&plain)?;
    let title = format!("peak memory, {mib} MiB up and down");
    let without = resident_mib_max(node.id())?;
    rows.extend([
        Row::new(format!("{title}: bucket"), with, "MiB"),
        Row::new(format!("{title}: none"), without, "MiB"),
        Row::new(format!("{title}: bucket - none"), with - without, "MiB").within(256.0),
    ]);
    Ok(())
}

/// The part of the content that a file of the site has.
fn offsets(file: u64) -> Range<u64> {
    file << 21..(file << 21) + (FILE_KIB[file as usize % FILE_KIB.len()] << 10)
}

/// A file, about by Zipf's law. A prime scatters the popular files over the packs.
fn skewed(rng: &mut SeededRng, files: u64) -> u64 {
    let rank = ((files + 1) as f64).powf(rng.below(1 << 20) as f64 / MIB) as u64;
    rank * 1_000_003 % files
}

fn at_once(read: impl Fn(u64) -> Result<()> + Sync) -> Result<()> {
    let read = &read;
    thread::scope(|scope| {
        let threads: Vec<_> = (0..READERS).map(|reader| scope.spawn(move || read(reader))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().ok().context("a reader panicked")?)
    })
}

/// Half a MiB on average.
const FILE_KIB: [u64; 4] = [32, 96, 384, 1_536];
const READS_PER_FILE: u64 = 4;
const READERS: u64 = 12;
const RANGE_BYTES: [u64; 4] = [5 << 20, 1 << 20, 100 << 10, 1];
const SLOT_MIB: u64 = 8;
const MIB: f64 = (1 << 20) as f64;
