//! Several clients upload, pin, unpin and read the same file at once.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Result, anyhow};
use cid::Version::{V0, V1};
use xtask::live::wait;

use crate::cluster::control::Control;
use crate::cluster::features::pins::checker::{self, Filter, Operation, Outcome, Pin, Request};
use crate::cluster::features::pins::requests::{Interface, SharedFile};
use crate::cluster::model::clock::Clock;
use crate::cluster::model::endpoint::Endpoint;
use crate::cluster::model::history::Facts;
use crate::cluster::model::model_checker;
use crate::cluster::model::run_state::Case;
use crate::cluster::rng::SeededRng;

pub(crate) fn race(case: &mut Case<'_>) -> Result<()> {
    let race = Race { file: SharedFile::new(case)?, clock: Clock::default(), history: Mutex::default() };
    let all_states = race.states(|_, _| true);
    all_states.iter().for_each(|state| case.history.allow(state.clone()));

    let played = race.play(case);
    let history = race.history.lock().unwrap_or_else(PoisonError::into_inner).clone();
    case.history.account.extend(history.iter().map(|operation| format!("{operation:?}")));
    case.history.is_open =
        history.iter().any(|done| matches!(done.outcome, Outcome::BlockMissing | Outcome::Cancelled));
    checker::check(&history)?;
    case.history.restrict(race.states(|filter, found| checker::may_end_with(&history, filter, found)));
    played?;

    let run_state = case.run_state;
    let keys = case.history.keys();
    let facts = case.ask("look", |at| run_state.observe(at, &keys))?;
    case.history.objection(&facts, None).map_or(Ok(()), |objection| Err(anyhow!(objection)))?;
    case.count("pin races");
    if case.rng.below(4) == 0 {
        // The checker of the whole run reads these pins at every node.
        return Ok(());
    }
    let unpin = Request::Unpin(Filter::default());
    all_states.into_iter().for_each(|state| case.history.allow(state));
    case.change("pin rm", &[], |at| race.file.send(at, Interface::CommandLine, unpin)).map(drop)
}

struct Race<'a> {
    file: SharedFile<'a>,
    clock: Clock,
    history: Mutex<Vec<Operation>>,
}

impl Race<'_> {
    fn play(&self, case: &mut Case<'_>) -> Result<()> {
        if !case.is_under_load || case.rng.below(3) == 0 {
            self.unpin_one_version(case)?;
        }
        let mut clients = Vec::new();
        for (interface, count) in CLIENTS {
            let requests: Vec<Request> = (0..count).map(|_| self.draw(&mut case.rng, interface)).collect();
            clients.push((case.endpoint()?, interface, requests));
        }
        let work = |(at, interface, requests): &(Endpoint, Interface, Vec<Request>)| {
            requests.iter().try_for_each(|request| {
                wait::pause(PAUSE);
                self.send(at, *interface, *request)
            })
        };
        case.ask("three clients at once", |_| model_checker::each_of_race(&clients, work))?;
        case.ask("pin/ls", |at| {
            let list = |version: &_| self.send(at, Interface::Rpc, Request::List(Filter::of_version(*version)));
            [V0, V1].iter().try_for_each(list)
        })
    }

    /// Random requests seldom make this sequence without interference.
    fn unpin_one_version(&self, case: &mut Case<'_>) -> Result<()> {
        let has_control = case.run_state.control == Some(Control::WideUnpin) && !case.is_under_load;
        case.ask("pin both CID versions, and unpin one", |at| {
            self.send(at, Interface::Rpc, Request::Add(Pin { version: V0, is_named: false }))?;
            self.send(at, Interface::Rpc, Request::Pin(Pin { version: V1, is_named: false }))?;
            self.send(at, Interface::Rpc, Request::Unpin(Filter::of_version(V1)))?;
            if has_control {
                self.file.send(at, Interface::Rpc, Request::Unpin(Filter::of_version(V0)))?;
            }
            self.send(at, Interface::Rpc, Request::List(Filter::of_version(V0)))
        })
    }

    fn draw(&self, rng: &mut SeededRng, interface: Interface) -> Request {
        let version = if rng.below(2) == 0 { V0 } else { V1 };
        let pin = Pin { version, is_named: rng.below(2) == 0 };
        // The RPC selects pins by their CID version, and the command line by their name.
        let filter = match interface {
            Interface::Rpc => Filter::of_version(version),
            Interface::CommandLine => Filter { version: None, is_named: (rng.below(2) == 0).then_some(pin.is_named) },
        };
        match rng.below(20) {
            0 => Request::Disconnect,
            1 => Request::Put,
            2..6 => Request::Pin(pin),
            6..9 => Request::Add(Pin { version: V0, ..pin }),
            9..13 => Request::Unpin(filter),
            13..17 => Request::List(filter),
            _ => Request::Read,
        }
    }

    /// Sends a request and records it.
    fn send(&self, at: &Endpoint, interface: Interface, request: Request) -> Result<()> {
        let invoked = self.clock.tick();
        let response = self.file.send(at, interface, request);
        let returned = if response.is_ok() { self.clock.tick() } else { u64::MAX };
        let outcome = response.as_ref().copied().unwrap_or(Outcome::Unknown);
        self.history.lock().unwrap_or_else(PoisonError::into_inner).push(Operation {
            request,
            invoked,
            returned,
            outcome,
        });
        response.map(drop)
    }

    /// All sets of pins in which each pin is present or absent as `is_possible` permits.
    fn states(&self, is_possible: impl Fn(Filter, Outcome) -> bool) -> Vec<Facts> {
        let mut states = vec![Facts::new()];
        for (filter, fact) in &self.file.pins {
            let mut with_pin = if is_possible(*filter, Outcome::Done) { states.clone() } else { Vec::new() };
            with_pin.iter_mut().for_each(|state| state.extend([fact.clone()]));
            if !is_possible(*filter, Outcome::NotPinned) {
                states.clear();
            }
            states.extend(with_pin);
        }
        states
    }
}

/// Each with its number of requests. A command takes several times as long as a call of the RPC.
const CLIENTS: [(Interface, usize); 3] = [(Interface::Rpc, 12), (Interface::Rpc, 12), (Interface::CommandLine, 3)];

const PAUSE: Duration = Duration::from_millis(10);
