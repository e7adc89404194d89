//! Measures blockraft's Raft beside two others, in memory: the core beside `raft`, driver and `RaftNode` beside `openraft`.
//!
//! `cargo xtask bench --rafts` runs the program. The first argument is the number of rounds; in each round, both sides
//! of a comparison run for a second. The second argument selects rows: `core`, `driver`, `node`, `batch`, or a row like
//! `core/64`. In `batch`, each call of a client has 64 commands.

mod cores;
mod drivers;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::runtime::{Builder, Runtime};

use crate::cores::{Members, Until};
use crate::drivers::Group;

fn main() -> Result<()> {
    let rounds = match std::env::args().nth(1) {
        Some(rounds) => rounds.parse().context("the argument is the number of rounds")?,
        None => ROUNDS,
    };
    println!("{:<22} {:>8} {:>12} {:>12} {:>7}", "commands a second", "clients", "blockraft", "the other", "ratio");
    let only = std::env::args().nth(2);
    let selected = |part: &str| {
        let is_selected =
            |clients: &u64| only.as_ref().is_none_or(|only| only == part || *only == format!("{part}/{clients}"));
        // With batches, 64 clients already have 4,096 commands in flight.
        CLIENTS.into_iter().filter(|clients| part != "batch" || *clients <= 64).filter(is_selected).collect::<Vec<_>>()
    };
    ensure!(PARTS.iter().any(|(part, ..)| !selected(part).is_empty()), "the second argument selects no row");
    for (part, other, ours, theirs) in PARTS {
        for clients in selected(part) {
            let [ours, theirs] = alternate(rounds, ours, theirs, clients)?;
            print_row(&format!("{part}, {other}"), clients, ours, theirs);
        }
    }
    Ok(())
}

fn core<M: Members>(clients: u64) -> Result<f64> {
    cores::measure(&mut M::start()?, clients, Until::Passed(TIME))
}

fn driver<G: Group>(clients: u64) -> Result<f64> {
    runtime()?.block_on(drivers::measure::<G>(clients, 1, TIME))
}

fn batches<G: Group>(clients: u64) -> Result<f64> {
    runtime()?.block_on(drivers::measure::<G>(clients, BATCH, TIME))
}

/// A runtime for the members and clients of either side. No side has further threads.
fn runtime() -> Result<Runtime> {
    Ok(Builder::new_multi_thread().worker_threads(2).enable_time().build()?)
}

type Side = fn(u64) -> Result<f64>;

/// The median of each side. The sides take turns, so that a slow phase of the machine slows both.
fn alternate(rounds: usize, ours: Side, theirs: Side, clients: u64) -> Result<[f64; 2]> {
    let mut rates = [Vec::new(), Vec::new()];
    for _ in 0..rounds.max(1) {
        rates[0].push(ours(clients)?);
        rates[1].push(theirs(clients)?);
    }
    Ok(rates.map(|mut rates| {
        rates.sort_by(f64::total_cmp);
        rates[rates.len() / 2]
    }))
}

fn print_row(what: &str, clients: u64, ours: f64, theirs: f64) {
    println!("{what:<22} {clients:>8} {ours:>12.0} {theirs:>12.0} {:>7.2}", ours / theirs);
}

const PARTS: [(&str, &str, Side, Side); 4] = [
    ("core", "raft 0.7", core::<cores::ours::Ours>, core::<cores::raft::Theirs>),
    ("driver", "openraft 0.10", driver::<drivers::ours::Ours>, driver::<drivers::openraft::Theirs>),
    ("node", "openraft 0.10", driver::<drivers::node::Nodes>, driver::<drivers::openraft::Theirs>),
    ("batch", "openraft 0.10", batches::<drivers::node::Nodes>, batches::<drivers::openraft::Theirs>),
];

/// The commands per call in the part `batch`.
const BATCH: u64 = 64;

const CLIENTS: [u64; 3] = [1, 64, 4_096];

const ROUNDS: usize = 5;

/// The length of a measurement.
const TIME: Duration = Duration::from_secs(1);
