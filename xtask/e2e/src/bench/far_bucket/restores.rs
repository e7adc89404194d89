//! The cases with checkpoints and takeovers: of many small blocks, and of large blocks.

use std::collections::BTreeMap;
use std::fs;
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context, Result};
use xtask::live::daemon::Daemon;
use xtask::process;

use crate::bench::far_bucket::rig::{self, Rig};
use crate::bench::far_bucket::sizes::{LargeBlock, SmallBlock};
use crate::bench::row::Row;
use crate::bench::stage::{CAR, FILL_BYTES};
use crate::bench::timed::seconds_and_mib;
use crate::s3::content::blocks;
use crate::s3::objects::{Listing, Objects};
use crate::s3::single_node::{LOCAL_MIB_MIN, SingleNode};
use crate::s3::tenant::target;

pub(crate) fn checkpoint(rig: &Rig, blocks: u64, rows: &mut Vec<Row>) -> Result<SmallBlock> {
    let node = rig.single_node.serve(None)?;
    let tenant = &rig.single_node.tenant;
    rig.stage.write_car(blocks, FILL_BYTES)?;
    seconds_and_mib(tenant.command("import --timeout 600").arg(rig.stage.dir().join(CAR)).stdout(Stdio::null()))?;
    // After the import, so that the first checkpoint has all blocks.
    tenant.attach()?;
    rig::checkpoint(&rig.single_node)?;
    // The second full dump must be stored before the measurement.
    rig::checkpoint(&rig.single_node)?;
    let before = rig.settled()?;
    let mut layers = BTreeMap::<String, u64>::new();
    for (key, chunk) in list(rig, "catalogs")? {
        *layers.entry(key.rsplit_once('.').context("a chunk has no number")?.0.to_owned()).or_default() += chunk.bytes;
    }
    let full = layers.into_values().max().context("the checkpoint has no catalog")? as f64;

    let file = rig.stage.dir().join("change");
    for change in 0..CHANGES {
        fs::write(&file, format!("{change:128}"))?;
        process::capture(tenant.command("add --quiet").arg(&file))?;
    }
    rig::checkpoint(&rig.single_node)?;
    let title = format!("{blocks} blocks");
    let written = rig.settled()?.since(before).up as f64;
    rows.extend([
        Row::new(format!("{title}: a full checkpoint"), full / 1e3, "kB"),
        Row::new(format!("{title}: all uploads for {CHANGES} pins and a checkpoint"), written / 1e3, "kB"),
        Row::new(format!("{title}: those uploads / a full checkpoint"), 100.0 * written / full, "%").within(1.0),
    ]);

    node.stop()?;
    let files = fs::read_dir(rig.single_node.data().join("catalog"))?.map(|file| Ok(file?.metadata()?.len()));
    let catalog = files.sum::<Result<u64>>()? as f64;
    let blocks = blocks as f64;
    let (_node, seconds) = take_over(&rig.second()?, &title, rows)?;
    Ok(SmallBlock { catalog: catalog / blocks, checkpoint: full / blocks, takeover_seconds: seconds / blocks })
}

pub(crate) fn takeover(rig: &Rig, mib: u64, rows: &mut Vec<Row>) -> Result<LargeBlock> {
    let node = rig.attached()?;
    let empty = rig.settled()?;
    let root = rig.single_node.tenant.add(&rig.content, 0..blocks(mib))?;
    rig::checkpoint(&rig.single_node)?;
    let packs: u64 = list(rig, "packs")?.values().map(|object| object.bytes).sum();
    node.stop()?;

    let title = format!("{mib} MiB");
    let before = rig.settled()?;
    let heir = rig.second()?;
    let (_node, seconds) = take_over(&heir, &title, rows)?;
    // The first checkpoint of the new cluster counts too.
    rig::checkpoint(&heir)?;
    let written = before.since(empty);
    let taken = rig.settled()?.since(before);
    let percent = 100.0 * (taken.up + taken.down) as f64 / (mib << 20) as f64;
    rows.push(Row::new(format!("{title}: takeover, bytes moved / stored"), percent, "%").within(2.0));
    for start in (0..SAMPLES).map(|sample| (mib << 20) / SAMPLES * sample) {
        heir.read_range(&root, &rig.content, &(start..start + (1 << 20))).context("after the takeover")?;
    }
    let per_block = |sum: u64| sum as f64 / blocks(mib) as f64;
    Ok(LargeBlock {
        stored: per_block(packs),
        write_requests: per_block(written.requests),
        write_up: per_block(written.up),
        write_down: per_block(written.down),
        takeover_requests: per_block(taken.requests),
        takeover_bytes: per_block(taken.up + taken.down),
        takeover_seconds: seconds / blocks(mib) as f64,
    })
}

/// Returns the ready node, and the seconds of the command without a wait for the original.
fn take_over(heir: &SingleNode, title: &str, rows: &mut Vec<Row>) -> Result<(Daemon, f64)> {
    let begun = Instant::now();
    let (seconds, mib) = seconds_and_mib(&mut heir.restore(&format!("{} --take-over --wait 0", target())))?;
    let node = heir.serve(Some(LOCAL_MIB_MIN))?;
    rows.push(Row::new(format!("{title}: takeover, until the node is ready"), begun.elapsed().as_secs_f64(), "s"));
    rows.push(Row::new(format!("{title}: takeover, peak memory of the command"), mib, "MiB"));
    Ok((node, seconds))
}

fn list(rig: &Rig, subdir: &str) -> Result<Listing> {
    Objects(rig.server.address()).list(&format!("{}/{subdir}", rig.single_node.tenant.prefix()?))
}

const CHANGES: u32 = 100;
const SAMPLES: u64 = 16;
