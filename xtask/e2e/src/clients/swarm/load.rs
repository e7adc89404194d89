//! Pins that nobody can supply delay no other pin, and misbehaving peers cause no election and take bounded memory.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::wait;

use crate::bench::process_table::{forget_resident_bytes_max, resident_mib_max};
use crate::clients::kubo::output;
use crate::clients::swarm::content;
use crate::clients::swarm::fixture::{LOOPBACK, SwarmFixture};
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::pin_requests::{request_pin, status, until_pinned};
use crate::clients::swarm::plan::{Control, Plan, TIMEOUT};
use crate::clients::swarm::steps::Steps;

pub(crate) fn check(plan: &Plan<'_>, steps: &mut Steps<'_>) -> Result<()> {
    let mut fixture = SwarmFixture::open(plan, LOOPBACK, "")?;
    let origin = fixture.peer(Role::Direct)?;
    if let Some(command) = plan.javascript("js-libp2p", "load.js")? {
        let leader = fixture.members.cast()?.leader;
        steps.run("misbehaving peers and 20 readers", ("js-libp2p", leader), || {
            under_load(plan, command, &mut fixture, &origin)
        });
        fixture.members.recover()?;
    }
    steps.run("a good pin beside 100 stuck ones", ("/pins", 0), || beside_stuck_pins(plan, &fixture, &origin));
    fixture.close()
}

/// The stuck pins name the good pin's origin too, and so compete for its wants.
fn beside_stuck_pins(plan: &Plan<'_>, fixture: &SwarmFixture, origin: &Peer) -> Result<()> {
    let node = fixture.nodes[0];
    let origins = [origin.address()?];
    let median = |delay: Duration| {
        let mut times = Vec::new();
        for _ in 0..GOOD_PINS {
            let cid = content::file(origin, &plan.dir, plan.sizes.file_mib.min(GOOD_MIB), &[])?;
            let begun = Instant::now();
            wait::pause(delay);
            request_pin(node, &cid, &origins)?;
            until_pinned(node, &cid, TIMEOUT)?;
            times.push(begun.elapsed());
        }
        times.sort_unstable();
        anyhow::Ok(times[GOOD_PINS / 2])
    };
    let alone = median(Duration::ZERO)?;
    let stuck = (0..STUCK_PINS).map(|_| content::unobtainable(origin.rpc)).collect::<Result<Vec<_>>>()?;
    stuck.iter().try_for_each(|cid| request_pin(node, cid, &origins))?;
    for cid in &stuck {
        let info = || status(fixture.nodes[1], cid).map(|told| told["info"].to_string()).unwrap_or_default();
        wait::until(TIMEOUT, || Some(info()).filter(|info| info.contains(cid) && info.contains(&origin.id)))
            .with_context(|| format!("a stuck pin doesn't tell its missing block and who was asked: {}", info()))?;
    }
    let beside = median(if plan.injects(Control::SlowPin) { 3 * alone } else { Duration::ZERO })?;
    for cid in &stuck {
        ensure!(status(node, cid)?["status"] == "pinning", "a stuck pin has ended before the measurement");
    }
    let ratio = beside.div_duration_f64(alone);
    println!(
        "the median good pin took {alone:.2?} alone and {beside:.2?} beside {STUCK_PINS} stuck pins: {ratio:.2} times"
    );
    ensure!(ratio <= DELAY_MAX, "the stuck pins delay a good one");
    Ok(())
}

/// All of the load goes to the leader.
fn under_load(plan: &Plan<'_>, mut command: Command, fixture: &mut SwarmFixture, origin: &Peer) -> Result<()> {
    let options = ["--raw-leaves", "--chunker=size-1048576"];
    let cid = content::file(origin, &plan.dir, plan.sizes.file_mib.clamp(8, READ_MIB_MAX), &options)?;
    request_pin(fixture.nodes[0], &cid, &[origin.address()?])?;
    until_pinned(fixture.nodes[0], &cid, plan.timeout())?;
    let list = plan.dir.join("leaves");
    let mut leaves = content::links(origin.rpc, &cid, "&recursive=true")?;
    leaves.retain(|cid| cid.starts_with("bafk"));
    fs::write(&list, leaves.join("\n"))?;

    // Memory that the fetch has left to the allocator would hide growth.
    (0..fixture.nodes.len()).for_each(|index| fixture.members.kill(index));
    fixture.members.recover()?;
    let leader = fixture.members.cast()?.leader;
    let term = |fixture: &SwarmFixture| anyhow::Ok(fixture.members.status()?.iter().map(|node| node.term).max());
    let first_term = term(fixture)?;
    let ids = Vec::from_iter(fixture.members.ids().into_iter().flatten());
    ids.iter().try_for_each(|id| forget_resident_bytes_max(*id))?;
    let before = ids.iter().map(|id| resident_mib_max(*id)).collect::<Result<Vec<_>>>()?;

    command.arg(fixture.members.api(leader)?).arg(&fixture.addresses[leader]).arg(&list);
    println!("{}", output(command)?);
    for name in [DROPPED_BLOCKS, BAD_MESSAGES] {
        ensure!(fixture.metric(leader, name)? > 0.0, "{name} is 0: the node didn't see that load");
    }
    if plan.injects(Control::Election) {
        fixture.members.cast_with_follower(leader)?;
    }
    let mut grown = 0.0_f64;
    for (id, before) in ids.iter().zip(before) {
        grown = grown.max(resident_mib_max(*id)? - before);
    }
    println!("under that load, a node took at most {grown:.0} MiB more memory");
    ensure!(term(fixture)? == first_term, "there was an election");
    ensure!(grown <= if plan.injects(Control::NoMemory) { 0.0 } else { GROWTH_MIB_MAX }, "that is too much memory");
    Ok(())
}

const STUCK_PINS: usize = 100;
const GOOD_PINS: usize = 5;
const GOOD_MIB: u32 = 32;

/// The ratio of times that is still noise.
const DELAY_MAX: f64 = 2.0;

/// Twice the allowed growth: a node can't buffer all that the stalled reader wants.
const READ_MIB_MAX: u32 = 512;
const GROWTH_MIB_MAX: f64 = 256.0;

const DROPPED_BLOCKS: &str = "blockraft_swarm_dropped_blocks_total";
const BAD_MESSAGES: &str = "blockraft_swarm_bad_messages_total";
