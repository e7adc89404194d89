//! Applies all rules to a history.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;

use anyhow::Result;
use serde_json::json;

use crate::files::history::read_lines;
use crate::files::judge::answers::{self, Outage};
use crate::files::judge::coverage::{counts, lacks};
use crate::files::judge::pins::Trees;
use crate::files::judge::references;
use crate::files::judge::violation::Violation;
use crate::files::operation::{Operation, Phase, REFERENCES};

/// Judges the history of a cluster of `nodes` nodes, and prints the verdict as the event `files-judged`.
///
/// # Errors
/// A file can't be read. A violation is no error.
pub fn check(history: &Path, outages: &Path, nodes: usize) -> Result<()> {
    let (history, outages): (Vec<Operation>, Vec<Outage>) = (read_lines(history)?, read_lines(outages)?);
    let (mut examples, mut kinds) = (judge(&history, &outages, nodes), BTreeMap::<_, u64>::new());
    examples.retain(|violation| {
        let count = kinds.entry(violation.kind).or_default();
        *count += 1;
        *count <= EXAMPLES_MAX
    });
    let old = history.first().map(|first| first.phase).filter(|phase| *phase == Phase::BesideOld);
    let describe =
        |phase| json!({ "phase": phase, "counts": counts(&history, phase), "lacks": lacks(&history, phase) });
    let phases: Vec<_> = old.into_iter().chain([Phase::Calm, Phase::Faults, Phase::Ending]).map(describe).collect();
    let verdict = json!({ "event": "files-judged", "violations": kinds, "examples": examples, "phases": phases });
    Ok(writeln!(io::stdout(), "{verdict}")?)
}

pub(crate) fn judge<'a>(history: &'a [Operation], outages: &[Outage], nodes: usize) -> Vec<Violation<'a>> {
    contradictions(history).chain(answers::needless_unknowns(history, outages, nodes)).collect()
}

/// Whether the history breaks a rule that holds whatever the outages were.
pub(crate) fn is_violated(history: &[Operation]) -> bool {
    contradictions(history).next().is_some()
}

fn contradictions(history: &[Operation]) -> impl Iterator<Item = Violation<'_>> {
    let trees = Trees::of(history);
    let single =
        history.iter().filter_map(move |operation| trees.judge(operation).or_else(|| answers::judge(operation)));
    single.chain(REFERENCES.iter().filter_map(|name| references::judge(history, name)))
}

/// How many violations of each kind are shown with their evidence.
const EXAMPLES_MAX: u64 = 3;
