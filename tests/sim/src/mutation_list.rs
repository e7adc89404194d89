//! The listed mutations, with their sources and the tests that must notice them.
//!
//! They are listed in `tests/mutations`; `sources.toml` there explains the numbers of faults and rules.

use crate::mutations::LISTED;

/// A mutation: a bug that can be enabled in a test build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mutation {
    /// The source: a fault that happened elsewhere, or a rule against the bug.
    pub source: &'static str,
    /// The mutation's name.
    pub bug: &'static str,
    /// The tests that must notice the mutation.
    pub detected_by: DetectingTests,
}

/// The tests that must notice a mutation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DetectingTests {
    /// The invariants of simulation runs.
    Simulation,
    /// The tests of the named crate, for mutations that the simulator doesn't reach, or reaches too rarely.
    TestsOf(&'static str),
}

/// All listed mutations.
#[must_use]
pub fn mutations() -> Vec<Mutation> {
    let known = LISTED.iter().map(|&(bug, source, noticed_by)| {
        let detected_by =
            if noticed_by == "simulator" { DetectingTests::Simulation } else { DetectingTests::TestsOf(noticed_by) };
        Mutation { source, bug, detected_by }
    });
    known.collect()
}

#[cfg(test)]
mod tests;
