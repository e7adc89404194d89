//! Checks that the library suite and the rest, which CI runs one after the other, have every test once.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use crate::mutated_build::selection::Selection;
use crate::test::functions::{self, TestFunction};
use crate::test::library::{self, LibrarySuite};
use crate::test::runner::{CompiledTest, Runner};
use crate::workspace::Workspace;

/// Fails if a test is in neither part, or in both.
pub(crate) fn check(workspace: &Workspace, runner: &Runner<'_>) -> Result<()> {
    let suite = LibrarySuite::find(workspace)?;
    let library = runner.list(&suite.selection())?;
    let rest = runner.list(&suite.complement())?;
    let all = runner.list(&["--workspace", "--tests"].map(String::from))?;
    let mut functions = functions::all(workspace)?;
    let for_mutations = Selection::find(workspace)?;
    functions.retain(|function| !for_mutations.names().any(|name| *name == function.name));
    functions.retain(|function| !OWN_STEPS.iter().any(|directory| function.file.starts_with(directory)));
    // The step `platforms` compiles the tests for Windows.
    functions.retain(|function| !function.file.ends_with("tests/windows.rs"));
    let mut errors = overlaps_and_gaps(&library, &rest, &all);
    // Other platforms leave some tests out with `cfg`.
    if cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        errors.extend(never_compiled(&functions, &all));
    }
    errors.extend(library::unused_names(&all).iter().map(|name| format!("`{name}` in library.rs names no test")));
    ensure!(errors.is_empty(), "the library suite and the rest don't add up:\n  {}", errors.join("\n  "));
    println!("Of {} tests, the library suite has {} and the rest {}.", all.len(), library.len(), rest.len());
    Ok(())
}

fn overlaps_and_gaps(
    library: &BTreeSet<CompiledTest>,
    rest: &BTreeSet<CompiledTest>,
    all: &BTreeSet<CompiledTest>,
) -> Vec<String> {
    let error = |test: &CompiledTest| {
        let what = match (library.contains(test), rest.contains(test)) {
            (false, false) => "is in neither part",
            (true, true) => "is in both parts",
            _ => return None,
        };
        Some(format!("{} {} {what}", test.binary, test.name))
    };
    all.iter().filter_map(error).collect()
}

/// A forgotten `mod` or a `test = false` would hide these from both parts.
fn never_compiled(functions: &[TestFunction], all: &BTreeSet<CompiledTest>) -> Vec<String> {
    let compiled: BTreeSet<_> = all.iter().map(key_of_test).collect();
    let missing = functions.iter().filter(|function| !compiled.contains(&key_of_function(function)));
    missing.map(|function| format!("{} of {} is in no test binary", function.name, function.file.display())).collect()
}

fn key_of_function(function: &TestFunction) -> (&str, &str) {
    (&function.package, &function.name)
}

fn key_of_test(test: &CompiledTest) -> (&str, &str) {
    (&test.package, test.name.rsplit("::").next().unwrap_or_default())
}

/// The steps `bazel`, `ccache`, `large-object` and `restic` run these tests by name.
const OWN_STEPS: [&str; 2] = ["examples/build-cache/tests/acceptance", "examples/restic-server/tests/acceptance"];

#[cfg(test)]
mod tests {
    use super::{BTreeSet, CompiledTest, TestFunction, never_compiled, overlaps_and_gaps};

    fn tests(names: &str) -> BTreeSet<CompiledTest> {
        let test = |name| CompiledTest { package: "a".into(), binary: "a".into(), name: format!("tests::{name}") };
        names.split(' ').map(test).collect()
    }

    fn function(package: &str, name: &str) -> TestFunction {
        TestFunction { package: package.into(), file: "a.rs".into(), name: name.into() }
    }

    #[test]
    fn each_test_must_run_exactly_once() {
        let all = tests("one three two");
        let errors = |library, rest| overlaps_and_gaps(&tests(library), &tests(rest), &all).join(", ");
        assert_eq!(errors("one two", "three"), "");
        assert_eq!(errors("one", "three"), "a tests::two is in neither part");
        assert_eq!(errors("one two", "two three"), "a tests::two is in both parts");
    }

    #[test]
    fn a_test_function_that_is_not_compiled_is_found() {
        let functions = [function("a", "quick"), function("a", "forgotten"), function("b", "quick")];
        let expected = ["forgotten of a.rs is in no test binary", "quick of a.rs is in no test binary"];
        assert_eq!(never_compiled(&functions, &tests("quick")), expected);
    }
}
