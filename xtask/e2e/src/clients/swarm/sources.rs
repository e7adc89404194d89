//! A single node fetches a file from a fast peer, and from that peer beside a slow one.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use xtask::live::wait;

use crate::clients::sample::write_random;
use crate::clients::swarm::bench::spread;
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::plan::{Control, Plan};
use crate::clients::swarm::single_node::SingleNode;
use crate::clients::swarm::steps::Steps;
use crate::proxy::Direction;

pub(crate) fn measure(plan: &Plan<'_>, pairs: u32, steps: &mut Steps<'_>) -> Result<()> {
    let (fast, _link) = Peer::behind_proxy(&plan.dir.join("fast"), Role::Direct, LATENCY)?;
    let (slow, link) = Peer::behind_proxy(&plan.dir.join("slow"), Role::Direct, LATENCY)?;
    link.limit(Direction::Down, SLOW_KIB << 10);
    let path = plan.dir.join("file");
    let mib = plan.sizes.file_mib;
    write_random(&path, u64::from(mib) << 20)?;
    let add = ["add", "--quieter", &path.to_string_lossy()];
    let cid = fast.ipfs(&add)?;
    slow.ipfs(&add)?;

    let sources: [&[&Peer]; 2] = [&[&fast], &[&slow, &fast]];
    let mut order = [0, 1];
    let mut pair = [Duration::ZERO; 2];
    let mut ratios = Vec::new();
    for _ in 0..pairs {
        let before = link.counts();
        for side in order {
            let delay = pair[0] * 2 * u32::from(side == 1 && plan.injects(Control::LateStart));
            pair[side] = fetch(plan, sources[side], &cid, delay)?;
        }
        let sent = link.counts().since(before).down >> 10;
        println!("from the fast peer, and from both: {pair:.2?}; the slow one sent {sent} KiB");
        ratios.push(pair[1].div_duration_f64(pair[0]));
        order.reverse();
    }
    println!(
        "method: a random file of {mib} MiB at two Kubos, both at {LATENCY:?} each way, the slow one with {SLOW_KIB} \
         KiB/s. The time is that of `pin/add` at a new, connected node, in {pairs} alternating pairs."
    );
    steps.run("a slow peer delays no fetch", ("RPC", 0), || {
        let [least, median, most] = spread(ratios.into_iter());
        println!("both / fast: {median:.2} ({least:.2} to {most:.2})");
        ensure!(median <= RATIO_MAX, "the fetch takes over {RATIO_MAX} times as long");
        Ok(())
    });
    Ok(())
}

fn fetch(plan: &Plan<'_>, sources: &[&Peer], cid: &str, delay: Duration) -> Result<Duration> {
    let dir = plan.dir.join("cluster");
    let node = SingleNode::start(plan, &dir, "swarm_fetch = true")?;
    for source in sources {
        node.rpc.call(&format!("swarm/connect?arg={}", source.address()?), &[])?;
    }
    let begun = Instant::now();
    wait::pause(delay);
    node.rpc.call(&format!("pin/add?arg={cid}"), &[])?;
    let took = begun.elapsed();
    drop(node);
    fs::remove_dir_all(dir)?;
    Ok(took)
}

/// Each way.
pub(crate) const LATENCY: Duration = Duration::from_millis(50);

const SLOW_KIB: u64 = 128;
const RATIO_MAX: f64 = 1.2;
