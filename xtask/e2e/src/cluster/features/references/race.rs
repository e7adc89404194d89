//! Several clients read and update the same reference at once.

use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};

use crate::cluster::control::Control;
use crate::cluster::features::references::checker::{self, Access, Kind};
use crate::cluster::model::clock::Clock;
use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, first, unless};
use crate::cluster::model::model_checker;
use crate::cluster::model::run_state::{Case, Fact, RunState};

pub(crate) fn race(case: &mut Case<'_>) -> Result<()> {
    let race =
        Race { run_state: case.run_state, name: case.name.clone(), clock: Clock::default(), history: Mutex::default() };
    let set_first = format!("ref set {} {} --no-pin", race.name, race.cid(FIRST));
    case.change("ref set --new", &[&race.fact(FIRST)], |at| at.cli(&format!("{set_first} --new")))?;
    race.record(race.clock.tick(), 0, Kind::UpdatedTo(FIRST));

    let mut clients = Vec::new();
    for client in 0..CLIENTS {
        let targets = [FIRST + 1 + client, FIRST + 1 + CLIENTS + client];
        targets.iter().for_each(|target| case.allow(&[&race.fact(*target)]));
        clients.push((case.endpoint()?, targets));
    }
    let work = |(at, targets): &(Endpoint, [u64; 2])| targets.iter().try_for_each(|target| race.update(at, *target));
    let played = case.ask("three clients at once", |_| model_checker::each_of_race(&clients, work));
    if case.run_state.control == Some(Control::RevertedReference) && !case.is_under_load {
        case.ask("the control", |at| at.cli(&set_first))?;
    }
    let last = case.ask("ref get", |at| race.read(at));

    let history = race.history.lock().unwrap_or_else(PoisonError::into_inner).clone();
    case.history.account.extend(history.iter().map(|access| format!("{access:?}")));
    checker::check(&history)?;
    if let Ok(last) = last {
        let pending = history.iter().filter_map(|access| {
            let Kind::MaybeUpdatedTo(target) = access.kind else { return None };
            Some(target)
        });
        case.history.restrict(pending.chain([last]).map(|target| [race.fact(target)].into()).collect());
    }
    played.and(last)?;
    case.count("reference races");
    case.change("ref rm", &[], |at| at.cli(&format!("ref rm {}", race.name))).map(drop)
}

struct Race<'a> {
    run_state: &'a RunState,
    name: String,
    clock: Clock,
    history: Mutex<Vec<Access>>,
}

impl Race<'_> {
    fn update(&self, at: &Endpoint, new: u64) -> Result<()> {
        let old = self.read(at)?;
        let line = format!("ref set {} {} --no-pin --expect {}", self.name, self.cid(new), self.cid(old));
        let invoked = self.clock.tick();
        let response = self.run_state.record_write(None, || unless(DIFFERS, at.cli(&line)));
        let kind = match response {
            Ok(Some(_)) => Kind::UpdatedTo(new),
            Ok(None) => Kind::Refused,
            Err(_) => Kind::MaybeUpdatedTo(new),
        };
        self.record(invoked, old, kind);
        response.map(drop)
    }

    fn read(&self, at: &Endpoint) -> Result<u64> {
        let invoked = self.clock.tick();
        let line = first(at.cli(&format!("ref get {} --consistency linearizable", self.name))?);
        let target = (FIRST..=FIRST + 2 * CLIENTS).find(|target| line["cid"] == self.cid(*target));
        let target = target.with_context(|| format!("no client set {line}"))?;
        self.record(invoked, target, Kind::Read);
        Ok(target)
    }

    fn record(&self, invoked: u64, target: u64, kind: Kind) {
        let access = Access { invoked, returned: self.clock.tick(), target, kind };
        self.history.lock().unwrap_or_else(PoisonError::into_inner).push(access);
    }

    fn fact(&self, target: u64) -> Fact {
        (format!("reference {}", self.name), self.cid(target))
    }

    fn cid(&self, target: u64) -> String {
        Dag::leaf(format!("{} target {target}", self.name)).root.to_string()
    }
}

/// How `ref set --expect` reports another target. Its exit code is that of any failure.
pub(crate) const DIFFERS: &[&str] = &["wasn't changed: its CID"];

const FIRST: u64 = 1;
const CLIENTS: u64 = 3;
