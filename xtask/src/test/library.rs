//! The library suite, which `cargo xtask test` runs by default: the tests of the Raft library and its example services.

use std::collections::BTreeSet;

use anyhow::{Result, bail};

use crate::test::runner::CompiledTest;
use crate::workspace::{Member, Workspace};

#[derive(Debug)]
pub(crate) struct LibrarySuite {
    members: Vec<Member>,
}

impl LibrarySuite {
    /// Fails if the suite would build a part of the IPFS node.
    pub(crate) fn find(workspace: &Workspace) -> Result<Self> {
        let mut members = workspace.library()?;
        members.extend(workspace.members()?.into_iter().filter(|member| member.dir.starts_with("examples")));
        let suite = Self { members };
        suite.check_dependencies()?;
        Ok(suite)
    }

    /// Cargo's arguments for its packages. With them, the rest of the workspace reuses all that is compiled.
    pub(crate) fn packages(&self) -> Vec<String> {
        self.names().chain(["blockraft-features"]).map(|name| format!("--package={name}")).collect()
    }

    /// The arguments for `cargo test` or `cargo nextest run`.
    pub(crate) fn selection(&self) -> Vec<String> {
        let skipped = SLOW_TESTS.iter().flat_map(|name| ["--skip", name]);
        self.packages().into_iter().chain(["--tests", "--"].into_iter().chain(skipped).map(String::from)).collect()
    }

    /// Nextest's arguments for all other tests.
    pub(crate) fn complement(&self) -> Vec<String> {
        let packages = Vec::from_iter(self.names().map(|name| format!("package(={name})"))).join(" | ");
        let slow = Vec::from_iter(SLOW_TESTS.iter().map(|name| format!("test({name})"))).join(" | ");
        vec!["--workspace".to_owned(), "--tests".to_owned(), format!("--filterset=not ({packages}) | {slow}")]
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        self.members.iter().map(|member| member.name.as_str())
    }

    fn check_dependencies(&self) -> Result<()> {
        let allowed = BTreeSet::from_iter(self.names().chain(TEST_TOOLS));
        for member in &self.members {
            if let Some(other) = member.needs.union(&member.tests_need).find(|name| !allowed.contains(name.as_str())) {
                bail!(
                    "{} needs {other}, which isn't part of the Raft library\n  Fix: move the test or example that \
                     needs it out of the library.",
                    member.name
                );
            }
        }
        Ok(())
    }
}

/// The names of slow tests that match none of `all`, because a test was renamed or removed.
pub(crate) fn unused_names(all: &BTreeSet<CompiledTest>) -> Vec<&'static str> {
    SLOW_TESTS.iter().copied().filter(|name| !all.iter().any(|test| test.name.contains(name))).collect()
}

/// The closing lines of a run.
pub(crate) fn left_out() -> String {
    format!(
        "These were the tests of the Raft library and its example services. `cargo xtask test --full` also runs the \
         tests of\nthe IPFS node, the doctests, the full size of random and crash tests, and the {} slow tests of {}.",
        SLOW_TESTS.len(),
        file!()
    )
}

/// The crates outside the library that its tests may use. They depend on no other crate of the workspace.
const TEST_TOOLS: [&str; 2] = ["blockraft-test-inputs", "xtask"];

/// Parts of the names of tests that take over ten CPU seconds, and would prove little at a smaller size.
const SLOW_TESTS: &[&str] = &[
    // Inputs at a size limit.
    "a_member_with_a_large_snapshot_drops_the_entry_without_further_writes",
    "a_transfer_that_never_ends_is_given_up_before_writes_wait",
    "two_thousand_segments_live_in_a_process",
    // Negative controls and variants of tests that the suite runs.
    "each_check_fails_when_it_should",
    "members_that_ignore_their_priorities_are_flagged",
    "the_checks_detect_injected_bugs",
    "the_redb_blockstore_conforms_without_a_flush",
    // A simulation that must meet certain situations.
    "a_correct_application_violates_no_invariant_and_meets_every_situation",
];

#[cfg(test)]
mod tests {
    use crate::test::library::LibrarySuite;
    use crate::workspace::Workspace;

    #[test]
    fn the_suite_has_the_adapters_the_test_kit_and_the_examples_but_no_crate_of_the_node() {
        let suite = LibrarySuite::find(&Workspace::find().unwrap()).unwrap();
        let has = |name| suite.names().any(|other| other == name);
        for name in ["blockraft", "blockraft-log-rocksdb", "blockraft-testkit", "blockraft-groups", "job-queue"] {
            assert!(has(name), "{name}");
        }
        for name in ["blockraft-cli", "blockraft-files", "blockraft-catalog-rocksdb"] {
            assert!(!has(name), "{name}");
        }
    }

    #[test]
    fn a_test_that_needs_a_crate_of_the_node_is_refused() {
        let mut suite = LibrarySuite::find(&Workspace::find().unwrap()).unwrap();
        suite.members[0].tests_need.insert("blockraft-files".to_owned());
        let error = suite.check_dependencies().unwrap_err().to_string();
        assert!(error.starts_with("blockraft needs blockraft-files"), "{error}");
    }
}
