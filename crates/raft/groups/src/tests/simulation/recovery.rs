//! Recovers a group by force at the end of a run, and lets the removed members return. The runtime has `start_paused`.

use core::time::Duration;
use std::sync::Arc;

use tokio::time::sleep;

use crate::host::HostId;
use crate::tests::line::address;
use crate::tests::simulation::run_state::{Stage, RunState};

/// This cuts other groups off from their peers, so they must have been checked.
pub(crate) async fn recover_by_force(world: &Arc<RunState>, group: &'static str) -> Result<(), String> {
    let members = world.wanted(group);
    if members.len() < 2 {
        return Ok(());
    }
    for (id, member) in &members {
        world.change((group, *id), |member| member.stage = Stage::Leaving);
        member.node.as_ref().ok_or(format!("member {id} of {group} doesn't run"))?.shutdown().await;
        world.change((group, *id), |member| member.node = None);
    }
    let (survivor, place) = world.pick(&members);
    let host = world.process(place.host).await.host;
    let lost = Vec::from_iter(members.iter().filter(|(id, _)| *id != survivor));
    for (_, member) in &lost {
        match world.draw(0..3) {
            0 => host.remove_host(member.host),
            1 => host.add_host(member.host, address(HostId(100 + member.host.0))).unwrap(),
            _ => {}
        }
    }
    world.change((group, survivor), |member| member.lost = Vec::from_iter(lost.iter().map(|(id, _)| *id)));
    for (id, _) in &members {
        world.start_member((group, *id)).await;
        world.wait(0..500).await;
    }
    sleep(FENCE_TIME_MAX).await;
    for (id, _) in lost {
        let member = world.member((group, *id));
        if !member.knows_its_removal && member.node.and_then(|node| node.superseded_by()) != Some(survivor) {
            return Err(format!("member {id} of {group} isn't fenced after the recovery of member {survivor}"));
        }
        world.count("fenced");
    }
    Ok(())
}

/// Several repetitions of a dial.
const FENCE_TIME_MAX: Duration = Duration::from_secs(2);
