//! Judges answers that are wrong whatever other clients did.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::files::judge::violation::{Kind, Violation};
use crate::files::operation::{Action, Operation, Outcome, Phase};

/// The time from a fault until the node's process was started or continued.
#[derive(Clone, Copy, Debug, Deserialize)]
pub(crate) struct Outage {
    pub(crate) node: u64,
    pub(crate) unix_ms: [u64; 2],
}

pub(crate) fn judge(operation: &Operation) -> Option<Violation<'_>> {
    let kind = match (&operation.action, &operation.outcome) {
        (Action::Add(_) | Action::Put { .. } | Action::Pin(_) | Action::Read { .. }, Outcome::No) => Kind::WrongContent,
        (Action::Add(_), Outcome::Incomplete) => Kind::UploadLost,
        (Action::AwaitGarbage, Outcome::Count(1..)) => Kind::GarbageStays,
        (Action::AwaitImports, Outcome::Count(1..)) => Kind::ImportStays,
        // The stream of a tree without a pin may break at an absent block.
        (Action::Read { .. }, _) => return None,
        (_, outcome) if operation.phase == Phase::Ending && !outcome.is_answer() => Kind::Unanswered,
        _ => return None,
    };
    Some(kind.shown_by([operation]))
}

/// The writes with an unknown outcome during which a quorum was up, and the asked node too.
pub(crate) fn needless_unknowns<'a>(history: &'a [Operation], outages: &[Outage], nodes: usize) -> Vec<Violation<'a>> {
    let outages: Vec<Outage> = outages.iter().map(|outage| until_first_answer(*outage, history)).collect();
    let is_excused = |write: &Operation| {
        let [from, to] = write.unix_ms;
        let beginnings = outages.iter().map(|outage| outage.unix_ms[0]).filter(|time| (from..=to).contains(time));
        beginnings.chain([from]).any(|time| {
            let lasting = outages.iter().filter(|outage| (outage.unix_ms[0]..=outage.unix_ms[1]).contains(&time));
            let down: BTreeSet<u64> = lasting.map(|outage| outage.node).collect();
            nodes <= 2 * down.len() || write.node.is_some_and(|node| down.contains(&node))
        })
    };
    let writes = history.iter().filter(|write| write.action.is_write() && write.phase != Phase::BesideOld);
    let needless = writes.filter(|write| write.outcome.is_unknown() && !is_excused(write));
    needless.map(|write| Kind::NeedlessUnknown.shown_by([write])).collect()
}

/// A start takes long on a busy machine, so a node counts as down until it has carried out a write.
fn until_first_answer(Outage { node, unix_ms: [from, to] }: Outage, history: &[Operation]) -> Outage {
    let later = history.iter().filter(|later| later.node == Some(node) && to < later.unix_ms[0]);
    let answers = later.filter(|later| later.action.is_write() && later.outcome.is_answer());
    let back = answers.map(|answer| answer.unix_ms[1]).min().unwrap_or(u64::MAX);
    Outage { node, unix_ms: [from.saturating_sub(CLOCK_ERROR_MS), back] }
}

/// Outages and operations are timed by different processes.
const CLOCK_ERROR_MS: u64 = 50;
