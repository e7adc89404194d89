//! The situations that a run has met. A run that lacks a situation proves too little.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::files::judge::pins::Trees;
use crate::files::operation::{Action, Operation, Outcome, Phase};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Situation {
    HttpPins,
    NativePins,
    Unpins,
    IncompletePins,
    BrokenUploads,
    /// Looks that had to find a pin.
    SureLooks,
    /// Reads that had to find a whole tree.
    SureReads,
    Moves,
    Resolves,
    CollectedBlocks,
    EndedOldImports,
    WithoutImports,
    WithoutGarbage,
    FailedWrites,
    UnknownWrites,
}

/// How often each situation occurred in a phase.
pub(crate) fn counts(history: &[Operation], phase: Phase) -> BTreeMap<Situation, u64> {
    let (trees, mut counts) = (Trees::of(history), BTreeMap::new());
    for operation in history.iter().filter(|operation| operation.phase == phase) {
        let (situation, count) = match (&operation.action, &operation.outcome) {
            (Action::Add(_) | Action::Pin(_), Outcome::Yes) if operation.node.is_some() => (Situation::HttpPins, 1),
            (Action::Add(_) | Action::Pin(_), Outcome::Yes) => (Situation::NativePins, 1),
            (Action::Unpin(_), Outcome::Yes) => (Situation::Unpins, 1),
            (Action::Pin(_), Outcome::Incomplete) => (Situation::IncompletePins, 1),
            (Action::BreakOff { .. }, Outcome::Yes) => (Situation::BrokenUploads, 1),
            (Action::Look(_), Outcome::Yes) if trees.sure_pin(operation).is_some() => (Situation::SureLooks, 1),
            (Action::Read { .. }, Outcome::Yes) if trees.sure_pin(operation).is_some() => (Situation::SureReads, 1),
            (Action::Move { .. }, Outcome::Yes) => (Situation::Moves, 1),
            (Action::Resolve { .. }, Outcome::Target(Some(_))) => (Situation::Resolves, 1),
            (Action::CountCollected, Outcome::Count(blocks)) => (Situation::CollectedBlocks, *blocks),
            (Action::EndOldImports, Outcome::Count(imports)) => (Situation::EndedOldImports, *imports),
            (Action::AwaitImports, Outcome::Count(0)) => (Situation::WithoutImports, 1),
            (Action::AwaitGarbage, Outcome::Count(0)) => (Situation::WithoutGarbage, 1),
            (action, Outcome::Failed(_)) if action.is_write() => (Situation::FailedWrites, 1),
            (action, Outcome::Unknown(_)) if action.is_write() => (Situation::UnknownWrites, 1),
            _ => continue,
        };
        *counts.entry(situation).or_default() += count;
    }
    counts
}

/// The situations that a phase has to meet, and hasn't met.
pub(crate) fn lacks(history: &[Operation], phase: Phase) -> Vec<Situation> {
    let load = [Situation::HttpPins, Situation::NativePins, Situation::Unpins, Situation::SureLooks];
    let whole = [Situation::SureReads, Situation::Moves, Situation::CollectedBlocks];
    let mut needed = match phase {
        Phase::BesideOld => [&load[..], &whole].concat(),
        Phase::Calm => [&load[..], &whole, &[Situation::IncompletePins, Situation::BrokenUploads]].concat(),
        // A single kill can stop collection for the rest of a short run, by the cluster's own rules.
        Phase::Faults => load.to_vec(),
        Phase::Ending => {
            vec![Situation::SureReads, Situation::Resolves, Situation::WithoutImports, Situation::WithoutGarbage]
        }
    };
    let counts = counts(history, phase);
    needed.retain(|situation| counts.get(situation).is_none_or(|count| *count == 0));
    needed
}
