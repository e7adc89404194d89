//! Runs and lists tests with cargo-nextest, and runs them with `cargo test` if that isn't installed.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::process;
use crate::tool::Tool;
use crate::workspace::Workspace;

#[derive(Debug)]
pub(crate) struct Runner<'a> {
    workspace: &'a Workspace,
    nextest: Nextest,
}

#[derive(Debug, PartialEq, Eq)]
enum Nextest {
    Missing,
    /// The user's own, which cargo finds.
    Subcommand,
    Installed(PathBuf),
}

/// A test in a compiled binary.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CompiledTest {
    pub(crate) package: String,
    pub(crate) binary: String,
    /// With its modules, as in `tests::elections::a_leader_is_elected`.
    pub(crate) name: String,
}

impl<'a> Runner<'a> {
    pub(crate) fn find(workspace: &'a Workspace) -> Self {
        let has_nextest = process::capture(workspace.cargo().args(["nextest", "--version"])).is_ok();
        Self { workspace, nextest: if has_nextest { Nextest::Subcommand } else { Nextest::Missing } }
    }

    /// Installs cargo-nextest if it is missing.
    pub(crate) fn with_nextest(self) -> Result<Self> {
        if self.has_nextest() {
            return Ok(self);
        }
        Ok(Self { nextest: Nextest::Installed(NEXTEST.find_or_install()?), ..self })
    }

    pub(crate) fn has_nextest(&self) -> bool {
        self.nextest != Nextest::Missing
    }

    /// The command that runs the tests which the cargo arguments `selection` choose.
    pub(crate) fn run(&self, selection: &[String]) -> Command {
        let mut command = self.program();
        command.args(if self.has_nextest() { &["nextest", "run"][..] } else { &["test"] });
        command.args(["--locked", "--no-fail-fast"]).args(selection);
        command
    }

    /// The tests that [`Self::run`] runs. Needs cargo-nextest, and builds them if necessary.
    pub(crate) fn list(&self, selection: &[String]) -> Result<BTreeSet<CompiledTest>> {
        let mut command = self.program();
        command.args(["nextest", "list", "--locked", "--message-format=json"]).args(selection);
        let listing: Value = serde_json::from_str(&process::capture(&mut command)?)?;
        let mut tests = BTreeSet::new();
        for (binary, suite) in listing["rust-suites"].as_object().context("can't understand `cargo nextest list`")? {
            let package = suite["package-name"].as_str().unwrap_or_default();
            let cases = suite["testcases"].as_object().into_iter().flatten();
            for (name, _) in cases.filter(|(_, case)| case["filter-match"]["status"] == "matches") {
                tests.insert(CompiledTest { package: package.to_owned(), binary: binary.clone(), name: name.clone() });
            }
        }
        Ok(tests)
    }

    fn program(&self) -> Command {
        let mut command = match &self.nextest {
            Nextest::Missing | Nextest::Subcommand => process::cargo(),
            Nextest::Installed(path) => process::cargo_tool(path),
        };
        command.current_dir(self.workspace.root());
        command
    }
}

/// A version that conda-forge has prebuilt.
const NEXTEST: Tool = Tool { name: "cargo-nextest", version: "0.9.132" };
