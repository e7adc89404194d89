//! Eviction: before the load, ballast pushes the oldest blocks off every disk. New pins then link to those blocks.

use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::wait;

use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, first, text};
use crate::cluster::model::model_checker;
use crate::cluster::model::run_state::{Case, Feature};

pub(crate) const FEATURE: Feature = Feature {
    name: "eviction",
    needs: Some("bucket"),
    settings: "local_bytes = \"256MiB\"\n",
    prepare,
    scripts: &[read_cold],
    pause: Some(Duration::from_secs(2)),
    ..Feature::EMPTY
};

fn prepare(case: &mut Case<'_>) -> Result<()> {
    let dag = Dag::above("unread", &(0..UNREAD_LEAVES).map(unread).collect::<Vec<_>>());
    let pinned = case.pin(&dag, "");
    case.change("dag/import", &[&pinned], |at| at.upload("dag/import", &dag.car()))?;
    let mut arguments = String::new();
    for numbers in (0..BALLAST_MIB).collect::<Vec<u8>>().chunks(PUTS_AT_ONCE) {
        let puts = case.ask("put ballast", |at| {
            model_checker::each(numbers, |number| at.upload("block/put?pin=true", &vec![*number; 1 << 20]))
        })?;
        arguments.extend(puts.iter().flatten().map(|put| format!("&arg={}", text(&put["Key"]))));
    }
    for at in case.run_state.endpoints() {
        let evicted = wait::until(EVICTION_TIME_MAX, || {
            wait::pause(Duration::from_millis(300));
            traffic(&at, "evicted_bytes").ok().filter(|bytes| *bytes > 0)
        });
        evicted.with_context(|| format!("node {} evicts nothing", at.node))?;
    }
    case.ask("unpin the ballast", |at| at.rpc(&format!("pin/rm?recursive=true{arguments}")))?;
    case.ask("remove the ballast", |at| at.rpc(&format!("block/rm?force=true{arguments}")))?;
    Ok(())
}

fn read_cold(case: &mut Case<'_>) -> Result<()> {
    case.ask("dag/export", |at| at.export(&Dag::oldest().root))?;
    let leaf = unread(case.rng.below(UNREAD_LEAVES));
    if 0 < case.ask("dag/export", |at| at.export(&leaf.root).and_then(|_| traffic(at, "cold_reads")))? {
        case.took_effect();
    }
    Ok(())
}

/// A read block returns to the disk, so further cold reads need other blocks.
fn unread(number: u64) -> Dag {
    Dag::leaf(format!("unread {number}"))
}

fn traffic(at: &Endpoint, counter: &str) -> Result<u64> {
    first(at.cli("bucket status")?)["traffic"][counter].as_u64().context("the status lacks a counter")
}

/// Just above 5/8 of the smallest local capacity.
const BALLAST_MIB: u8 = 162;
const UNREAD_LEAVES: u64 = 32;
const PUTS_AT_ONCE: usize = 6;
const EVICTION_TIME_MAX: Duration = Duration::from_secs(120);
