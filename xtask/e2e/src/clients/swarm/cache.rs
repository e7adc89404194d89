//! A second `blockraft add --cache` of a directory reads only the changed file.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::members::Members;
use xtask::live::wait;

use crate::clients::kubo::output;
use crate::clients::sample::write_random;
use crate::clients::swarm::plan::{Control, Plan};
use crate::clients::swarm::steps::Steps;

pub(crate) fn measure(plan: &Plan<'_>, steps: &mut Steps<'_>) -> Result<()> {
    let _stage = Members::open_each(plan.programs, &plan.dir.join("cluster"), 1, |_| String::new())?;
    let write = |number: u32| {
        let dir = plan.dir.join(format!("data/{}", number / 1_000));
        fs::create_dir_all(&dir)?;
        write_random(&dir.join(number.to_string()), FILE_BYTES)
    };
    let files = plan.sizes.files;
    let cache = plan.dir.join("cache");
    (0..files).try_for_each(write)?;
    // The cache leaves out files that are younger than a tick of the file system's clock.
    wait::pause(Duration::from_secs(2));
    let total = u64::from(files) * FILE_BYTES;
    let (first, read) = add(plan, "--cache=cache")?;
    ensure!(total <= read, "Linux counts only {read} of {total} bytes in the first run");
    write(files / 2)?;
    if plan.injects(Control::NoCache) {
        fs::remove_file(&cache)?;
    }
    let cache_bytes = fs::metadata(cache).map_or(0, |status| status.len());
    let (second, read) = add(plan, "--cache=cache")?;
    steps.run("a second add reads 1 % at most", ("blockraft", 0), || {
        let read = read.saturating_sub(cache_bytes);
        println!("{files} files have {total} bytes; the run read the cache's {cache_bytes} bytes, and {read} more");
        ensure!(100 * read <= total, "that is too much");
        Ok(())
    });
    if plan.injects(Control::WrongCid) {
        write(0)?;
    }
    steps.run("it gives the CID of a full run", ("blockraft", 0), || {
        let (full, _) = add(plan, "--only-hash")?;
        ensure!(second == full && second != first, "the runs gave {first} and {second}, and a full one {full}");
        Ok(())
    });
    Ok(())
}

/// The CID, and all bytes that the command has read. Linux adds those to the count of the shell.
fn add(plan: &Plan<'_>, option: &str) -> Result<(String, u64)> {
    let mut shell = Command::new("sh");
    let begun = Instant::now();
    shell.args(["-ec", "\"$0\" add --quiet --client cluster/client \"$1\" data; grep rchar /proc/$$/io"]);
    shell.arg(&plan.programs.blockraft).arg(option).current_dir(&plan.dir);
    let printed = output(shell)?;
    println!("add {option} took {:.1?}", begun.elapsed());
    let (cid, read) = printed.split_once("\nrchar: ").with_context(|| format!("no count in {printed}"))?;
    Ok((cid.to_owned(), read.parse()?))
}

const FILE_BYTES: u64 = 8 << 10;
