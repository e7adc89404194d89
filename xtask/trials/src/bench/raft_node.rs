//! Durable writes of three `RaftNode` processes over QUIC, compared with three etcd processes.
//!
//! `RaftNode` has no client protocol, so its clients are tasks in the leader's process. The clients of etcd run in the
//! load generator, and reach the leader over gRPC.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use xtask::live::event::value_of;

use crate::bench::compare::block_store::group::Group;
use crate::bench::compare::contestant::Contestant;
use crate::bench::compare::etcd::Etcd;
use crate::bench::row::Row;
use crate::bench::samples::Samples;
use crate::bench::stage::{LOAD_TIME_MAX, PutLoad, Stage};

/// The systems take turns, and each round starts with empty stores.
pub(crate) fn measure(stage: &mut Stage, program: &Path, seconds: u64, repeats: u32) -> Result<Vec<Row>> {
    let (etcd, folder) = (Etcd::find_or_fetch()?.at_leader(), stage.folder().join("raft-node"));
    let (mut ours, mut theirs) = (Samples::default(), Samples::default());
    for _ in 0..repeats {
        ours.push(rate_of_raft_node(stage, program, &folder, seconds)?);
        fs::remove_dir_all(&folder)?;
        theirs.push(rate_of_etcd(stage, &etcd, &folder, seconds)?);
        fs::remove_dir_all(&folder)?;
    }
    let rows = [
        Row::of(format!("RaftNode, {CLIENTS} clients inside the leader"), &ours, UNIT).map(|row| row.beside(&theirs)),
        Row::of(format!("{}, {CLIENTS} clients over gRPC", etcd.name()), &theirs, UNIT),
    ];
    Ok(rows.into_iter().flatten().collect())
}

fn rate_of_raft_node(stage: &Stage, program: &Path, folder: &Path, seconds: u64) -> Result<f64> {
    let group = Group::start(program, "key-value", Some("redb"), folder, stage.network)?;
    let response = group.ask_leader(&format!("load {CLIENTS} {VALUE_BYTES} {seconds}"))?;
    let (writes, rate) = response.split_once(' ').context("the load reported no rate")?;
    group.check_counts(writes.parse()?)?;
    Ok(rate.parse()?)
}

fn rate_of_etcd(stage: &mut Stage, etcd: &Etcd, folder: &Path, seconds: u64) -> Result<f64> {
    let servers = etcd.start(folder, stage.network)?;
    let mut target = servers.target().to_vec();
    target.extend(["--warm-up", "--premade-bytes", "67108864"].map(Into::into));
    let load = PutLoad { block_bytes: VALUE_BYTES, clients: CLIENTS, seconds: Some(seconds), bytes_max: None };
    let events = stage.put_on(&target, load)?.finish(LOAD_TIME_MAX)?;
    ensure!(value_of(&events, "puts without acknowledgement")? == 0.0, "writes to etcd have failed");
    value_of(&events, "throughput")
}

const CLIENTS: u32 = 64;
const VALUE_BYTES: u64 = 256;
const UNIT: &str = "writes/s";
