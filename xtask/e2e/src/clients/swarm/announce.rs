//! A single node beside Kubo's sweep: each announces the blocks of a file in a distant DHT with frozen servers.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xtask::live::signal::Signal;
use xtask::live::wait;

use crate::clients::kubo::VERSION;
use crate::clients::rpc::Rpc;
use crate::clients::swarm::bench::spread;
use crate::clients::swarm::content;
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::plan::{Control, Plan, TIMEOUT};
use crate::clients::swarm::records::{Records, UNWRITTEN_MAX};
use crate::clients::swarm::single_node::SingleNode;
use crate::clients::swarm::sources::LATENCY;
use crate::clients::swarm::steps::Steps;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Size {
    pub(crate) keys: usize,
    /// At most 20, so that each has to get every key.
    pub(crate) servers: usize,
}

#[derive(Clone, Copy, Debug)]
enum Side {
    Node,
    Kubo,
}

pub(crate) fn measure(plan: &Plan<'_>, size: Size, pairs: u32, steps: &mut Steps<'_>) -> Result<()> {
    let dir = plan.dir.join("round");
    let mut order = [Side::Kubo, Side::Node];
    let mut times = Vec::new();
    let mut pair = [Duration::ZERO; 2];
    for _ in 0..pairs {
        for side in order {
            fs::create_dir(&dir)?;
            let delay = pair[Side::Kubo as usize] * 2 * u32::from(plan.injects(Control::LateStart));
            pair[side as usize] = one_run(plan, &dir, size, side, delay).with_context(|| format!("{side:?}"))?;
            fs::remove_dir_all(&dir)?;
        }
        println!("the node and Kubo: {pair:.2?}");
        times.push(pair);
        order.reverse();
    }
    let Size { keys, servers } = size;
    println!(
        "method: a file of {keys} leaves. Each run has {servers} new DHT servers of Kubo {VERSION}, at {LATENCY:?} each \
         way. Once the contestant has announced a key to all, {FROZEN} are frozen. The time runs from `pin/add` at the \
         node, or `routing/provide` at Kubo, until every live server has a record for each leaf in its datastore. \
         All processes share this machine's cores."
    );
    steps.run("announcing at least as fast as Kubo", ("Kubo", 0), || {
        let [node, kubo] = [0, 1].map(|side| spread(times.iter().map(|pair| pair[side].as_secs_f64()))[1]);
        let [least, median, most] = spread(times.iter().map(|[node, kubo]| kubo.div_duration_f64(*node)));
        println!("medians: node {node:.1} s, Kubo {kubo:.1} s; Kubo / node {median:.2} ({least:.2} to {most:.2})");
        ensure!(median >= 1.0, "the node is slower");
        Ok(())
    });
    Ok(())
}

/// The node begins after `delay`.
fn one_run(plan: &Plan<'_>, dir: &Path, size: Size, side: Side, delay: Duration) -> Result<Duration> {
    let start = |index: usize| Peer::behind_proxy(&dir.join(index.to_string()), Role::Seeker, LATENCY);
    let (servers, _links): (Vec<_>, Vec<_>) = (0..size.servers).map(start).collect::<Result<_>>()?;
    servers[1..].iter().try_for_each(|server| servers[0].join(server))?;
    let addresses = servers.iter().map(Peer::address).collect::<Result<Vec<_>>>()?;
    let dht = Dht { dir, servers };
    match side {
        Side::Node => {
            let settings = format!("{ANNOUNCING}swarm_bootstrap = {addresses:?}");
            let node = SingleNode::start(plan, &dir.join("cluster"), &settings)?;
            dht.time(node.rpc, side, size.keys, delay)
        }
        Side::Kubo => {
            let kubo = Peer::start_with(&dir.join("rival"), Role::Provider, |config| {
                config["Routing"]["Type"] = json!("dhtclient");
                config["Provide"]["DHT"]["SweepEnabled"] = json!(true);
                config["Bootstrap"] = json!(addresses);
            })?;
            dht.servers.iter().try_for_each(|server| kubo.join(server))?;
            // Until the sweep has measured the network, it only schedules keys.
            let stat = || kubo.rpc.json("provide/stat?lan=true", &[]).ok();
            wait::until(TIMEOUT, || {
                stat()?["Sweep"]["schedule"]["avg_prefix_length"].as_f64().filter(|bits| *bits >= 0.0)
            })
            .context("the sweep stays offline")?;
            dht.time(kubo.rpc, side, size.keys, Duration::ZERO)
        }
    }
}

struct Dht<'a> {
    /// Has the repositories, by index.
    dir: &'a Path,
    servers: Vec<Peer>,
}

impl Dht<'_> {
    fn time(&self, system: Rpc, side: Side, keys: usize, delay: Duration) -> Result<Duration> {
        let command = match side {
            Side::Node => "pin/add",
            Side::Kubo => "routing/provide",
        };
        let announce = |cid: &str| system.call(&format!("{command}?arg={cid}&recursive=true"), &[]);
        let file = [("file".to_owned(), content::random(32 * keys)?)];
        let root = system.hash("add?pin=false&raw-leaves=true&chunker=size-32", &file)?;
        let mut leaves = content::links(system, &root, "&recursive=true")?;
        leaves.retain(|cid| cid.starts_with("bafk"));
        ensure!(leaves.len() == keys, "the file has {} leaves", leaves.len());

        let first = [content::block(system, 100)?];
        announce(&first[0])?;
        ensure!(self.until_stored(self.expect(&first)?)?.1 == 0, "the first key hasn't reached all servers");
        let live = self.servers.len() - FROZEN;
        let mut records = self.expect(&leaves)?;
        records.truncate(live);
        ensure!(records[0].lacking()? == keys, "keys were announced before the start");
        self.servers[live..].iter().try_for_each(|server| server.signal(Signal::Stop))?;
        let begun = Instant::now();
        wait::pause(delay);
        announce(&root)?;
        let (last, lost) = self.until_stored(records)?;
        let took = last - begun;
        let all = keys * live;
        println!("{side:?}: {} of {all} records were stored in {took:.2?}", all - lost);
        ensure!(lost == 0, "{lost} records are lacking");
        Ok(took)
    }

    fn expect(&self, cids: &[String]) -> Result<Vec<Records>> {
        (0..self.servers.len()).map(|index| Records::expect(&self.dir.join(index.to_string()), cids)).collect()
    }

    /// Waits until all records are stored, or no more come. Returns when the last was seen, and how many are lacking.
    /// Watches one server at a time, which leaves the processors to the system.
    fn until_stored(&self, records: Vec<Records>) -> Result<(Instant, usize)> {
        let mut last = Instant::now();
        let mut lost = 0;
        for (server, mut records) in self.servers.iter().zip(records) {
            let flush = || server.rpc.ask(&format!("routing/findprovs?arg={ABSENT}&timeout=50ms"), &[]).map(drop);
            let mut lacking = records.lacking()?;
            while 0 < lacking && last.elapsed() < TIMEOUT {
                if lacking <= UNWRITTEN_MAX || last.elapsed() > 8 * POLL {
                    flush()?;
                }
                let before = std::mem::replace(&mut lacking, records.lacking()?);
                if lacking < before {
                    last = Instant::now();
                }
                if 0 < lacking {
                    wait::pause(POLL);
                }
            }
            lost += lacking;
        }
        Ok((last, lost))
    }
}

const POLL: Duration = Duration::from_millis(250);
const FROZEN: usize = 3;
const ANNOUNCING: &str = "swarm_share = \"pinned\"\nswarm_announce = true\nswarm_dht = \"lan\"\n";

/// The file `hello world`, which nobody announces here.
const ABSENT: &str = "Qmf412jQZiuVUtdgnB36FXFX7xg5V6KEbSJ4dpQuhkLyfD";
