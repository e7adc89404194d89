//! The known mistakes, with their sources and the tests that must notice them.
//!
//! They are listed in `tests/mutations`; `sources.toml` there explains the numbers of faults and rules.

use crate::mutations::LISTED;

/// A mistake that can be planted in a test build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mutation {
    /// The source: a fault that happened elsewhere, or a rule against the mistake.
    pub source: &'static str,
    /// The mistake's name.
    pub bug: &'static str,
    /// The tests that must notice the mistake.
    pub detected_by: DetectingTests,
}

/// The tests that must notice a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DetectingTests {
    /// The laws of worlds.
    Simulation,
    /// The tests of the named crate, for mistakes that worlds don't reach, or reach too rarely.
    TestsOf(&'static str),
}

/// All known mistakes.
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
