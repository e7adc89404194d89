//! Kubo follows the cluster's IPNS names, and Kubo's commands for peers, keys and names work at a node.

use std::fs;

use anyhow::{Context, Result, ensure};
use xtask::live::reply::Reply;
use xtask::live::wait;

use crate::clients::kubo::output;
use crate::clients::rpc::Rpc;
use crate::clients::swarm::fixture::{LOOPBACK, SwarmFixture};
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::plan::{Control, Plan, TIMEOUT};
use crate::clients::swarm::steps::Steps;

pub(crate) fn check(plan: &Plan<'_>, steps: &mut Steps<'_>) -> Result<()> {
    let mut fixture = SwarmFixture::open(plan, LOOPBACK, "")?;
    let reader = fixture.peer(Role::Seeker)?;
    steps.run("id, swarm and ping", ("Kubo", 0), || peers(&fixture, &reader));
    steps.run("key and name commands", ("Kubo", 1), || commands(&fixture, &reader));
    steps.run("key rename and key rm", ("Kubo", 0), || {
        let ours = key_changes(&reader, fixture.nodes[1])?;
        let kubos = key_changes(&reader, reader.rpc)?;
        ensure!(ours == kubos, "the node printed {ours:?}, and Kubo {kubos:?}");
        Ok(())
    });
    steps.run("a key from Kubo, with its sequence", ("Kubo", 2), || imported_key(plan, &fixture, &reader));
    let cast = fixture.members.cast()?;
    steps.run("name follows ref set, leader killed", ("Kubo", cast.own), || {
        let node = fixture.nodes[cast.own];
        let members = &mut fixture.members;
        let [first, second, third] = [page(node, "first")?, page(node, "second")?, page(node, "third")?];
        members.blockraft(["key", "gen", "site"])?;
        members.blockraft(["ref", "set", "www", &first])?;
        members.blockraft(["name", "publish", "--key", "site", "www"])?;
        let name = name_of(node, "site")?;
        until_resolved(&reader, &name, &first)?;
        members.blockraft(["ref", "set", "www", &second])?;
        until_resolved(&reader, &name, &second)?;
        if plan.injects(Control::Unpublished) {
            members.blockraft(["name", "unpublish", "--key", "site"])?;
        }
        let leader = members.leader(TIMEOUT)?;
        members.kill(leader);
        let next = members.leader(TIMEOUT)?;
        members.blockraft(["ref", "set", "www", &third])?;
        until_resolved(&reader, &name, &third)?;
        at_gateway(&fixture, next, &name, "third")
    });
    fixture.close()
}

fn peers(fixture: &SwarmFixture, reader: &Peer) -> Result<()> {
    let node = fixture.nodes[0];
    let id = fixture.id(0);
    ensure!(reader.ipfs_at(node, &["id", "--format=<id>"])? == id, "`id` differs from the id in its addresses");
    ensure!(id != fixture.id(1) && id != fixture.id(2), "two nodes have one peer id");
    let unknown_peer = fixture.peer(Role::Direct)?;
    let is_listed = || anyhow::Ok(reader.ipfs_at(node, &["swarm", "peers"])?.contains(&unknown_peer.id));
    ensure!(!is_listed()?, "`swarm peers` lists a stranger");
    reader.ipfs_at(node, &["swarm", "connect", &unknown_peer.address()?])?;
    ensure!(is_listed()?, "`swarm peers` lacks the connected peer");
    wait::until(TIMEOUT, || unknown_peer.ipfs(&["swarm", "peers"]).ok()?.contains(id).then_some(()))
        .context("Kubo saw no connection from the node")?;
    unknown_peer.ipfs(&["swarm", "connect", &fixture.addresses[1]])?;
    let pongs = unknown_peer.ipfs(&["ping", "--count=1", fixture.id(1)])?;
    ensure!(pongs.contains("Pong received"), "no answer to a ping: {pongs}");
    Ok(())
}

fn commands(fixture: &SwarmFixture, reader: &Peer) -> Result<()> {
    let node = fixture.nodes[1];
    let cid = page(node, "by the RPC")?;
    let name = reader.ipfs_at(node, &["key", "gen", "notes"])?;
    let listed = reader.ipfs_at(node, &["key", "list", "-l"])?;
    let is_listed = listed.lines().any(|line| line.split_whitespace().eq([name.as_str(), "notes"]));
    ensure!(is_listed, "`key list` lacks the new key: {listed}");
    let published = reader.ipfs_at(node, &["name", "publish", "--quieter", "--key=notes", &cid])?;
    ensure!(published == name, "`name publish` tells {published} for {name}");
    until_resolved(reader, &name, &cid)?;
    let path = reader.ipfs_at(fixture.nodes[2], &["name", "resolve", &name])?;
    ensure!(path == format!("/ipfs/{cid}"), "another node resolves the name to {path}");
    Ok(())
}

/// The output of each command without the random IPNS names, or `None` for a failure.
fn key_changes(client: &Peer, server: Rpc) -> Result<Vec<Option<String>>> {
    let run = |line: &str| client.ipfs_at(server, &Vec::from_iter(line.split(' ')));
    let (id, _) = (run("key gen one")?, run("key gen two")?);
    let lines = [
        "name resolve --offline --stream ID",
        "name resolve --offline ID",
        "name publish --allow-offline --key=one /ipfs/bafkqaaa",
        "key rename one two",
        "key rename one one",
        "key rename --force one self",
        "key rename self three",
        "key rename one three",
        "key rename --force three two",
        "name resolve --offline --stream ID",
        "key rm self",
        "key rm -l two",
        "key rm two",
    ];
    Ok(lines.map(|line| run(&line.replace("ID", &id)).ok().map(|text| text.replace(&id, "ID"))).into())
}

/// Kubo publishes with a high sequence number, the nodes resolve that record, and then they take the key over.
fn imported_key(plan: &Plan<'_>, fixture: &SwarmFixture, reader: &Peer) -> Result<()> {
    let node = fixture.nodes[2];
    let members = &fixture.members;
    let publisher = fixture.peer(Role::Seeker)?;
    let old = page(node, "from Kubo")?;
    let new = page(node, "from the cluster")?;
    let name = publisher.ipfs(&["key", "gen", "moved"])?;
    publisher.ipfs(&["name", "publish", "--key=moved", "--resolve=false", "--sequence=1000000000000000000", &old])?;
    until_resolved(reader, &name, &old)?;
    let path = reader.ipfs_at(node, &["name", "resolve", &name])?;
    ensure!(path == format!("/ipfs/{old}"), "the node resolves Kubo's name to {path}");
    at_gateway(fixture, 0, &name, "from Kubo")?;

    let file = plan.dir.join("moved.key");
    let mut export = publisher.kubo.offline();
    export.args(["key", "export", "moved", "--output"]).arg(&file);
    drop(publisher);
    output(export)?;
    members.blockraft(["key", "import", "moved", &file.to_string_lossy()])?;
    fs::remove_file(&file)?;
    ensure!(name_of(node, "moved")? == name, "the imported key has another name");
    members.blockraft(["ref", "set", "moved", &new])?;
    members.blockraft(["name", "publish", "--key", "moved", "moved"])?;
    until_resolved(reader, &name, &new)
}

/// Adds a file with this text.
fn page(node: Rpc, text: &str) -> Result<String> {
    node.hash("add?cid-version=1", &[("page".to_owned(), text.into())])
}

fn name_of(node: Rpc, key: &str) -> Result<String> {
    let listed = node.json("key/list", &[])?;
    let found = listed["Keys"].as_array().into_iter().flatten().find(|found| found["Name"] == key);
    found.and_then(|found| found["Id"].as_str()).map(str::to_owned).with_context(|| format!("no {key} in {listed}"))
}

pub(crate) fn until_resolved(reader: &Peer, name: &str, cid: &str) -> Result<()> {
    let mut last = String::new();
    let resolved = wait::until(TIMEOUT, || {
        let path = reader.ipfs(&["name", "resolve", "--nocache", "--timeout=20s", name]);
        last = path.unwrap_or_else(|error| format!("{error:#}"));
        (last == format!("/ipfs/{cid}")).then_some(())
    });
    resolved.with_context(|| format!("Kubo doesn't resolve {name} to {cid}: {last}"))
}

fn at_gateway(fixture: &SwarmFixture, index: usize, name: &str, text: &str) -> Result<()> {
    let reply = Reply::fetch(fixture.members.gateway_address(index)?, &format!("GET /ipns/{name}"))?;
    let body = reply.text();
    ensure!(reply.status == 200 && body == text, "the gateway answers /ipns/{name} with {}: {body}", reply.status);
    Ok(())
}
