//! Pins fetch from every kind of source, under continuous garbage collection and through the death of the fetching
//! node.

use anyhow::{Context, Result, ensure};
use xtask::live::wait;

use crate::clients::swarm::content;
use crate::clients::swarm::fixture::{LOOPBACK, SwarmFixture};
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::pin_requests::{remote_add, request_pin, status, until_pinned};
use crate::clients::swarm::plan::{Control, Plan, Round, TIMEOUT};
use crate::clients::swarm::readers::{self, Shelf};
use crate::clients::swarm::steps::Steps;
use crate::cluster::files::GC_SETTINGS;

pub(crate) fn check(plan: &Plan<'_>, steps: &mut Steps<'_>) -> Result<()> {
    let gateway = Peer::start(&plan.dir.join("gateway"), Role::Hidden)?;
    let settings = format!("swarm_gateways = \"http://{}\"\n{GC_SETTINGS}", gateway.gateway());
    let mut fixture = SwarmFixture::open(plan, LOOPBACK, &settings)?;
    let mut shelf = Shelf::default();
    // The origin has no DHT, so only the addresses in a pin request lead there.
    let origin = fixture.peer(Role::Direct)?;
    from_origin(plan, &fixture, &origin, &mut shelf, steps)?;

    let cast = fixture.members.cast()?;
    steps.run("remote pin of a file, leader killed", ("Kubo", cast.leader), || {
        let cid = content::file(&origin, &plan.dir, plan.sizes.file_mib, &[])?;
        through_a_kill(plan, &mut fixture, &origin, &cid, [cast.leader, cast.other])?;
        shelf.keep(&origin, &cid)
    });
    fixture.members.recover()?;
    if plan.sizes.round == Round::Whole {
        let cast = fixture.members.cast()?;
        steps.run("remote pin of a folder, node killed", ("Kubo", cast.own), || {
            let cid = content::sharded_dir(&origin, &plan.dir, plan.sizes.files)?;
            through_a_kill(plan, &mut fixture, &origin, &cid, [cast.own, cast.other])?;
            shelf.keep(&origin, &cid)
        });
        fixture.members.recover()?;
    }
    from_other_sources(&fixture, &origin, &gateway, &mut shelf, steps);
    drop((origin, gateway));
    readers::check(plan, &mut fixture, &shelf, steps)?;
    fixture.close()
}

fn from_origin(
    plan: &Plan<'_>,
    fixture: &SwarmFixture,
    origin: &Peer,
    shelf: &mut Shelf,
    steps: &mut Steps<'_>,
) -> Result<()> {
    let limit = format!("--timeout={}s", plan.timeout().as_secs());
    // Pinned until the listing is known to show the block.
    let loose = content::pinned_block(fixture.nodes[0], 100)?;
    let is_stored = || anyhow::Ok(String::from_utf8(fixture.nodes[0].call("refs/local", &[])?)?.contains(&loose));
    ensure!(is_stored()?, "the listing lacks a new block");
    fixture.nodes[0].call(&format!("pin/rm?arg={loose}"), &[])?;
    steps.run("remote pin of a file", ("Kubo", 0), || {
        let cid = content::file(origin, &plan.dir, plan.sizes.file_mib, &[])?;
        remote_add(origin, fixture.nodes[0], &cid, &[&limit])?;
        shelf.keep(origin, &cid)
    });
    steps.run("remote pin of a sharded folder", ("Kubo", 1), || {
        let cid = content::sharded_dir(origin, &plan.dir, plan.sizes.files)?;
        remote_add(origin, fixture.nodes[1], &cid, &[&limit])?;
        shelf.keep_file(origin, &format!("/ipfs/{cid}/{}", plan.sizes.files / 2))?;
        shelf.keep(origin, &cid)
    });
    steps.run("remote pin of a DAG-CBOR chain", ("Kubo", 2), || {
        let cid = content::chain(origin.rpc, plan.sizes.files / 20)?;
        remote_add(origin, fixture.nodes[2], &cid, &[&limit])?;
        shelf.keep(origin, &cid)
    });
    steps.run("collection beside the fetches", ("RPC", 0), || {
        let is_gone = || is_stored().is_ok_and(|is_stored| !is_stored).then_some(());
        wait::until(TIMEOUT, is_gone).context("a block without a pin stays")
    });
    Ok(())
}

/// Kills `victim` after a third of the blocks, and follows the pin at `witness`. The origin lacks the last block until
/// then, so even a fast fetch can't end before the kill.
fn through_a_kill(
    plan: &Plan<'_>,
    fixture: &mut SwarmFixture,
    origin: &Peer,
    cid: &str,
    [victim, witness]: [usize; 2],
) -> Result<()> {
    let blocks = content::links(origin.rpc, cid, "&recursive=true")?;
    let last = blocks.last().context("the content is a single block")?;
    let withheld = origin.rpc.call(&format!("block/get?arg={last}"), &[])?;
    if !plan.injects(Control::LateKill) {
        origin.rpc.call(&format!("block/rm?arg={last}"), &[])?;
    }
    let before = fixture.metric(witness, "blockraft_blocks")?;
    let arrived = |fixture: &SwarmFixture| fixture.metric(witness, "blockraft_blocks").map_or(0.0, |now| now - before);
    remote_add(origin, fixture.nodes[victim], cid, &["--background"])?;
    let third = || Some(arrived(fixture)).filter(|arrived| blocks.len() as f64 <= 3.0 * arrived);
    let stored = wait::until(plan.timeout(), third).context("a third of the blocks never arrived")?;
    if plan.injects(Control::LateKill) {
        until_pinned(fixture.nodes[witness], cid, plan.timeout())?;
    }
    fixture.members.kill(victim);
    let told = wait::until(TIMEOUT, || status(fixture.nodes[witness], cid).ok()).context("no status after the kill")?;
    ensure!(told["status"] == "pinning" || told["status"] == "queued", "the kill came after the fetch: {told}");
    println!("node {} was killed after {stored} of {} blocks", victim + 1, blocks.len() + 1);
    // Kubo stores blocks by their hash, so the codec makes no difference.
    content::put(origin.rpc, withheld)?;
    until_pinned(fixture.nodes[witness], cid, plan.timeout())
}

fn from_other_sources(fixture: &SwarmFixture, origin: &Peer, gateway: &Peer, shelf: &mut Shelf, steps: &mut Steps<'_>) {
    let limit = format!("--timeout={}s", TIMEOUT.as_secs());
    let file = |peer: &Peer| peer.rpc.hash("add", &[("file".to_owned(), content::random(1 << 20)?)]);
    steps.run("remote pin through delegates", ("hidden Kubo", 0), || {
        let hidden = fixture.peer(Role::Hidden)?;
        let cid = file(&hidden)?;
        remote_add(&hidden, fixture.nodes[0], &cid, &[&limit])?;
        shelf.keep(&hidden, &cid)
    });
    steps.run("pin without origins, by the DHT", ("/pins", 1), || {
        let provider = fixture.peer(Role::Provider)?;
        let cid = file(&provider)?;
        provider.rpc.call(&format!("routing/provide?arg={cid}"), &[])?;
        wait::until(TIMEOUT, || fixture.bootstrap.providers(&cid).ok()?.contains(&provider.id).then_some(()))
            .context("Kubo announces nothing")?;
        request_pin(fixture.nodes[1], &cid, &[])?;
        until_pinned(fixture.nodes[1], &cid, TIMEOUT)?;
        shelf.keep(&provider, &cid)
    });
    steps.run("pin from a trustless gateway", ("/pins", 2), || {
        let cid = file(gateway)?;
        request_pin(fixture.nodes[2], &cid, &[])?;
        until_pinned(fixture.nodes[2], &cid, TIMEOUT)?;
        shelf.keep(gateway, &cid)
    });
    steps.run("pin add --fetch, a block of 2 MiB", ("blockraft", 0), || {
        let cid = content::block(origin.rpc, 2 << 20)?;
        let address = origin.address()?;
        fixture.members.blockraft(["pin", "add", "--fetch", "--origin", &address, "--name", "public/big", &cid])?;
        shelf.keep_small(origin, &cid)
    });
    steps.run("pin/add after swarm connect", ("Kubo", 0), || {
        let cid = file(origin)?;
        origin.ipfs_at(fixture.nodes[0], &["swarm", "connect", &origin.address()?])?;
        origin.ipfs_at(fixture.nodes[0], &["pin", "add", &limit, "--name", "public/added", &cid])?;
        shelf.keep_small(origin, &cid)
    });
}
