//! Benchmarks 100 durable groups in three processes, each with one QUIC port, and fails if a goal is missed.
//!
//! ```sh
//! cargo run --release -p blockraft-groups --example hundred_groups -- DIRECTORY [GROUPS [SNAPSHOT_MIB]]
//! ```
//!
//! 1. It measures the idle cost of a group, on Linux.
//! 2. One group writes and transfers a snapshot while another is overloaded. No other group may hold an election.
//! 3. Each process is killed in turn. All groups must accept writes within three times the failover of a single group.
//! 4. Every acknowledged write must be there.
#![expect(clippy::print_stdout, reason = "a benchmark reports its figures")]

#[path = "hundred_groups/cluster.rs"]
mod cluster;
#[path = "hundred_groups/host.rs"]
mod host;
#[path = "hundred_groups/usage.rs"]
mod usage;

use std::env;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::cluster::Cluster;
use crate::usage::Usage;

fn main() -> Result<()> {
    let arguments = Vec::from_iter(env::args().skip(1));
    let (first, rest) = arguments.split_first().context("usage: hundred_groups DIRECTORY [GROUPS [SNAPSHOT_MIB]]")?;
    if first == "--host" {
        return host::run(rest);
    }
    let groups = rest.first().map_or(Ok(100), |text| text.parse()).context("GROUPS must be a number")?;
    let snapshot_mib = rest.get(1).map_or(Ok(1024), |text| text.parse()).context("SNAPSHOT_MIB must be a number")?;
    ensure!(groups >= 3, "GROUPS must be at least 3");
    let directory = tempfile::tempdir_in(first).with_context(|| format!("creating a directory in {first}"))?;

    let (alone, single) = single_group(&directory.path().join("single"))?;
    let mut cluster = Cluster::start(&directory.path().join("many"), groups)?;
    if let Some((many, alone)) = idle_usage(&cluster).zip(alone) {
        println!("an idle group, on each host: {}", many.per_group_beyond(&alone, groups - 1));
    }
    let elections = elections_beside_heavy_groups(&mut cluster, snapshot_mib)?;
    println!("elections in the other {} groups: {elections}", groups - 2);

    let terms_before_kills = sum_of_terms(&mut cluster)?;
    let mut slowest = Duration::ZERO;
    for id in 1..=3 {
        cluster.ask_all("settle")?;
        let failover = cluster.failover(id)?;
        println!("all groups accept writes {failover:.0?} after the kill of host {id}");
        slowest = slowest.max(failover);
    }
    ensure!(terms_before_kills < sum_of_terms(&mut cluster)?, "the check doesn't notice the elections after a kill");
    println!("slowest failover: {:.2} times that of a single group", slowest.div_duration_f64(single));
    let (acknowledged, lost) = cluster.count_lost_writes()?;
    println!("lost writes: {lost} of {acknowledged}");
    ensure!(elections == 0 && slowest <= 3 * single && lost == 0, "a goal is missed");
    Ok(())
}

/// The idle usage of a host with one group, and the median of five failovers.
fn single_group(directory: &Path) -> Result<(Option<Usage>, Duration)> {
    let mut cluster = Cluster::start(directory, 1)?;
    let usage = idle_usage(&cluster);
    let mut failovers = Vec::new();
    for _ in 0..5 {
        let leader = cluster.ask(1, "leader")?.parse()?;
        failovers.push(cluster.failover(leader)?);
    }
    failovers.sort();
    println!("failovers of a single group: {failovers:.0?}");
    Ok((usage, failovers[2]))
}

fn idle_usage(cluster: &Cluster) -> Option<Usage> {
    Usage::measure(&cluster.process_ids(), Duration::from_secs(10))
}

/// Group 0 gets the snapshot, group 1 the overload, and every other group a write a second at each host.
fn elections_beside_heavy_groups(cluster: &mut Cluster, snapshot_mib: u64) -> Result<u64> {
    cluster.ask_all("write")?;
    let before = sum_of_terms(cluster)?;
    let began = Instant::now();
    cluster.ask_all("overload")?;
    cluster.ask(1, &format!("grow {snapshot_mib}"))?;
    cluster.ask_all("snapshot")?;
    println!("all members have written a snapshot of {snapshot_mib} MiB after {:.1?}", began.elapsed());
    cluster.ask(1, "remove")?;
    cluster.ask(3, "replace")?;
    cluster.ask(1, "add")?;
    println!("a new member has received it after {:.1?}", began.elapsed());
    println!("the overloaded group, by host: {}", cluster.ask_all("relax")?.join("; "));
    let after = sum_of_terms(cluster)?;
    cluster.ask(1, "grow 0")?;
    cluster.ask_all("snapshot")?;
    Ok(after - before)
}

/// Rises with every election in a group other than the first two.
fn sum_of_terms(cluster: &mut Cluster) -> Result<u64> {
    Ok(cluster.ask(1, "terms")?.split(' ').skip(2).map(str::parse::<u64>).sum::<Result<_, _>>()?)
}
