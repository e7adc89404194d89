//! The tests that CI runs after the fast suite, and the check that the two parts together are complete.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use crate::mutated_build::selection::Selection;
use crate::test::fast_suite;
use crate::test::functions::{self, Seeds, TestFunction};
use crate::test::runner::{CompiledTest, Runner};
use crate::workspace::Workspace;

/// Nextest's arguments for the tests that the fast suite leaves out, or runs at a smaller size.
pub(crate) fn selection(workspace: &Workspace, seeds: Seeds) -> Result<Vec<String>> {
    let sized = functions::all(workspace, seeds)?.into_iter().filter(|function| function.is_sized);
    let sized = sized.map(|TestFunction { package, name, .. }| format!("package({package}) & test(/\\b{name}$/)"));
    let filters = fast_suite::complement().into_iter().chain(sized).map(|filter| format!("--filterset={filter}"));
    Ok(["--workspace".to_owned()].into_iter().chain(filters).collect())
}

/// Fails if a test is in neither part, or if both parts run it at the same size.
pub(crate) fn check(workspace: &Workspace, runner: &Runner<'_>, seeds: Seeds) -> Result<()> {
    let mut fast = BTreeSet::new();
    for selection in fast_suite::selections() {
        fast.extend(runner.list(&selection)?);
    }
    let rest = runner.list(&selection(workspace, seeds)?)?;
    let all = runner.list(&["--workspace".to_owned()])?;
    let mut functions = functions::all(workspace, seeds)?;
    let for_mutations = Selection::find(workspace)?;
    functions.retain(|function| !for_mutations.names().any(|name| *name == function.name));
    functions.retain(|function| !OWN_STEPS.iter().any(|directory| function.file.starts_with(directory)));
    // The step `platforms` compiles the tests for Windows.
    functions.retain(|function| !function.file.ends_with("tests/windows.rs"));
    let mut errors = overlaps_and_gaps(&fast, &rest, &all, &functions);
    // Other platforms leave some tests out with `cfg`.
    if cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        errors.extend(never_compiled(&functions, &all));
    }
    errors.extend(fast_suite::unused_names(&all).iter().map(|name| format!("`{name}` in fast_suite.rs names no test")));
    ensure!(errors.is_empty(), "the fast suite and the rest don't add up:\n  {}", errors.join("\n  "));
    let repeated = rest.intersection(&fast).count();
    let others = rest.difference(&fast).count();
    println!(
        "Of {} tests, the fast suite has {} and the rest {others}. {repeated} ran again at full size.",
        all.len(),
        fast.len()
    );
    Ok(())
}

fn overlaps_and_gaps(
    fast: &BTreeSet<CompiledTest>,
    rest: &BTreeSet<CompiledTest>,
    all: &BTreeSet<CompiledTest>,
    functions: &[TestFunction],
) -> Vec<String> {
    let sized: BTreeSet<_> = functions.iter().filter(|function| function.is_sized).map(key_of_function).collect();
    let error = |test: &CompiledTest| {
        let what = match (fast.contains(test), rest.contains(test), sized.contains(&key_of_test(test))) {
            (false, false, _) => "is in neither part",
            (true, true, false) => "is in both parts",
            (true, false, true) => "never runs at full size",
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
        TestFunction { package: package.into(), file: "a.rs".into(), name: name.into(), is_sized: name == "sized" }
    }

    #[test]
    fn each_test_must_run_exactly_once_at_its_full_size() {
        let all = tests("quick slow sized");
        let functions = [function("a", "sized"), function("a", "quick")];
        let errors = |fast, rest| overlaps_and_gaps(&tests(fast), &tests(rest), &all, &functions).join(", ");
        assert_eq!(errors("quick sized", "slow sized"), "");
        assert_eq!(errors("quick", "slow sized"), "");
        assert_eq!(errors("quick sized", "sized"), "a tests::slow is in neither part");
        assert_eq!(errors("quick sized", "quick slow sized"), "a tests::quick is in both parts");
        assert_eq!(errors("quick sized", "slow"), "a tests::sized never runs at full size");
    }

    #[test]
    fn a_test_function_that_is_not_compiled_is_found() {
        let functions = [function("a", "quick"), function("a", "forgotten"), function("b", "quick")];
        let expected = ["forgotten of a.rs is in no test binary", "quick of a.rs is in no test binary"];
        assert_eq!(never_compiled(&functions, &tests("quick")), expected);
    }
}
