//! One client at each member sets and gets the same key, while members are killed and links are cut.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, Result, anyhow, ensure};
use xtask::live::wait;

use crate::cluster::dice::Dice;
use crate::cluster::key_value::group::{Group, Route};
use crate::cluster::key_value::judge::{self, Operation};
use crate::cluster::key_value::member::{Member, PATIENCE};

/// Causes every fault at least once, and goes on for `time`.
pub(crate) fn under_faults(group: &mut Group, seed: u64, time: Duration) -> Result<String> {
    let ids: Vec<usize> = group.members.keys().copied().collect();
    group.start(&ids, &ids, Route::Relayed)?;
    let (clients, mut dice, mut history) = (Clients::default(), Dice::new(seed), Vec::new());
    let (begun, mut faults) = (Instant::now(), 0);
    while faults < FAULTS.len() || begun.elapsed() < time {
        let (fault, leader) = (FAULTS[faults % FAULTS.len()], group.leader()?);
        let follower = *ids.iter().filter(|id| **id != leader).nth(dice.below(2) as usize).context("no follower")?;
        let (killed, cut) = match fault {
            Fault::KillLeader => (vec![leader], Vec::new()),
            Fault::KillFollower => (vec![follower], Vec::new()),
            Fault::KillAll => (ids.clone(), Vec::new()),
            Fault::CutLeader | Fault::CutReadingLeader => (Vec::new(), group.links_of(leader)),
            Fault::CutAnswers => (Vec::new(), vec![[leader, follower]]),
        };
        let reader = (fault == Fault::CutReadingLeader).then_some(leader);
        let strike = || {
            killed.iter().for_each(|id| group[*id].kill());
            match fault {
                Fault::KillAll => Ok(()),
                Fault::KillLeader | Fault::KillFollower => clients.progress(),
                Fault::CutLeader | Fault::CutReadingLeader | Fault::CutAnswers => group.while_cut(&cut, || {
                    wait::pause(CUT_TIME_MIN);
                    clients.progress()
                }),
            }
        };
        history.extend(clients.race(group, &mut dice, reader, strike).with_context(|| format!("{fault:?}"))?);
        group.start(&killed, &ids, Route::Relayed)?;
        faults += 1;
    }
    group.leader()?;
    history.extend(clients.race(group, &mut dice, None, || Ok(()))?);
    let lines: Vec<String> = history.iter().map(|operation| format!("{operation:?}\n")).collect();
    fs::write(group.folder.join("history.txt"), lines.concat())?;
    judge::check(&history).context("not linearizable")?;
    let (answered, errors) =
        (history.iter().filter(|operation| operation.found.is_some()), clients.errors.load(SeqCst));
    Ok(format!("{} answers under {faults} faults are linearizable; {errors} requests failed", answered.count()))
}

/// Two members that each found a group are two leaders that commit, which the judge has to notice.
pub(crate) fn control(mut group: Group) -> Result<String> {
    (1..=2).try_for_each(|id| group.start(&[id], &[id], Route::Direct))?;
    let history = Clients::default().race(&group, &mut Dice::new(0), None, || Ok(()))?;
    ensure!(judge::check(&history).is_err(), "two leaders went unnoticed: the check has no teeth");
    Ok("the judge flags two leaders".to_owned())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    KillLeader,
    KillFollower,
    KillAll,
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
    is_over: AtomicBool,
}

impl Clients {
    /// Runs the clients until the end of `strike`. First each member has to take a write.
    fn race(
        &self,
        group: &Group,
        dice: &mut Dice,
        reader: Option<usize>,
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
            let spawn = |(id, member)| {
                let requests = if reader.as_ref() == Some(id) { &REQUESTS[..1] } else { &REQUESTS[..] };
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
        loop {
            let (operation, answer) = self.request(member, requests[dice.below(requests.len() as u64) as usize]);
            // After this error, a command must never take effect.
            if !answer.as_ref().is_ok_and(|answer| answer.starts_with("error: no answer in time")) {
                history.push(operation);
            }
            if answer.is_err() || self.is_over.load(SeqCst) {
                return history;
            }
        }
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

const FAULTS: [Fault; 6] = [
    Fault::CutReadingLeader,
    Fault::KillLeader,
    Fault::CutAnswers,
    Fault::KillFollower,
    Fault::CutLeader,
    Fault::KillAll,
];

/// Longer than an election timeout.
const CUT_TIME_MIN: Duration = Duration::from_millis(500);
