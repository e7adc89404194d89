//! One client at each member writes and reads the same key or block, and inserts new ones, during faults.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, Error, Result, anyhow, bail, ensure};
use xtask::live::disk::Disk;
use xtask::live::signal::{self, Signal};
use xtask::live::wait;

use crate::cluster::key_value::checker::Operation;
use crate::cluster::key_value::failure::Failure;
use crate::cluster::key_value::group::{Group, Route};
use crate::cluster::key_value::member::{Member, TIMEOUT};
use crate::cluster::key_value::protocol::{self, Contents, LostWrite, Protocol};
use crate::cluster::rng::SeededRng;

/// Causes each of `faults` at least once in a running group of three, and continues for `time`.
pub(crate) fn under_faults(
    group: &mut Group,
    faults: &[Fault],
    route: Route,
    seed: u64,
    time: Duration,
) -> Result<String> {
    let clients = Clients::of(group);
    let mut rng = SeededRng::new(seed);
    let mut history = Vec::new();
    let begun = Instant::now();
    let mut count = 0;
    while count < faults.len() || begun.elapsed() < time {
        let fault = faults[count % faults.len()];
        history.extend(under_fault(group, &clients, fault, route, &mut rng).with_context(|| format!("{fault:?}"))?);
        count += 1;
    }
    group.leader()?;
    let last_race = clients.race(group, &mut rng, None, || Ok(()));
    history.extend(last_race.map_err(|error| clients.find_lost_write(group).unwrap_or(error))?);
    let lines: Vec<String> = history.iter().map(|operation| format!("{operation:?}\n")).collect();
    fs::write(group.dir.join("history.txt"), lines.concat())?;
    group.ids().into_iter().try_for_each(|id| clients.check_contents(group, id))?;
    group.protocol.check_history(&history).context("not linearizable")?;
    let responded = history.iter().filter(|operation| operation.found.is_some()).count();
    let Contents { inserted, deleted, .. } = &*clients.contents();
    let errors = clients.errors.load(SeqCst);
    let contents = match group.protocol {
        Protocol::Keys => format!("{} keys", inserted.len()),
        Protocol::Blocks => format!("{} blocks in its store; {} stay deleted", inserted.len(), deleted.len()),
    };
    Ok(format!(
        "{responded} responses under {count} faults are linearizable; every member has all {contents}; {errors} requests failed"
    ))
}

/// Causes one fault under load, and heals it.
fn under_fault(
    group: &mut Group,
    clients: &Clients,
    fault: Fault,
    route: Route,
    rng: &mut SeededRng,
) -> Result<Vec<Operation>> {
    let ids = group.ids();
    let leader = group.leader()?;
    let mut followers: Vec<usize> = ids.iter().copied().filter(|id| *id != leader).collect();
    followers.rotate_left(rng.below(2) as usize);
    let [follower, bystander] = followers[..] else { bail!("the group must have three members") };
    let hits_follower = matches!(
        fault,
        Fault::KillFollower
            | Fault::StopFollower
            | Fault::PauseFollower
            | Fault::ReplaceFollower
            | Fault::CutFollower
            | Fault::EmptyFollower
    );
    let victim = if fault == Fault::Upgrade {
        let old = Vec::from_iter(group.old_programs.keys().copied());
        old.get(rng.below(old.len().max(1) as u64) as usize).copied().unwrap_or(leader)
    } else if hits_follower {
        follower
    } else {
        leader
    };
    let reader = Some((victim, &[Request::Get][..]));
    let outage = || {
        wait::pause(OUTAGE_TIME_MIN);
        clients.progress()
    };
    let isolate = |group: &Group, outage: &dyn Fn() -> Result<()>| {
        group.while_cut(&group.links_of(victim), || clients.while_isolated(victim, outage))
    };
    match fault {
        Fault::KillLeader | Fault::KillFollower | Fault::KillAll | Fault::PowerCutLeader | Fault::PowerCutAll => {
            let down = if matches!(fault, Fault::KillAll | Fault::PowerCutAll) { &ids[..] } else { &[victim] };
            let unpowered = if matches!(fault, Fault::PowerCutLeader | Fault::PowerCutAll) { down } else { &[] };
            let history = clients.race(group, rng, None, || {
                unpowered.iter().try_for_each(|id| group.disks[id].cut_power())?;
                down.iter().for_each(|id| group[*id].kill());
                unpowered.iter().try_for_each(|id| group.disks[id].remount())?;
                if down == ids { Ok(()) } else { clients.progress() }
            })?;
            group.start(down, &ids, route).map(|()| history)
        }
        Fault::FailedSync => {
            let compact = || (0..5).try_for_each(|_| clients.progress());
            // A log that still grows would always fail before the block store.
            let mut history = clients.race(group, rng, None, || compact().and_then(|()| group.fail_syncs()))?;
            group.start(&ids, &ids, route)?;
            group.leader().context("the restart without a remount")?;
            history.extend(clients.race(group, rng, None, || {
                compact()?;
                group.members.values().for_each(Member::kill);
                group.disks.values().try_for_each(Disk::remount)
            })?);
            group.start(&ids, &ids, route)?;
            group.leader().context("the restart after the remount")?;
            // A later fault could refill a store, and so hide a loss.
            ids.iter().try_for_each(|id| clients.check_contents(group, *id)).map(|()| history)
        }
        Fault::StopLeader | Fault::StopFollower | Fault::Upgrade => {
            let history = clients.race(group, rng, None, || group[victim].stop().and_then(|()| clients.progress()))?;
            if fault == Fault::Upgrade {
                group.old_programs.remove(&victim);
            }
            group.start(&[victim], &ids, route).map(|()| history)
        }
        Fault::PauseLeader | Fault::PauseFollower => {
            let reader = reader.filter(|_| rng.below(2) == 0);
            clients.race(group, rng, reader, || {
                signal::send(Signal::Stop, group[victim].process_id())?;
                outage().and(signal::send(Signal::Continue, group[victim].process_id()))?;
                clients.progress()
            })
        }
        Fault::ReplaceLeader | Fault::ReplaceFollower => {
            let (id, member) = group.start_new()?;
            let history = clients.race(group, rng, Some((bystander, &[])), || {
                group[victim].kill();
                change_members(&group[bystander], &format!("add {id} {}", group.address(id, route)), "added")?;
                change_members(&group[bystander], &format!("remove {victim}"), "removed")
            })?;
            group.members.insert(id, member);
            group.discard(victim)?;
            if route == Route::Paired {
                // Only a new list tells the members their relays.
                group.start(&group.ids(), &group.ids(), route)?;
            }
            Ok(history)
        }
        Fault::EmptyLeader | Fault::EmptyFollower => {
            let mut history = clients.race(group, rng, None, || {
                group[victim].kill();
                group.delete_store(victim)
            })?;
            group.start(&[victim], &ids, route)?;
            group.leader()?;
            // The member's own client pauses, because its reads would repair blocks too.
            let refill = || protocol::wait_for_repair(&group[victim], group.repair_time).map(drop);
            history.extend(clients.race(group, rng, Some((victim, &[])), refill)?);
            clients.check_contents(group, victim).map(|()| history)
        }
        Fault::CutLeader => clients.race(group, rng, None, || isolate(group, &outage)),
        Fault::CutReadingLeader => clients.race(group, rng, reader, || isolate(group, &outage)),
        Fault::CutFollower => {
            let long_outage = || outage().and_then(|()| (0..4).try_for_each(|_| clients.progress()));
            clients.race(group, rng, None, || isolate(group, &long_outage))
        }
        Fault::CutResponses => clients.race(group, rng, None, || group.while_cut(&[[leader, follower]], outage)),
    }
}

/// A membership change may fail during an election, and is safe to repeat.
fn change_members(member: &Member, line: &str, expected: &str) -> Result<()> {
    let attempt = || member.ask(line).map(|reply| (reply == expected).then_some(())).transpose();
    wait::until(TIMEOUT, attempt).unwrap_or_else(|| member.check(line, expected))
}

/// Two members that each bootstrap a group are two leaders that commit without a link. The checks have to notice both.
pub(crate) fn control(mut group: Group) -> Result<String> {
    (1..=2).try_for_each(|id| group.start(&[id], &[id], Route::Direct))?;
    let clients = Clients::of(&group);
    let mut rng = SeededRng::new(0);
    let mut history = Vec::new();
    let leak = || wait::until(TIMEOUT, || (clients.leaks.load(SeqCst) > 0).then_some(())).context("no response");
    let strike = || {
        let is_noticed = clients.while_isolated(1, &|| leak().or(Ok(()))).is_err();
        ensure!(is_noticed, "an isolated member's responses went unnoticed: the check has no teeth");
        Ok(())
    };
    // A block has only two states, so a short history may be linearizable by chance.
    for _ in 0..CONTROL_RACES_MAX {
        history.extend(clients.race(&group, &mut rng, None, strike)?);
        if group.protocol.check_history(&history).is_err() {
            return Ok("the checker detects two leaders".to_owned());
        }
    }
    bail!("two leaders went unnoticed: the check has no teeth")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    KillLeader,
    KillFollower,
    KillAll,
    StopLeader,
    StopFollower,
    /// A member with the old program stops, and restarts with the new one. Once none is left, this restarts the leader.
    Upgrade,
    PauseLeader,
    PauseFollower,
    ReplaceLeader,
    ReplaceFollower,
    PowerCutLeader,
    PowerCutAll,
    /// All disks fail their syncs, and the members restart on the same page cache. The disks are remounted after 100
    /// writes, when a short log no longer has the entries of that time.
    FailedSync,
    /// The member is killed, and restarts without its block store.
    EmptyLeader,
    EmptyFollower,
    CutLeader,
    /// Lasts for 100 writes, so that a short log no longer has what the follower missed.
    CutFollower,
    /// The leader's client only reads, since a waiting write would hide stale reads.
    CutReadingLeader,
    /// A follower's commands reach the leader, and nothing comes back.
    CutResponses,
}

#[derive(Default)]
struct Clients {
    protocol: Protocol,
    /// Orders all invocations and returns.
    clock: AtomicU64,
    acknowledged: AtomicU64,
    errors: AtomicU64,
    contents: Mutex<Contents>,
    /// The member whose links are all cut, or 0.
    isolated: AtomicUsize,
    /// The requests that it both received and completed meanwhile.
    leaks: AtomicU64,
    is_over: AtomicBool,
}

impl Clients {
    fn of(group: &Group) -> Self {
        Self { protocol: group.protocol, ..Self::default() }
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn check_contents(&self, group: &Group, id: usize) -> Result<()> {
        let is_repaired = self.protocol == Protocol::Keys || protocol::wait_for_repair(&group[id], group.repair_time)?;
        self.protocol.check_contents(id, &group[id], &self.contents())?;
        ensure!(is_repaired, "member {id} keeps reporting missing blocks");
        Ok(())
    }

    /// Members that have noticed a loss may refuse writes. The loss is then the failure to report.
    fn find_lost_write(&self, group: &Group) -> Option<Error> {
        group.ids().into_iter().filter_map(|id| self.check_contents(group, id).err()).find(Error::is::<LostWrite>)
    }

    /// Fails if the member completes a read or a write that began during `outage`.
    fn while_isolated(&self, id: usize, outage: &dyn Fn() -> Result<()>) -> Result<()> {
        self.isolated.store(id, SeqCst);
        let result = outage();
        self.isolated.store(0, SeqCst);
        let leaks = self.leaks.swap(0, SeqCst);
        ensure!(leaks == 0, "member {id} completed {leaks} requests while its links were cut");
        result
    }

    /// Runs the clients until the end of `strike`. First each member has to take a write.
    ///
    /// `limited` restricts the client at one member to certain requests, or to none.
    fn race(
        &self,
        group: &Group,
        rng: &mut SeededRng,
        limited: Option<(usize, &[Request])>,
        strike: impl FnOnce() -> Result<()>,
    ) -> Result<Vec<Operation>> {
        let mut history = Vec::new();
        for (&id, member) in &group.members {
            let (operation, reply) = self.request((id, member), Request::Set);
            ensure!(operation.found.is_some(), "a write failed without a fault: {}", reply?);
            history.push(operation);
        }
        self.is_over.store(false, SeqCst);
        thread::scope(|scope| {
            let spawn = |(&id, member)| {
                let requests = limited.filter(|(at, _)| *at == id).map_or(&REQUESTS[..], |(_, requests)| requests);
                let rng = SeededRng::new(rng.below(u64::MAX));
                scope.spawn(move || self.work((id, member), requests, rng))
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
    fn work(&self, member: (usize, &Member), requests: &[Request], mut rng: SeededRng) -> Vec<Operation> {
        let mut history = Vec::new();
        while let Some(&request) = requests.get(rng.below(requests.len() as u64) as usize) {
            if requests.contains(&Request::Set) && history.len() % INSERT_INTERVAL == 0 && self.insert(member).is_err()
            {
                break;
            }
            let (operation, reply) = self.request(member, request);
            // A refused write stays out of the history, so the checker rejects any response that shows its value.
            if !reply.as_deref().is_ok_and(is_refusal) {
                history.push(operation);
            }
            if reply.is_err() || self.is_over.load(SeqCst) {
                break;
            }
        }
        history
    }

    /// Inserts a new key. Sometimes it also deletes an earlier block.
    fn insert(&self, member: (usize, &Member)) -> Result<()> {
        let key = self.tick();
        match Failure::parse(&self.ask(member, &self.protocol.insert(key))?) {
            None => self.contents().inserted.push(key),
            Some(failure) if failure.is_refusal() => self.contents().refused.push(key),
            Some(_unknown_outcome) => {}
        }
        let mut rng = SeededRng::new(key);
        let mut contents = self.contents();
        if self.protocol == Protocol::Blocks && rng.below(3) == 0 && !contents.inserted.is_empty() {
            let at = rng.below(contents.inserted.len() as u64) as usize;
            let key = contents.inserted.swap_remove(at);
            drop(contents);
            match self.ask(member, &protocol::delete(key))?.as_str() {
                "true" => self.contents().deleted.push(key),
                // The block was gone already, which the check of the contents reports.
                "false" => self.contents().inserted.push(key),
                error if is_refusal(error) => self.contents().inserted.push(key),
                _unknown_outcome => {}
            }
        }
        Ok(())
    }

    fn ask(&self, (id, member): (usize, &Member), line: &str) -> Result<String> {
        let is_isolated = || self.isolated.load(SeqCst) == id;
        let was_isolated = is_isolated();
        let reply = member.ask(line)?;
        if Failure::parse(&reply).is_some() {
            self.errors.fetch_add(1, SeqCst);
        } else if was_isolated && is_isolated() {
            self.leaks.fetch_add(1, SeqCst);
        }
        Ok(reply)
    }

    fn tick(&self) -> u64 {
        self.clock.fetch_add(1, SeqCst) + 1
    }

    fn request(&self, member: (usize, &Member), request: Request) -> (Operation, Result<String>) {
        let invoked = self.tick();
        let (line, written) = (request == Request::Set).then(|| self.protocol.write_shared(invoked)).unzip();
        let reply = self.ask(member, &line.unwrap_or_else(|| self.protocol.read_shared()));
        let found = reply.as_deref().ok().and_then(|reply| self.protocol.found(written, reply));
        self.acknowledged.fetch_add(written.and(found).is_some().into(), SeqCst);
        (Operation { invoked, returned: found.map_or(u64::MAX, |_| self.tick()), written, found }, reply)
    }

    /// Waits for more writes than can have been under way.
    fn progress(&self) -> Result<()> {
        let goal = self.acknowledged.load(SeqCst) + 20;
        wait::until(TIMEOUT, || (goal <= self.acknowledged.load(SeqCst)).then_some(())).context("writes stand still")
    }
}

fn is_refusal(response: &str) -> bool {
    Failure::parse(response).is_some_and(Failure::is_refusal)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Request {
    Get,
    Set,
}

const REQUESTS: [Request; 2] = [Request::Get, Request::Set];

/// A client that writes inserts one new key per this many other requests.
const INSERT_INTERVAL: usize = 8;

const CONTROL_RACES_MAX: usize = 20;

/// Longer than an election timeout.
const OUTAGE_TIME_MIN: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests;
