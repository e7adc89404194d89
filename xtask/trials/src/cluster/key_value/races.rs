//! One client at each member sets and gets the same key, and inserts new keys, during faults.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, fs, thread};

use anyhow::{Context, Result, anyhow, bail, ensure};
use xtask::live::signal::{self, Signal};
use xtask::live::wait;

use crate::cluster::dice::Dice;
use crate::cluster::key_value::group::{Group, Route};
use crate::cluster::key_value::judge::{self, Operation};
use crate::cluster::key_value::member::{Member, PATIENCE};

/// Causes each of `faults` at least once in a running group of three, and continues for `time`.
pub(crate) fn under_faults(
    group: &mut Group,
    faults: &[Fault],
    route: Route,
    seed: u64,
    time: Duration,
) -> Result<String> {
    let (clients, mut dice, mut history) = (Clients::default(), Dice::new(seed), Vec::new());
    let (begun, mut count) = (Instant::now(), 0);
    while count < faults.len() || begun.elapsed() < time {
        let fault = faults[count % faults.len()];
        history.extend(under_fault(group, &clients, fault, route, &mut dice).with_context(|| format!("{fault:?}"))?);
        count += 1;
    }
    group.leader()?;
    history.extend(clients.race(group, &mut dice, None, || Ok(()))?);
    let lines: Vec<String> = history.iter().map(|operation| format!("{operation:?}\n")).collect();
    fs::write(group.folder.join("history.txt"), lines.concat())?;
    let inserted = clients.inserted.into_inner()?;
    for (&id, member) in &group.members {
        for &key in &inserted {
            let answer = member.ask(&format!("get key-{key}"))?;
            ensure!(!answer.starts_with("error: "), "a read failed without a fault: {answer}");
            ensure!(answer == format!("Some(\"{key}\")"), LostWrite { id, key, answer });
        }
    }
    judge::check(&history).context("not linearizable")?;
    let answered = history.iter().filter(|operation| operation.found.is_some()).count();
    let (keys, errors) = (inserted.len(), clients.errors.load(SeqCst));
    Ok(format!(
        "{answered} responses under {count} faults are linearizable; every member has all {keys} keys; {errors} requests failed"
    ))
}

/// Causes one fault under load, and heals it.
fn under_fault(
    group: &mut Group,
    clients: &Clients,
    fault: Fault,
    route: Route,
    dice: &mut Dice,
) -> Result<Vec<Operation>> {
    let (ids, leader) = (group.ids(), group.leader()?);
    let mut followers: Vec<usize> = ids.iter().copied().filter(|id| *id != leader).collect();
    followers.rotate_left(dice.below(2) as usize);
    let [follower, bystander] = followers[..] else { bail!("the group must have three members") };
    let hits_follower =
        matches!(fault, Fault::KillFollower | Fault::StopFollower | Fault::PauseFollower | Fault::ReplaceFollower);
    let victim = if hits_follower { follower } else { leader };
    let reader = Some((victim, &[Request::Get][..]));
    let outage = || {
        wait::pause(OUTAGE_TIME_MIN);
        clients.progress()
    };
    match fault {
        Fault::KillLeader | Fault::KillFollower | Fault::KillAll | Fault::PowerCutLeader | Fault::PowerCutAll => {
            let down = if matches!(fault, Fault::KillAll | Fault::PowerCutAll) { &ids[..] } else { &[victim] };
            let unpowered = if matches!(fault, Fault::PowerCutLeader | Fault::PowerCutAll) { down } else { &[] };
            let history = clients.race(group, dice, None, || {
                unpowered.iter().try_for_each(|id| group.disks[id].cut_power())?;
                down.iter().for_each(|id| group[*id].kill());
                unpowered.iter().try_for_each(|id| group.disks[id].restore_power())?;
                if down == ids { Ok(()) } else { clients.progress() }
            })?;
            group.start(down, &ids, route).map(|()| history)
        }
        Fault::StopLeader | Fault::StopFollower => {
            let history = clients.race(group, dice, None, || group[victim].stop().and_then(|()| clients.progress()))?;
            group.start(&[victim], &ids, route).map(|()| history)
        }
        Fault::PauseLeader | Fault::PauseFollower => {
            let reader = reader.filter(|_| dice.below(2) == 0);
            clients.race(group, dice, reader, || {
                signal::send(Signal::Stop, group[victim].process_id())?;
                outage().and(signal::send(Signal::Continue, group[victim].process_id()))?;
                clients.progress()
            })
        }
        Fault::ReplaceLeader | Fault::ReplaceFollower => {
            let (id, member) = group.start_new()?;
            let history = clients.race(group, dice, Some((bystander, &[])), || {
                group[victim].kill();
                change_members(&group[bystander], &format!("add {id} {}", group.address(id, route)), "added")?;
                change_members(&group[bystander], &format!("remove {victim}"), "removed")
            })?;
            group.members.insert(id, member);
            group.discard(victim).map(|()| history)
        }
        Fault::CutLeader => clients.race(group, dice, None, || group.while_cut(&group.links_of(leader), outage)),
        Fault::CutReadingLeader => {
            clients.race(group, dice, reader, || group.while_cut(&group.links_of(leader), outage))
        }
        Fault::CutAnswers => clients.race(group, dice, None, || group.while_cut(&[[leader, follower]], outage)),
    }
}

/// A membership change may fail during an election, and is safe to repeat.
fn change_members(member: &Member, line: &str, expected: &str) -> Result<()> {
    let attempt = || member.ask(line).map(|answer| (answer == expected).then_some(())).transpose();
    wait::until(PATIENCE, attempt).unwrap_or_else(|| member.check(line, expected))
}

/// A member lacks a key whose write was acknowledged.
#[derive(Debug)]
pub(crate) struct LostWrite {
    id: usize,
    key: u64,
    answer: String,
}

impl fmt::Display for LostWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, key, answer } = self;
        write!(f, "an acknowledged write is lost: `get key-{key}` returned `{answer}` at member {id}")
    }
}

/// Two members that each found a group are two leaders that commit, which the judge has to notice.
pub(crate) fn control(mut group: Group) -> Result<String> {
    (1..=2).try_for_each(|id| group.start(&[id], &[id], Route::Direct))?;
    let history = Clients::default().race(&group, &mut Dice::new(0), None, || Ok(()))?;
    ensure!(judge::check(&history).is_err(), "two leaders went unnoticed: the check has no teeth");
    Ok("the checker detects two leaders".to_owned())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    KillLeader,
    KillFollower,
    KillAll,
    StopLeader,
    StopFollower,
    PauseLeader,
    PauseFollower,
    ReplaceLeader,
    ReplaceFollower,
    PowerCutLeader,
    PowerCutAll,
    CutLeader,
    /// The leader's client only reads, since a waiting write would hide stale reads.
    CutReadingLeader,
    /// A follower's commands reach the leader, and nothing comes back.
    CutAnswers,
}

#[derive(Default)]
struct Clients {
    /// Orders all invocations and returns.
    clock: AtomicU64,
    acknowledged: AtomicU64,
    errors: AtomicU64,
    /// The keys that were written once, and acknowledged. No later write can hide their loss.
    inserted: Mutex<Vec<u64>>,
    is_over: AtomicBool,
}

impl Clients {
    /// Runs the clients until the end of `strike`. First each member has to take a write.
    ///
    /// `limited` restricts the client at one member to certain requests, or to none.
    fn race(
        &self,
        group: &Group,
        dice: &mut Dice,
        limited: Option<(usize, &[Request])>,
        strike: impl FnOnce() -> Result<()>,
    ) -> Result<Vec<Operation>> {
        let mut history = Vec::new();
        for member in group.members.values() {
            let (operation, answer) = self.request(member, Request::Set);
            ensure!(operation.found.is_some(), "a write failed without a fault: {}", answer?);
            history.push(operation);
        }
        self.is_over.store(false, SeqCst);
        thread::scope(|scope| {
            let spawn = |(&id, member)| {
                let requests = limited.filter(|(at, _)| *at == id).map_or(&REQUESTS[..], |(_, requests)| requests);
                let dice = Dice::new(dice.below(u64::MAX));
                scope.spawn(move || self.work(member, requests, dice))
            };
            let clients: Vec<_> = group.members.iter().map(spawn).collect();
            let struck = self.progress().and_then(|()| strike());
            self.is_over.store(true, SeqCst);
            for client in clients {
                history.extend(client.join().map_err(|_| anyhow!("a client panicked"))?);
            }
            struck.map(|()| history)
        })
    }

    /// Ends early with its member. If that was no kill, the next race fails.
    fn work(&self, member: &Member, requests: &[Request], mut dice: Dice) -> Vec<Operation> {
        let mut history = Vec::new();
        while let Some(&request) = requests.get(dice.below(requests.len() as u64) as usize) {
            if requests.contains(&Request::Set) && history.len() % INSERT_INTERVAL == 0 && self.insert(member).is_err()
            {
                break;
            }
            let (operation, answer) = self.request(member, request);
            // After this error, a command must never take effect.
            if !answer.as_ref().is_ok_and(|answer| answer.starts_with("error: no answer in time")) {
                history.push(operation);
            }
            if answer.is_err() || self.is_over.load(SeqCst) {
                break;
            }
        }
        history
    }

    fn insert(&self, member: &Member) -> Result<()> {
        let key = self.clock.fetch_add(1, SeqCst);
        if member.ask(&format!("set key-{key} {key}"))?.starts_with("error: ") {
            self.errors.fetch_add(1, SeqCst);
        } else {
            self.inserted.lock().unwrap_or_else(PoisonError::into_inner).push(key);
        }
        Ok(())
    }

    fn request(&self, member: &Member, request: Request) -> (Operation, Result<String>) {
        let tick = || self.clock.fetch_add(1, SeqCst) + 1;
        let invoked = tick();
        let written = (request == Request::Set).then_some(invoked);
        let answer = member.ask(&written.map_or("get race".to_owned(), |value| format!("set race {value}")));
        let value = |answer: &str| match answer.trim_start_matches("was ") {
            "None" => Some(0),
            error if error.starts_with("error: ") => None,
            // Nobody writes the largest number, so the judge flags a garbled answer.
            some => Some(some.trim_start_matches("Some(\"").trim_end_matches("\")").parse().unwrap_or(u64::MAX)),
        };
        let found = answer.as_deref().ok().and_then(value);
        self.acknowledged.fetch_add(written.and(found).is_some().into(), SeqCst);
        self.errors.fetch_add((answer.is_ok() && found.is_none()).into(), SeqCst);
        (Operation { invoked, returned: found.map_or(u64::MAX, |_| tick()), written, found }, answer)
    }

    /// Waits for more writes than can have been under way.
    fn progress(&self) -> Result<()> {
        let goal = self.acknowledged.load(SeqCst) + 20;
        wait::until(PATIENCE, || (goal <= self.acknowledged.load(SeqCst)).then_some(())).context("writes stand still")
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Request {
    Get,
    Set,
}

const REQUESTS: [Request; 2] = [Request::Get, Request::Set];

/// A client that writes inserts one new key per this many other requests.
const INSERT_INTERVAL: usize = 8;

/// Longer than an election timeout.
const OUTAGE_TIME_MIN: Duration = Duration::from_millis(500);
