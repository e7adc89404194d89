//! The life of one group, in cases that follow each other. Each returns what it saw.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::wait;

use crate::bench::process_table::{forget_resident_bytes_max, resident_bytes_max};
use crate::cluster::key_value::failure::Failure;
use crate::cluster::key_value::group::Group;
use crate::cluster::key_value::group::Route::{Direct, Relayed};
use crate::cluster::key_value::member::{Member, TIMEOUT};

/// The group records the addresses of the relays, which member 1 uses in [`split`].
pub(crate) fn growth(group: &mut Group) -> Result<String> {
    group.start(&[1], &[1], Direct)?;
    group[1].check("set case growth", "was None")?;
    group.start(&[2, 3], FIRST, Direct)?;
    for id in [2, 3] {
        group[1].check(&format!("add {id} {}", group.address(id, Relayed)), "added")?;
        group[id].check("get case", &found("growth"))?;
    }
    group.start(FIRST, FIRST, Direct)?;
    Ok("one member became three".to_owned())
}

/// Leaves member 3 down.
pub(crate) fn large(group: &mut Group) -> Result<String> {
    let [too_large, largest] = [5 * MIB, 4 * MIB - 100].map(|bytes| format!("set case {}", "x".repeat(bytes)));
    for members in [FIRST, &[1, 2]] {
        group.members.retain(|id, _| members.contains(id));
        for member in group.members.values() {
            let response = member.ask(&too_large)?;
            let kind = Failure::parse(&response).and_then(|failure| failure.kind);
            ensure!(kind == Some("TooLarge"), "a command of 5 MiB got `{response:.300}`");
            member.check(&largest, "was ")?;
            member.check("set case large", "was Some(\"xxx")?;
        }
    }
    Ok("5 MiB are refused and nearly 4 MiB are taken, with three members and with two".to_owned())
}

pub(crate) fn behind(group: &mut Group) -> Result<String> {
    let leader = &group[group.leader()?];
    let [missed] = leader.stats(["last_applied"])?;
    for number in 0..LOG_MIB {
        leader.check(&format!("set {0} {1}", number % STATE_MIB, value(number % STATE_MIB)), "was ")?;
    }
    for member in group.members.values() {
        let is_compacted = || member.stats(["last_applied", "log_size"]).is_ok_and(|[end, size]| missed + size < end);
        wait::until(TIMEOUT, || is_compacted().then_some(())).context("a log wasn't compacted")?;
    }
    group.start(&[3], FIRST, Direct)?;
    wait::until(TIMEOUT, || group[3].has_said(INSTALLED).then_some(())).context("member 3 got no snapshot")?;
    check_values(&group[3], STATE_MIB)?;
    Ok(format!("member 3 missed {LOG_MIB} MiB and a compaction, and caught up by a snapshot"))
}

/// The initial member restarts with its first command line, and its log has no membership change any more.
pub(crate) fn split(group: &mut Group) -> Result<String> {
    let links = group.links_of(1);
    group[1].kill();
    group.start(&[2, 3], FIRST, Relayed)?;
    links.iter().for_each(|direction| group.links.cut(*direction));
    group.start(&[1], &[1], Relayed)?;
    group.while_cut(&links, || {
        group[2].check("set case majority", &format!("was {}", found("large")))?;
        check_waits(&group[1], "set case founder")
    })?;
    let reply = group[1].next_response()?;
    ensure!(reply == format!("was {}", found("majority")), "after the cut, the founder answered `{reply}`");
    Ok("the restarted founder acknowledged its write only after the cut".to_owned())
}

/// Member 3 lacks a write that only member 1 still has. Leaves member 2 down.
pub(crate) fn wiped(group: &mut Group) -> Result<String> {
    group[3].kill();
    group[1].check("set case wiped", "was ")?;
    group.members.clear();
    fs::remove_dir_all(group.directory(2))?;
    group.start(&[2, 3], FIRST, Direct)?;
    let has_stopped = !group[2].exit_status()?.success() && group[2].has_said("under a new id");
    ensure!(has_stopped, "the wiped member gave no advice; {}", group[2].last_words());
    group.members.remove(&2);
    check_waits(&group[3], "get case")?;
    group.start(&[1, 3], FIRST, Direct)?;
    group.leader()?;
    group[3].check("get case", &found("wiped"))?;
    Ok("the wiped member stopped with the reason, and the write stayed".to_owned())
}

/// Member 4 replaces member 2. Its file `snapshot` appears before `App::restore`, and the event comes afterwards.
pub(crate) fn installation(group: &mut Group) -> Result<String> {
    let add = format!("add 4 {}", group.address(4, Direct));
    let file = group.directory(4).join("snapshot");
    group.start(&[4], LATER, Direct)?;
    group[1].send(&add)?;
    let begun = Instant::now();
    while !file.exists() {
        ensure!(begun.elapsed() < TIMEOUT, "no snapshot; {}", group[4].last_words());
        wait::pause(Duration::from_micros(500));
    }
    group[4].kill();
    ensure!(group[4].has_said("installing_snapshot") && !group[4].has_said(INSTALLED), "the kill missed its moment");
    group.start(&[4], LATER, Direct)?;
    // The call may end while the new member is down.
    if group[1].next_response()? != "added" {
        group[4].ask("stats")?;
        group[1].check(&add, "added")?;
    }
    group[4].check("remove 2", "removed")?;
    check_values(&group[4], STATE_MIB)?;
    Ok("member 4 was killed within the installation of its snapshot, and has all values".to_owned())
}

/// The application's share of a process's memory is the length of the values, and nothing else.
pub(crate) fn join(group: &mut Group, mib: u64) -> Result<String> {
    group.start(LATER, LATER, Direct)?;
    let leader = group.leader()?;
    (STATE_MIB..mib).try_for_each(|key| group[leader].check(&format!("set {key} {}", value(key)), "was None"))?;
    group.members.values().try_for_each(|member| forget_resident_bytes_max(member.process_id()))?;
    group.start(&[5], &[LATER, &[5]].concat(), Direct)?;
    group[1].send(&format!("add 5 {}", group.address(5, Direct)))?;
    let begun = Instant::now();
    let mut writes = 0;
    let mut slowest = Duration::ZERO;
    let reply = loop {
        let sent = Instant::now();
        writes += 1;
        group[3].check(&format!("set case {writes:04096}"), "was ")?;
        slowest = slowest.max(sent.elapsed());
        ensure!(begun.elapsed() < TIMEOUT + Duration::from_secs(mib), "member 5 doesn't catch up");
        if let Some(reply) = group[1].response_within(Duration::ZERO)? {
            break reply;
        }
    };
    ensure!(reply == "added" && group[5].has_said(INSTALLED), "no join by a snapshot: `{reply}`");
    let mut seen = format!("{mib} MiB in {:.1?}, beside {writes} writes (slowest {slowest:.1?})", begun.elapsed());
    let mut most = 0;
    seen.push_str("; peak MiB beyond the values:");
    for (id, member) in &group.members {
        let beyond = resident_bytes_max(member.process_id())?.div_ceil(MIB as u64).checked_sub(mib);
        let beyond = beyond.context("the values aren't all in memory: is the machine swapping?")?;
        let part = if member.has_said("sending_snapshot peer=5") { "sender" } else { "other" };
        seen.push_str(&format!(" {beyond} ({})", if *id == 5 { "receiver" } else { part }));
        most = most.max(beyond);
    }
    ensure!(most <= BEYOND_MIB_MAX, "more than {BEYOND_MIB_MAX} MiB: {seen}");
    group[5].check("get case", &found(&format!("{writes:04096}")))?;
    check_values(&group[5], mib).map(|()| seen)
}

/// Sends `line`, whose response stays pending.
fn check_waits(member: &Member, line: &str) -> Result<()> {
    member.ask("stats")?;
    member.send(line)?;
    let reply = member.response_within(SEVERAL_ELECTIONS)?;
    ensure!(reply.is_none(), "without a majority, `{line}` got {reply:?}");
    Ok(())
}

fn check_values(member: &Member, keys: u64) -> Result<()> {
    (0..keys).try_for_each(|key| member.check(&format!("get {key}"), &found(&value(key))))
}

fn value(key: u64) -> String {
    format!("{key:08}").repeat(MIB / 8)
}

fn found(value: &str) -> String {
    format!("Some(\"{value}\")")
}

/// The members before and after the replacement.
const FIRST: &[usize] = &[1, 2, 3];
const LATER: &[usize] = &[1, 3, 4];

/// An installation of so much lasts long enough to be hit.
pub(crate) const STATE_MIB: u64 = 64;

/// The default size beyond which a log is compacted.
const LOG_MIB: u64 = 256;

const BEYOND_MIB_MAX: u64 = 128;
const SEVERAL_ELECTIONS: Duration = Duration::from_millis(1_500);
const INSTALLED: &str = "installed_snapshot";
const MIB: usize = 1 << 20;
