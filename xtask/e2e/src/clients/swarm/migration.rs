//! The pinset of an IPFS Cluster moves from three Kubos to three nodes, with the keys and the peer id of one Kubo.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xtask::live::daemon::Daemon;
use xtask::live::signal::Signal;
use xtask::live::wait;

use crate::clients::kubo::output;
use crate::clients::swarm::content;
use crate::clients::swarm::fixture::{LOOPBACK, SwarmFixture};
use crate::clients::swarm::names::until_resolved;
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::pin_requests::{request, status};
use crate::clients::swarm::plan::{Control, Plan, TIMEOUT};
use crate::clients::swarm::steps::Steps;

pub(crate) fn check(plan: &Plan<'_>, pins: usize, steps: &mut Steps<'_>) -> Result<()> {
    let mut fixture = SwarmFixture::open(plan, LOOPBACK, "")?;
    let first = Peer::start(&plan.dir.join(REPOSITORY), Role::Seeker)?;
    first.join(&fixture.bootstrap)?;
    let kubos = [first, fixture.peer(Role::Hidden)?, fixture.peer(Role::Hidden)?];
    let roots = fill(plan, &kubos, pins)?;
    steps.run("a move, killed and repeated", ("blockraft", 0), || through_a_kill(plan, &fixture, &kubos, pins));
    if plan.injects(Control::CarelessMove) {
        fixture.members.blockraft(["import", "--from", &format!("http://{}", kubos[0].rpc.0)])?;
    }
    steps.run("removing a moved pin frees blocks", ("/pins", 1), || remove(&fixture, &roots[0]));
    let [first, ..] = { kubos };
    steps.run("the other pins are as they were", ("/pins", 2), || {
        for (number, cid) in roots.iter().enumerate().skip(1) {
            let told = status(fixture.nodes[2], cid)?;
            let is_dated = told["created"].as_str().is_some_and(|time| time.starts_with(CREATED));
            let is_named = told["pin"]["name"] == format!("pin-{number}") && told["pin"]["meta"]["root"] == *cid;
            ensure!(is_dated && is_named && told["status"] == "pinned", "pin {number} differs: {told}");
            ensure!(fixture.nodes[2].call(&format!("cat?arg={cid}"), &[])? == file(number), "{cid} has other bytes");
        }
        Ok(())
    });
    steps.run("keys, peer id and names move", ("Kubo", 0), || {
        identity(plan, &mut fixture, first, [&roots[1], &roots[2]])
    });
    fixture.close()
}

/// Pins each file at one Kubo, writes the pinset, and returns its roots.
fn fill(plan: &Plan<'_>, kubos: &[Peer; 3], pins: usize) -> Result<Vec<String>> {
    let mut roots = Vec::new();
    let mut pinset = String::new();
    for (number, kubo) in (0..pins).zip(kubos.iter().cycle()) {
        let cid = kubo.rpc.hash("add?chunker=size-512", &[("file".to_owned(), file(number))])?;
        let pin = json!({
            "cid": cid, "name": format!("pin-{number}"), "mode": "recursive", "metadata": { "root": cid },
            "allocations": [kubo.id], "timestamp": format!("{CREATED}Z"), "expire_at": "0001-01-01T00:00:00Z",
        });
        pinset += &format!("{pin}\n");
        roots.push(cid);
    }
    fs::write(plan.dir.join(PINSET), pinset)?;
    Ok(roots)
}

/// Two leaves that no other file has.
fn file(number: usize) -> Vec<u8> {
    format!("{number:<512}{number:>512}").into_bytes()
}

/// The last Kubo is frozen until the kill, so even a fast move can't end before.
fn through_a_kill(plan: &Plan<'_>, fixture: &SwarmFixture, kubos: &[Peer; 3], pins: usize) -> Result<()> {
    let import = || {
        let mut command = Command::new(&plan.programs.blockraft);
        command.env("BLOCKRAFT_CLIENT", fixture.members.dir().join("client"));
        command.args(["import", "--pinset"]).arg(plan.dir.join(PINSET));
        command.args(kubos.iter().map(|kubo| format!("--from=http://{}", kubo.rpc.0)));
        command
    };
    let count = || {
        let listed = request(fixture.nodes[0], "GET /pins?limit=1", "")?;
        anyhow::Ok(listed["count"].as_u64().context("/pins told no count")? as usize)
    };
    if plan.injects(Control::LateKill) {
        output(import())?;
    }
    let log = plan.dir.join("import.log");
    let begun = Instant::now();
    kubos[2].signal(Signal::Stop)?;
    let running = Daemon::start(&mut import(), &log)?;
    let limit = TIMEOUT + Duration::from_secs(pins as u64 / 20);
    let third = wait::until(limit, || count().ok().filter(|count| pins <= 3 * count));
    drop(running);
    kubos[2].signal(Signal::Continue)?;
    ensure!(third.is_some(), "a third of the pins never arrived: {}", fs::read_to_string(log)?);
    let before = count()?;
    ensure!(before < pins, "the kill came after the move");
    println!("the command was killed after {before} of {pins} pins and {:.1?}", begun.elapsed());
    let begun = Instant::now();
    let printed = output(import())?;
    println!("its repetition took {:.1?}: {}", begun.elapsed(), printed.lines().last().unwrap_or_default());
    ensure!(count()? == pins, "the cluster has {} pins", count()?);
    Ok(())
}

fn remove(fixture: &SwarmFixture, cid: &str) -> Result<()> {
    let node = fixture.nodes[1];
    let members = &fixture.members;
    let collect = || anyhow::Ok(serde_json::from_str::<Value>(&members.blockraft(["gc", "--remove", "--json"])?)?);
    // The killed command has left its import open.
    members.blockraft(["imports", "end", "--all"])?;
    collect()?;
    let blocks = content::links(node, cid, "")?.len() + 1;
    let id = status(node, cid)?["requestid"].take();
    request(node, &format!("DELETE /pins/{}", id.as_str().context("the pin has no id")?), "")?;
    let collected = collect()?;
    ensure!(collected["blocks"] == blocks, "the pin had {blocks} blocks, and collection tells {collected}");
    // `block/stat` may miss the latest deletes through other members. A listing is linearizable.
    request(node, "GET /pins?limit=1", "")?;
    ensure!(node.ask(&format!("block/stat?arg={cid}"), &[])?.is_err(), "the root is still stored");
    Ok(())
}

fn identity(plan: &Plan<'_>, fixture: &mut SwarmFixture, kubo: Peer, [old, new]: [&str; 2]) -> Result<()> {
    let names = [("self", kubo.id.clone()), ("site", kubo.new_id("site")?)];
    for (key, name) in &names {
        kubo.rpc.call(&format!("name/publish?arg={old}&key={key}&resolve=false&sequence=7"), &[])?;
        until_resolved(&fixture.bootstrap, name, old)?;
    }
    let keys = format!("--keys={}", plan.dir.join(REPOSITORY).display());
    let peer_id = (!plan.injects(Control::CarelessMove)).then_some("--peer-id=1");
    fixture.members.blockraft(["import", &keys].into_iter().chain(peer_id))?;
    drop(kubo);
    fixture.members.kill(0);
    fixture.members.recover()?;
    ensure!(fixture.nodes[0].json("id", &[])?["ID"] == names[0].1, "the node hasn't Kubo's peer id");
    for ((key, name), node) in names.iter().zip(&fixture.nodes) {
        node.call(&format!("name/publish?arg={new}&key={key}"), &[])?;
        until_resolved(&fixture.bootstrap, name, new)?;
    }
    Ok(())
}

const REPOSITORY: &str = "first";
const PINSET: &str = "pins.json";
const CREATED: &str = "2021-03-04T05:06:07";
