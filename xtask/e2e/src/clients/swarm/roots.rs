//! After a restart, an empty DHT learns every shared root from every node, and no private one.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use xtask::live::number_format;

use crate::clients::rpc::Rpc;
use crate::clients::swarm::content;
use crate::clients::swarm::fixture::{LOOPBACK, SwarmFixture};
use crate::clients::swarm::peer::Role;
use crate::clients::swarm::plan::{Plan, TIMEOUT};
use crate::clients::swarm::steps::Steps;

pub(crate) fn check(plan: &Plan<'_>, steps: &mut Steps<'_>) -> Result<()> {
    let mut fixture = SwarmFixture::open(plan, LOOPBACK, "")?;
    let mut shared = Vec::new();
    let mut private = Vec::new();
    for number in 0..plan.sizes.roots {
        if number.is_multiple_of(10) {
            private.push(pin(fixture.nodes[0], &format!("private/{number}"))?);
        }
        shared.push(pin(fixture.nodes[0], &format!("public/{number}"))?);
    }
    let begun = Instant::now();
    fixture.restart_in_an_empty_dht()?;
    let seeker = fixture.peer(Role::Seeker)?;
    steps.run("all roots are found after a restart", ("fresh Kubo", 0), || {
        let limit = TIMEOUT + Duration::from_millis(200) * plan.sizes.roots;
        for cid in &shared {
            fixture.until_announced(&seeker, cid, limit.saturating_sub(begun.elapsed()))?;
        }
        println!("all {} roots were looked up {} after the kill", shared.len(), number_format::time(begun.elapsed()));
        Ok(())
    });
    steps.run("no private root is found", ("fresh Kubo", 0), || {
        for cid in &private {
            ensure!(seeker.providers(cid)?.is_empty(), "the private root {cid} was announced");
        }
        Ok(())
    });
    fixture.close()
}

fn pin(node: Rpc, name: &str) -> Result<String> {
    let cid = content::block(node, 100)?;
    node.call(&format!("pin/add?arg={cid}&name={name}"), &[])?;
    Ok(cid)
}
