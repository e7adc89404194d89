//! Backup beside export, restore beside import, and the size of a second backup.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context, Result};
use xtask::live::daemon::Daemon;
use xtask::live::members::{Lifetime, Members};
use xtask::live::ports::free_address;
use xtask::process;

use crate::bench::row::Row;
use crate::bench::stage::{CAR, START_TIME_MAX, Stage};
use crate::bench::timed::seconds_and_mib;

/// A DAG, with the number of leaves.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Dag {
    /// A file in blocks of 256 KiB.
    Large(u64),
    /// Lists of blocks of 1 KiB.
    Small(u64),
}

/// Runs each command once. Fails unless the restored node exports the same bytes as the original.
pub(crate) fn measure(stage: &Stage, dag: Dag) -> Result<()> {
    let (blocks, block_bytes) = match dag {
        Dag::Large(blocks) => (blocks, LARGE_BYTES),
        Dag::Small(blocks) => (blocks, 1 << 10),
    };
    println!(
        "\nbackup of {blocks} blocks of {} KiB: lone nodes, one disk, caches not dropped, one run each",
        block_bytes >> 10
    );
    let [lists, _] = stage.write_car(blocks, block_bytes)?;
    let source = single_node(stage, "source")?;
    let client = || stage.command(source.dir());
    // To `add`, the CAR file is a file like any other.
    let add = || process::capture(client().args(["add", "--quiet", CAR]).stdout(Stdio::piped()));
    let root = match dag {
        Dag::Large(_) => add()?.trim().to_owned(),
        Dag::Small(_) => seconds_and_mib(client().args(["import", CAR])).map(|_| lists)?,
    };

    let file = File::create(stage.dir().join(EXPORT))?;
    let (export, _) = timed(stage, "export to a file", client().args(["export", &root]).stdout(file.try_clone()?))?;
    let begun = Instant::now();
    file.sync_all()?;
    let synced = export + begun.elapsed().as_secs_f64();
    Row::new("export with a final sync", synced, "s").print();
    let (create, mib) = timed(stage, "backup create", client().args(["backup", "create", TARGET]))?;
    print_speed("backup / export", export / create);
    print_speed("backup / export with sync", synced / create);
    Row::new("peak resident memory of backup create", mib, "MiB").within(MEMORY_MIB_MAX).print();

    restore(stage, &root)?;

    if let Dag::Large(_) = dag {
        let target = stage.dir().join(TARGET);
        let changed = blocks.div_ceil(100);
        let first = bytes_below(&target)? as f64;
        let file = File::options().write(true).open(stage.dir().join(CAR))?;
        (0..changed).try_for_each(|number| file.write_all_at(b"a changed block", number * 100 * LARGE_BYTES))?;
        add()?;
        let name = format!("backup after a change in {changed} of {blocks} blocks");
        timed(stage, &name, client().args(["backup", "create", TARGET]))?;
        let growth = (bytes_below(&target)? as f64 / first - 1.0) * 100.0;
        Row::new("growth of the target over its first size", growth, "%").within(GROWTH_PERCENT_MAX).print();
    }
    Ok(())
}

fn restore(stage: &Stage, root: &str) -> Result<()> {
    let control = single_node(stage, "imported")?;
    let (import, _) = timed(stage, "import into a new node", stage.command(control.dir()).args(["import", EXPORT]))?;
    stage.clear(control)?;

    let data = stage.dir().join("restored");
    let client = || stage.command(&data);
    let address = free_address()?.to_string();
    let arguments = ["backup", "restore", TARGET, "--address", &address, "--data"];
    let (restore, mib) = timed(stage, "backup restore", client().args(arguments).arg(&data))?;
    print_speed("restore / import", import / restore);
    Row::new("peak resident memory of backup restore", mib, "MiB").within(MEMORY_MIB_MAX).print();

    let mut serve = stage.network.command(0, &stage.programs.blockraft);
    let _node = Daemon::start(serve.args(["serve", "--data"]).arg(&data), stage.dir().join("restored.log"))?;
    let (start, _) = seconds_and_mib(client().args(["status", "--wait", "300"]))?;
    Row::new("first start of the restored node", start, "s").print();
    let again = stage.dir().join("again.car");
    seconds_and_mib(client().args(["export", root]).stdout(File::create(&again)?))?;
    process::capture(Command::new("cmp").arg(&again).arg(stage.dir().join(EXPORT)))
        .context("the export of the restored node differs")?;
    println!("  the restored node serves an equal export");
    Ok(fs::remove_file(again)?)
}

/// A running single node with default settings.
fn single_node(stage: &Stage, name: &str) -> Result<Members> {
    let mut members = Members::form(&stage.programs, &stage.dir().join(name), 1, Lifetime::Ours)?;
    members.settings("")?;
    members.elect(START_TIME_MAX)?;
    Ok(members)
}

/// Measures `command` and prints the time. The disk is synced first, so that no command pays for earlier writes.
fn timed(stage: &Stage, name: &str, command: &mut Command) -> Result<(f64, f64)> {
    process::capture(Command::new("sync").arg("-f").arg(stage.dir()))?;
    let (seconds, mib) = seconds_and_mib(command)?;
    Row::new(name, seconds, "s").print();
    Ok((seconds, mib))
}

fn print_speed(name: &str, ratio: f64) {
    let verdict = if ratio >= SPEED_MIN { "at least" } else { "UNDER" };
    Row::new(format!("speed: {name}"), ratio, &format!("times      {verdict} {SPEED_MIN}")).print();
}

fn bytes_below(path: &Path) -> Result<u64> {
    if path.is_dir() {
        return fs::read_dir(path)?.map(|entry| bytes_below(&entry?.path())).sum();
    }
    Ok(path.metadata()?.len())
}

const EXPORT: &str = "export.car";
const TARGET: &str = "backups";

/// The length of the leaves that `add` makes.
const LARGE_BYTES: u64 = 256 << 10;

const SPEED_MIN: f64 = 0.7;
const MEMORY_MIB_MAX: f64 = 256.0;
const GROWTH_PERCENT_MAX: f64 = 3.0;
