//! A single node with Kubo: private networks, the manual's example, bad origins, WebSocket, and delegated routing.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xtask::live::wait;

use crate::clients::swarm::bad_peers::BadPeers;
use crate::clients::swarm::content;
use crate::clients::swarm::names::until_resolved;
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::pin_requests::{request_pin, until_pinned};
use crate::clients::swarm::plan::{Control, Plan, Round, TIMEOUT};
use crate::clients::swarm::privacy::QUIET;
use crate::clients::swarm::router::{Router, gateway_record};
use crate::clients::swarm::single_node::SingleNode;
use crate::clients::swarm::steps::Steps;

pub(crate) fn check(plan: &Plan<'_>, steps: &mut Steps<'_>) -> Result<()> {
    let bootstrap = Peer::start(&plan.dir.join("bootstrap"), Role::Seeker)?;
    let origin = Peer::start_with(&plan.dir.join("origin"), Role::Direct, |config| {
        config["Addresses"]["Swarm"] = json!(["/ip4/127.0.0.1/tcp/0/ws"]);
    })?;
    let mut bad_peers = BadPeers::start(&plan.dir)?;
    let settings = example_settings(plan)? + &bad_peers.settings(&bootstrap)?;
    let node = SingleNode::start(plan, &plan.dir.join("cluster"), &settings)?;
    bad_peers.idle_at(&node.address)?;
    steps.run("a WebSocket origin beside bad ones", ("/pins", 0), || {
        among_bad_origins(plan, &node, &origin, &bad_peers)
    });
    steps.run("the manual's example is shared", ("Kubo", 0), || example(&node, &origin, &bootstrap));
    if plan.sizes.round == Round::Whole || plan.injects(Control::IdleLeaves) {
        steps.run("an idle reader stays connected", ("Kubo", 0), || idle_reader(plan, &node));
    }
    bad_peers.close()?;
    drop((node, bootstrap));
    closed(plan, &origin, steps)?;
    routed(plan, &origin, steps)
}

/// The first settings of the manual's page, without their addresses.
fn example_settings(plan: &Plan<'_>) -> Result<String> {
    let page = fs::read_to_string(plan.workspace.root().join("docs/use/swarm.md"))?;
    let (_, rest) = page.split_once("```toml\n").context("the manual has no example")?;
    let lines = rest.split_inclusive('\n').take_while(|line| !line.starts_with("```"));
    let text: String = lines.filter(|line| !line.contains('/')).collect();
    Ok(if plan.injects(Control::ShareAll) { text.replace("pinned", "all") } else { text })
}

/// The slow origin would need four minutes. The liar is a Kubo with damaged files, which it serves unchecked.
fn among_bad_origins(plan: &Plan<'_>, node: &SingleNode, good: &Peer, bad_peers: &BadPeers) -> Result<()> {
    let repository = plan.dir.join("liar");
    let file = [("file".to_owned(), content::random(4 << 20)?)];
    let liar = Peer::start(&repository, Role::Direct)?;
    let cid = good.rpc.hash("add", &file)?;
    bad_peers.slow.rpc.call("add", &file)?;
    liar.rpc.call("add", &file)?;
    for shard in fs::read_dir(repository.join("blocks"))? {
        for block in fs::read_dir(shard?.path()).into_iter().flatten() {
            let path = block?.path();
            // The root stays intact, so that the liar becomes a source.
            if fs::metadata(&path)?.len() > 100_000 {
                fs::write(path, content::random(100_000)?)?;
            }
        }
    }
    let mut origins = [bad_peers.addresses.clone(), vec![liar.address()?]].concat();
    origins.extend((!plan.injects(Control::NoSource)).then_some(good.address()?));
    request_pin(node.rpc, &cid, &origins)?;
    until_pinned(node.rpc, &cid, TIMEOUT)?;
    ensure!(node.rpc.call(&format!("cat?arg={cid}"), &[])? == file[0].1, "the file has other bytes");
    Ok(())
}

fn example(node: &SingleNode, origin: &Peer, reader: &Peer) -> Result<()> {
    let loose = content::block(node.rpc, 100)?;
    let cid = content::block(origin.rpc, 100)?;
    origin.rpc.call(&format!("pin/remote/service/add?arg=cluster&arg=http://{}&arg=any", node.rpc.0), &[])?;
    let limit = format!("--timeout={}s", TIMEOUT.as_secs());
    origin.ipfs(&["pin", "remote", "add", "--service", "cluster", "--name", "photos", &limit, &cid])?;
    origin.rpc.call(&format!("block/rm?arg={cid}"), &[])?;
    wait::until(TIMEOUT, || reader.providers(&cid).ok()?.pop_first()).context("the pin isn't announced")?;
    ensure!(reader.gets(&cid, TIMEOUT)?, "the pin isn't shared");
    ensure!(!reader.gets(&loose, QUIET)?, "a block without a pin is shared");
    Ok(())
}

fn idle_reader(plan: &Plan<'_>, node: &SingleNode) -> Result<()> {
    let reader = Peer::start(&plan.dir.join("idle"), Role::Hidden)?;
    reader.connect(&node.address)?;
    if plan.injects(Control::IdleLeaves) {
        reader.ipfs(&["swarm", "disconnect", &node.address])?;
    }
    let has_no_peer = || reader.rpc.json("swarm/peers", &[]).ok().filter(|told| told["Peers"][0].is_null());
    ensure!(wait::until(IDLE, has_no_peer).is_none(), "the connection has ended");
    ensure!(reader.gets(&content::pinned_block(node.rpc, 100)?, TIMEOUT)?, "the reader gets no block");
    Ok(())
}

fn closed(plan: &Plan<'_>, keyless: &Peer, steps: &mut Steps<'_>) -> Result<()> {
    let with_key = |digit: &str| {
        let repository = plan.dir.join(format!("key-{digit}"));
        let file = repository.join("swarm.key");
        fs::create_dir(&repository)?;
        fs::write(&file, format!("/key/swarm/psk/1.0.0/\n/base16/\n{}\n", digit.repeat(64)))?;
        anyhow::Ok((Peer::start(&repository, Role::Direct)?, file))
    };
    let (member, file) = with_key("a")?;
    let (unknown_peer, _) = with_key("b")?;
    let key = if plan.injects(Control::NoKey) { String::new() } else { format!("swarm_key_file = {file:?}") };
    let node = SingleNode::start(plan, &plan.dir.join("closed"), &format!("swarm_share = \"pinned\"\n{key}"))?;
    let dials = |peer: &Peer| anyhow::Ok([(peer.rpc, node.address.clone()), (node.rpc, peer.address()?)]);
    steps.run("another swarm.key, or none", ("Kubo", 0), || {
        for (from, to) in [dials(keyless)?, dials(&unknown_peer)?].concat() {
            let dialled = from.ask(&format!("swarm/connect?arg={to}&timeout={}s", QUIET.as_secs()), &[])?;
            ensure!(dialled.is_err(), "a dial of {to} succeeded without a common key");
        }
        let told = node.rpc.json("swarm/peers", &[])?;
        ensure!(told["Peers"][0].is_null(), "the node has peers: {told}");
        Ok(())
    });
    steps.run("the same swarm.key", ("Kubo", 0), || {
        member.connect(&node.address)?;
        ensure!(member.gets(&content::pinned_block(node.rpc, 100)?, TIMEOUT)?, "Kubo gets no block");
        Ok(())
    });
    Ok(())
}

/// Nobody has a DHT here.
fn routed(plan: &Plan<'_>, origin: &Peer, steps: &mut Steps<'_>) -> Result<()> {
    let is_named = !plan.injects(Control::NoSource);
    let router = Router::start(|own| {
        let gateways = [own].into_iter().chain(is_named.then(|| origin.gateway()));
        gateways.map(|gateway| gateway_record(&origin.id, gateway)).collect()
    })?;
    let settings = format!("swarm_fetch = true\nswarm_routers = \"http://{}\"", router.address);
    let node = SingleNode::start(plan, &plan.dir.join("routed"), &settings)?;
    steps.run("a router names a Kubo's gateway", ("/pins", 0), || {
        let cid = content::file(origin, &plan.dir, 2, &[])?;
        request_pin(node.rpc, &cid, &[])?;
        until_pinned(node.rpc, &cid, TIMEOUT)
    });
    steps.run("a name, with the node as router", ("Kubo", 0), || {
        let asked = if is_named { node.members.gateway_address(0)? } else { router.address };
        let reader = Peer::start_with(&plan.dir.join("delegating"), Role::Hidden, |config| {
            config["Routing"] = json!({ "Type": "delegated", "DelegatedRouters": [format!("http://{asked}")] });
        })?;
        let cid = content::pinned_block(node.rpc, 100)?;
        let name = reader.ipfs_at(node.rpc, &["name", "publish", "--quieter", "--allow-offline", &cid])?;
        until_resolved(&reader, &name, &cid)
    });
    Ok(())
}

/// Longer than a node keeps an unused connection that it has dialled itself.
const IDLE: Duration = Duration::from_secs(80);
