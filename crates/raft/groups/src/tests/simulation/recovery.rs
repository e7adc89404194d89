//! Recovers a group by force at the end of a run, and lets the removed members return. The runtime has `start_paused`.

use core::time::Duration;
use std::sync::Arc;

use tokio::time::sleep;

use crate::host::HostId;
use crate::tests::line::address;
use crate::tests::simulation::run_state::{RunState, Stage};

/// This cuts other groups off from their peers, so they must have been checked.
pub(crate) async fn recover_by_force(simulation: &Arc<RunState>, group: &'static str) -> Result<(), String> {
    let members = simulation.wanted(group);
    if members.len() < 2 {
        return Ok(());
    }
    for (id, member) in &members {
        simulation.change((group, *id), |member| member.stage = Stage::Leaving);
        member.node.as_ref().ok_or(format!("member {id} of {group} doesn't run"))?.shutdown().await;
        simulation.change((group, *id), |member| member.node = None);
    }
    let (survivor, member_location) = simulation.pick(&members);
    let host = simulation.process(member_location.host).await.host;
    let lost = Vec::from_iter(members.iter().filter(|(id, _)| *id != survivor));
    for (_, member) in &lost {
        match simulation.draw(0..3) {
            0 => host.remove_host(member.host),
            1 => host.add_host(member.host, address(HostId(100 + member.host.0))).unwrap(),
            _ => {}
        }
    }
    simulation.change((group, survivor), |member| member.lost = Vec::from_iter(lost.iter().map(|(id, _)| *id)));
    for (id, _) in &members {
        simulation.start_member((group, *id)).await;
        simulation.wait(0..500).await;
    }
    sleep(FENCE_TIME_MAX).await;
    for (id, _) in lost {
        let member = simulation.member((group, *id));
        if !member.knows_its_removal && member.node.and_then(|node| node.superseded_by()) != Some(survivor) {
            return Err(format!("member {id} of {group} isn't fenced after the recovery of member {survivor}"));
        }
        simulation.count("fenced");
    }
    Ok(())
}

/// Several repetitions of a dial.
const FENCE_TIME_MAX: Duration = Duration::from_secs(2);
