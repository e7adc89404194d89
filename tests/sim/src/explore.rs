//! Exhaustive exploration: visits every state of the real core within [`Bounds`], and checks the invariants of Raft.
//!
//! The search goes depth first and visits every state once. A 128-bit fingerprint of members, disks, messages and
//! history distinguishes the states. A broken invariant is reported with the steps that led to the violation.

mod bounds;
mod configuration;
mod image;
mod invariant;
mod member;
mod space;
mod state;
mod voter_space;
mod voters;

use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use blockraft_core::Config;
use blockraft_types::MembershipChangeRefusal;
use thiserror::Error;

pub use bounds::{Begin, Bounds, Change, Disk, Order};
pub use invariant::Broken;
pub use space::{STATES_MAX, Size, Space};
use state::{Action, ExploredState, Setting};
pub use voter_space::VoterSpace;
pub use voters::VoterCoverage;

/// The result of an exploration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// The number of distinct states.
    pub states: u64,
    /// The number of steps between states.
    pub steps: u64,
    /// The length of the longest path from the beginning.
    pub depth: usize,
    /// Whether every state was visited. Otherwise the limit of states was reached.
    pub closed: bool,
}

/// A path to a state that breaks an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{broken}\n{}", steps.join("\n"))]
pub struct Counterexample {
    /// The broken invariant.
    pub broken: Broken,
    /// The steps from the beginning, a line per step.
    pub steps: Vec<String>,
    /// How many states were visited before.
    pub states: u64,
}

/// Visits every state within `bounds`, at most `states_max`, with members configured by `choose`.
///
/// Takes 16 bytes of memory per state.
///
/// # Errors
///
/// The first state that breaks an invariant, a panic of the core included.
pub fn explore(
    bounds: Bounds,
    states_max: u64,
    choose: impl FnOnce(Config) -> Config,
) -> Result<Census, Box<Counterexample>> {
    search(&Setting::new(bounds, choose), states_max, |_, _| {})
}

/// Like [`explore`], but membership changes are calls of `set_voters`, whose own invariants are checked too.
///
/// # Errors
///
/// The first state that breaks an invariant, a panic of the core included.
pub fn explore_voters(
    space: &VoterSpace,
    states_max: u64,
    choose: impl FnOnce(Config) -> Config,
) -> Result<(Census, VoterCoverage), Box<Counterexample>> {
    let setting = Setting::new(space.bounds, choose).with_voter_requests(space.requests);
    let mut coverage = VoterCoverage::default();
    let census = search(&setting, states_max, |before, after| {
        coverage.outdated_requests +=
            u64::from(matches!(after.response, Some(Err(MembershipChangeRefusal::Outdated { .. }))));
        for member in after.members() {
            coverage.count(member, before.committed_through());
        }
    })?;
    Ok((census, coverage))
}

/// The depth-first search. `observe` gets the states before and after every step.
fn search(
    setting: &Setting,
    states_max: u64,
    mut observe: impl FnMut(&ExploredState, &ExploredState),
) -> Result<Census, Box<Counterexample>> {
    let order = setting.bounds.order;
    let counterexample = |broken, path: &[Frame], last: Option<String>, states| {
        let steps = path.iter().skip(1).map(|frame| frame.by.clone()).chain(last).collect();
        Box::new(Counterexample { broken, steps, states })
    };
    let born = ExploredState::born(setting).map_err(|broken| counterexample(broken, &[], None, 0))?;
    let mut seen: HashSet<u128> = HashSet::from([born.fingerprint(order)]);
    let mut census = Census { states: 1, closed: true, ..Census::default() };
    let mut path = vec![Frame::of(born, String::new(), setting)];
    while let Some(frame) = path.last_mut() {
        let Some(action) = frame.untried.pop() else {
            path.pop();
            continue;
        };
        census.steps += 1;
        let stepped = catch_unwind(AssertUnwindSafe(|| frame.state.after(&action, setting)));
        let next = match stepped.unwrap_or_else(|panic| Err(Broken::new("the core never panics", words(&*panic)))) {
            Ok(next) => next,
            Err(broken) => {
                let last = frame.state.tell(&action, setting);
                return Err(counterexample(broken, &path, Some(last), census.states));
            }
        };
        observe(&frame.state, &next);
        if !seen.insert(next.fingerprint(order)) {
            continue;
        }
        if census.states == states_max {
            census.closed = false;
            return Ok(census);
        }
        census.states += 1;
        let by = frame.state.tell(&action, setting);
        path.push(Frame::of(next, by, setting));
        census.depth = census.depth.max(path.len() - 1);
    }
    Ok(census)
}

/// A state on the path from the beginning to the current state.
struct Frame {
    state: ExploredState,
    /// The step that led to the state.
    by: String,
    untried: Vec<Action>,
}

impl Frame {
    fn of(state: ExploredState, by: String, setting: &Setting) -> Self {
        let untried = state.actions(setting);
        Self { state, by, untried }
    }
}

fn words(panic: &(dyn core::any::Any + Send)) -> String {
    let owned = panic.downcast_ref::<String>().cloned();
    owned.or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string)).unwrap_or_default()
}

#[cfg(test)]
mod tests;
