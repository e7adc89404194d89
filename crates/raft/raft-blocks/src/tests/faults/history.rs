//! Checks that the calls for one block are linearizable.
//!
//! The checker follows all states that some order of the calls so far can have reached, and fails once there is none.

use std::collections::{BTreeMap, BTreeSet};

/// Who holds a block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Holders {
    pub(super) node: bool,
    pub(super) logic: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Put,
    Delete,
    LogicPut,
    LogicDelete,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Call {
    Acknowledged(Change),
    /// It takes effect once at any later time, or never.
    Unknown(Change),
    /// The read's CID finds the block if one of `through` holds it.
    Read {
        through: Holders,
        is_found: bool,
    },
}

/// A call, with the positions of its start and its end among those of all calls.
#[derive(Clone, Copy, Debug)]
pub(super) struct Record {
    pub(super) began: u64,
    pub(super) ended: u64,
    pub(super) call: Call,
}

/// The outcome of one order of the calls.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Outcome {
    holders: Holders,
    /// The calls that have taken effect, but haven't ended.
    done: BTreeSet<usize>,
    /// The number of unknown calls of each change that can still take effect.
    unknown: [usize; 4],
}

/// Returns the first call whose end no order can explain.
pub(super) fn first_violation(history: &[Record]) -> Option<Record> {
    let moments = history.iter().enumerate().flat_map(|(index, record)| [(record.began, index), (record.ended, index)]);
    let mut running = BTreeMap::new();
    let mut outcomes = BTreeSet::from([Outcome::default()]);
    for (moment, index) in BTreeSet::from_iter(moments) {
        let record = history[index];
        match (record.call, moment == record.began) {
            (Call::Unknown(change), true) => {
                let with_call = |mut outcome: Outcome| {
                    outcome.unknown[change as usize] += 1;
                    outcome
                };
                outcomes = outcomes.into_iter().map(with_call).collect();
            }
            (Call::Unknown(_), false) => {}
            (call, true) => _ = running.insert(index, call),
            (_, false) => {
                let has_ended = |mut outcome: Outcome| outcome.done.remove(&index).then_some(outcome);
                outcomes = reachable(outcomes, &running).into_iter().filter_map(has_ended).collect();
                running.remove(&index);
                if outcomes.is_empty() {
                    return Some(record);
                }
            }
        }
    }
    None
}

/// Lets the running and the unknown calls take effect in every order.
fn reachable(start: BTreeSet<Outcome>, running: &BTreeMap<usize, Call>) -> Vec<Outcome> {
    let mut found: Vec<Outcome> = Vec::new();
    let mut pending = std::collections::VecDeque::from_iter(start);
    while let Some(outcome) = pending.pop_front() {
        if found.iter().any(|other| other.covers(&outcome)) {
            continue;
        }
        pending.extend(running.iter().filter_map(|(index, call)| outcome.after_running(*index, *call)));
        pending.extend(CHANGES.into_iter().filter_map(|change| outcome.after_unknown(change)));
        found.retain(|other| !outcome.covers(other));
        found.push(outcome);
    }
    found
}

impl Outcome {
    /// Whether this outcome can explain every later call that `other` can.
    fn covers(&self, other: &Self) -> bool {
        let has_more_left = self.unknown.iter().zip(other.unknown).all(|(own, other)| *own >= other);
        self.holders == other.holders && self.done == other.done && has_more_left
    }

    fn after_running(&self, index: usize, call: Call) -> Option<Self> {
        let mut next = self.clone();
        match call {
            Call::Acknowledged(change) | Call::Unknown(change) => next.holders.apply(change),
            Call::Read { through, is_found } => {
                let finds = through.node && self.holders.node || through.logic && self.holders.logic;
                if finds != is_found {
                    return None;
                }
            }
        }
        next.done.insert(index).then_some(next)
    }

    fn after_unknown(&self, change: Change) -> Option<Self> {
        let mut next = self.clone();
        next.unknown[change as usize] = next.unknown[change as usize].checked_sub(1)?;
        next.holders.apply(change);
        Some(next)
    }
}

impl Holders {
    pub(super) const BOTH: Self = Self { node: true, logic: true };

    const fn apply(&mut self, change: Change) {
        match change {
            Change::Put => self.node = true,
            Change::Delete => self.node = false,
            Change::LogicPut => self.logic = true,
            Change::LogicDelete => self.logic = false,
        }
    }
}

const CHANGES: [Change; 4] = [Change::Put, Change::Delete, Change::LogicPut, Change::LogicDelete];

#[test]
fn the_checker_accepts_only_linearizable_histories() {
    use Call::{Acknowledged, Unknown};
    use Change::{Delete, LogicPut, Put};

    let read = |is_found| Call::Read { through: Holders::BOTH, is_found };
    let passes = |calls: &[(u64, u64, Call)]| {
        let history = Vec::from_iter(calls.iter().map(|&(began, ended, call)| Record { began, ended, call }));
        first_violation(&history).is_none()
    };
    let put = (0, 1, Acknowledged(Put));
    assert!(passes(&[put, (2, 3, read(true))]));
    assert!(!passes(&[put, (2, 3, read(false))]), "a lost put");
    for delete in [(2, 99, Acknowledged(Delete)), (2, 3, Unknown(Delete))] {
        let start = [put, delete, (4, 5, read(false)), (6, 7, Acknowledged(Put))];
        assert!(passes(&[&start[..], &[(100, 101, read(true))]].concat()));
        assert!(!passes(&[&start[..], &[(100, 101, read(false))]].concat()), "a delete that takes effect twice");
    }
    assert!(passes(&[put, (2, 3, Unknown(Delete)), (4, 5, read(true)), (6, 7, read(false))]));
    let shared = [put, (2, 3, Acknowledged(LogicPut)), (4, 5, Acknowledged(Delete)), (6, 7, read(false))];
    assert!(!passes(&shared), "a delete of the logic's block");
}
