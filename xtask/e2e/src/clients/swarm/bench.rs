//! A single node beside a second Kubo: each fetches a file from a Kubo, and serves the file to a fresh Kubo.

use std::fs;
use std::time::Instant;

use anyhow::{Result, ensure};
use xtask::live::members::Members;

use crate::clients::kubo::VERSION;
use crate::clients::rpc::Rpc;
use crate::clients::swarm::content;
use crate::clients::swarm::fixture::LOOPBACK;
use crate::clients::swarm::peer::{Peer, Role, address_of};
use crate::clients::swarm::plan::Plan;
use crate::clients::swarm::steps::Steps;

/// The seconds of the node, and those of Kubo.
type Pair = [f64; 2];

pub(crate) fn measure(plan: &Plan<'_>, pairs: u32, steps: &mut Steps<'_>) -> Result<()> {
    let origin = Peer::start(&plan.dir.join("origin"), Role::Direct)?;
    let mib = plan.sizes.file_mib;
    let cid = content::file(&origin, &plan.dir, mib, &[])?;
    let mut fetches = Vec::new();
    let mut serves = Vec::new();
    for round in 0..pairs {
        let order = if round.is_multiple_of(2) { [0, 1] } else { [1, 0] };
        let [fetch, serve] = one_round(plan, &origin, &cid, order)?;
        println!("pair {}, seconds of the node and of Kubo: fetching {fetch:.2?}, serving {serve:.2?}", round + 1);
        fetches.push(fetch);
        serves.push(serve);
    }
    println!(
        "method: a random file of {mib} MiB in blocks of 256 KiB, over TCP on loopback. A new cluster of one node \
         and a new Kubo {VERSION} go first by turns, in {pairs} pairs. The time is that of `pin/add` with one \
         connected peer: at the contestant for fetching, and at a fresh Kubo for serving. All processes \
         share this machine's cores and disk."
    );
    for (scenario, pairs) in
        [("fetching at least as fast as Kubo", fetches), ("serving at least as fast as Kubo", serves)]
    {
        steps.run(scenario, ("Kubo", 0), || {
            let [node, kubo] = [0, 1].map(|side| spread(pairs.iter().map(|pair| f64::from(mib) / pair[side]))[1]);
            let [least, median, most] = spread(pairs.iter().map(|[node, kubo]| kubo / node));
            println!(
                "medians: node {node:.0} MiB/s, Kubo {kubo:.0} MiB/s; node / Kubo {median:.2} ({least:.2} to {most:.2})"
            );
            ensure!(median >= 1.0, "the node is slower");
            Ok(())
        });
    }
    Ok(())
}

/// The pairs for fetching and for serving.
fn one_round(plan: &Plan<'_>, origin: &Peer, cid: &str, order: [usize; 2]) -> Result<[Pair; 2]> {
    let dir = plan.dir.join("round");
    fs::create_dir(&dir)?;
    let members = Members::open_each(plan.programs, &dir.join("cluster"), 1, |listen| {
        format!(
            "swarm_fetch = true\nswarm_share = \"marked\"\nswarm_listen = \"{listen}\"\nswarm_allow = \"{LOOPBACK}\"\n"
        )
    })?;
    let second = Peer::start(&dir.join("second"), Role::Direct)?;
    let sides = [Rpc(members.api_address(0)?), second.rpc];
    let mut fetch = Pair::default();
    let mut serve = Pair::default();
    for side in order {
        fetch[side] = timed_pin(sides[side], origin.rpc, cid)?;
    }
    for side in order {
        let repository = dir.join("reader");
        let reader = Peer::start(&repository, Role::Direct)?;
        serve[side] = timed_pin(reader.rpc, sides[side], cid)?;
        drop(reader);
        fs::remove_dir_all(repository)?;
    }
    drop((members, second));
    fs::remove_dir_all(dir)?;
    Ok([fetch, serve])
}

/// The seconds in which `taker` pins the content of `giver`.
fn timed_pin(taker: Rpc, giver: Rpc, cid: &str) -> Result<f64> {
    taker.call(&format!("swarm/connect?arg={}", address_of(giver)?), &[])?;
    let begun = Instant::now();
    taker.call(&format!("pin/add?arg={cid}&name=public/file"), &[])?;
    Ok(begun.elapsed().as_secs_f64())
}

/// The least, the median and the greatest of at least one value. Of two middle values, the median is the lower one.
pub(crate) fn spread(values: impl Iterator<Item = f64>) -> [f64; 3] {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    [0, (values.len() - 1) / 2, values.len() - 1].map(|index| values[index])
}
