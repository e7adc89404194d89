//! Changes members as a user does: with `blockraft members`, `join` and `serve`, under load.
//!
//! Each step also checks the promises to the operator. A removed node ends by itself with its own exit code, and
//! doesn't start again. A node that comes back with an old copy of its disk, or without its disk, is refused with the
//! reason.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use xtask::live::members::Members;
use xtask::live::number_format;
use xtask::live::wait;
use xtask::process;

use crate::cluster::membership_costs::{MembershipCosts, Taken};
use crate::cluster::membership_plan::{MembershipPlan, Step};
use crate::cluster::stage::Stage;

/// Takes the next step of `membership_plan` and records the step.
pub(crate) fn step(membership_plan: &mut MembershipPlan, stage: &mut Stage, costs: &mut MembershipCosts) -> Result<()> {
    perform(membership_plan.next(), membership_plan, stage, costs)
}

/// Takes `step` and records it. `membership_plan` chooses the member.
pub(crate) fn perform(
    step: Step,
    membership_plan: &mut MembershipPlan,
    stage: &mut Stage,
    costs: &mut MembershipCosts,
) -> Result<()> {
    let begun = Instant::now();
    let begun_unix_ms = unix_ms();
    let what = take(step, membership_plan, stage).with_context(|| format!("can't {step}"))?;
    let lasted = begun.elapsed();
    // Running clients have learnt of the change; clients that start later read the file.
    stage.members.blockraft(["members", "save"])?;
    println!("{:>9}  {step}: {what}", number_format::time(lasted));
    costs.took(Taken { step, what, begun_unix_ms, lasted });
    // Writes flow between two steps, to give every step a gap of its own.
    wait::pause(REST);
    Ok(())
}

fn take(step: Step, membership_plan: &mut MembershipPlan, stage: &mut Stage) -> Result<String> {
    let members = &mut stage.members;
    let leader = members.leader(LEADER_TIME_MAX)?;
    let followers: Vec<usize> = members.present().into_iter().filter(|index| *index != leader).collect();
    let drawn = membership_plan.any(followers.len());
    let follower = || followers.get(drawn).copied().context("the leader is alone");
    match step {
        Step::Election => {
            members.kill(leader);
            let next = members.leader(LEADER_TIME_MAX)?;
            members.start(leader)?;
            Ok(format!("node {} led, node {} leads", leader + 1, next + 1))
        }
        Step::Add => {
            let index = stage.take_in()?;
            stage.members.promote(index, CHANGE_TIME_MAX)?;
            Ok(format!("node {}", index + 1))
        }
        Step::RemoveLeader => remove(stage, leader),
        Step::RemoveFollower => remove(stage, follower()?),
        Step::ReplaceWiped => {
            let index = follower()?;
            stage.apis.lock().remove(&index);
            roll_back(stage, index)?;
            let members = &mut stage.members;
            ends(members, index, ROLLED_BACK, "is behind its own past")?;
            fs::remove_dir_all(members.data(index)).context("can't wipe a data directory")?;
            members.start(index)?;
            ends(members, index, FAILED, "is not a data directory")?;
            let newcomer = stage.take_in()?;
            let members = &mut stage.members;
            changed(&members.blockraft(["members", "replace", &id(index), "--with", &id(newcomer), "--json"])?)?;
            members.let_go(index);
            Ok(format!("node {} by node {}", index + 1, newcomer + 1))
        }
    }
}

/// Kills a node, and has it rebuild its catalog.
pub(crate) fn rebuild(stage: &mut Stage, index: usize) -> Result<()> {
    stage.members.leader(LEADER_TIME_MAX)?;
    let before = stage.said("catalog_rebuilt").len();
    stage.members.kill(index);
    fs::write(stage.members.data(index).join("catalog.damaged"), "").context("can't ask for a rebuild")?;
    stage.members.start(index)?;
    let rebuilt = wait::until(2 * CHANGE_TIME_MAX, || (before < stage.said("catalog_rebuilt").len()).then_some(()));
    rebuilt.with_context(|| format!("node {} doesn't rebuild its catalog", index + 1))
}

fn remove(stage: &mut Stage, index: usize) -> Result<String> {
    stage.apis.lock().remove(&index);
    let members = &mut stage.members;
    changed(&members.blockraft(["members", "remove", &id(index), "--json"])?)?;
    ends(members, index, REMOVED, "was removed from the cluster")?;
    members.start(index)?;
    ends(members, index, REMOVED, "was removed from the cluster")?;
    members.let_go(index);
    Ok(format!("node {}", index + 1))
}

/// Restarts a node from an old copy of its directory, without the node's promises since then.
fn roll_back(stage: &mut Stage, index: usize) -> Result<()> {
    let members = &mut stage.members;
    let data = members.data(index);
    let copy = members.dir().join("copy");
    members.kill(index);
    copy_dir(&data, &copy)?;
    let copied = members.status()?.iter().map(|report| report.applied).max().unwrap_or(0);
    members.start(index)?;
    let went_on = wait::until(CATCH_UP_TIME_MAX, || {
        let reports = members.status().ok()?;
        reports.iter().find(|report| report.node == index as u64 + 1 && copied < report.applied).map(drop)
    });
    went_on.with_context(|| format!("node {} does not go on", index + 1))?;
    members.kill(index);
    stage.disks.remove(&index);
    fs::remove_dir_all(&data).context("can't wipe a data directory")?;
    fs::rename(&copy, &data).context("can't put the copy in place")?;
    members.start(index)
}

pub(crate) fn copy_dir(source: &Path, target: &Path) -> Result<()> {
    process::capture(Command::new("cp").arg("-a").args([source, target])).map(drop)
}

/// Checks that a node ends by itself, with an expected exit code and with `words` in its last message.
fn ends(members: &mut Members, index: usize, codes: &[i32], words: &str) -> Result<()> {
    let (status, said) = members.end(index, END_TIME_MAX)?;
    ensure!(
        status.code().is_some_and(|code| codes.contains(&code)) && said.contains(words),
        "node {} should end with one of the exit codes {codes:?} and say that it {words}, and ended with {status}: {said}",
        index + 1
    );
    Ok(())
}

/// Checks that a change is reported as done.
fn changed(said: &str) -> Result<()> {
    let outcome: serde_json::Value = serde_json::from_str(said).context("a change of members prints no JSON")?;
    if outcome["outcome"] != "changed" {
        bail!("expected a change of members, was told {said}");
    }
    Ok(())
}

fn id(index: usize) -> String {
    (index + 1).to_string()
}

pub(crate) fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// The exit codes of `blockraft serve` in these steps.
const FAILED: &[i32] = &[1];
const REMOVED: &[i32] = &[6];
const ROLLED_BACK: &[i32] = &[7];

const LEADER_TIME_MAX: Duration = Duration::from_secs(30);
const CHANGE_TIME_MAX: Duration = Duration::from_secs(60);
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(30);
const END_TIME_MAX: Duration = Duration::from_secs(30);
const REST: Duration = Duration::from_secs(1);
