//! Finds the test functions in the sources, and those among them whose size depends on `FULL_SIZE_TESTS`.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::mutated_build::selection::items;
use crate::workspace::Workspace;

#[derive(Debug)]
pub(crate) struct TestFunction {
    pub(crate) package: String,
    pub(crate) file: PathBuf,
    pub(crate) name: String,
    /// Whether it does more at full size, by `sized` or `rounds` of `blockraft-test-inputs`.
    pub(crate) is_sized: bool,
}

/// How many seeds and rounds a test has at full size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Seeds {
    /// As many as in the fast suite.
    Few,
    All,
}

/// The test functions of all crates of the workspace, except those whose names come from a macro.
pub(crate) fn all(workspace: &Workspace, seeds: Seeds) -> Result<Vec<TestFunction>> {
    let members = workspace.members()?;
    let mut functions = Vec::new();
    for file in workspace.files()?.iter().filter(|file| file.extension().is_some_and(|extension| extension == "rs")) {
        let directory = file.ancestors().find(|directory| workspace.root().join(directory).join("Cargo.toml").exists());
        if let Some(member) = members.iter().find(|member| Some(member.dir.as_path()) == directory) {
            let text = fs::read_to_string(workspace.root().join(file));
            functions.extend(of_file(
                &member.name,
                file,
                &text.with_context(|| format!("can't read {}", file.display()))?,
                seeds,
            )?);
        }
    }
    Ok(functions)
}

fn of_file(package: &str, file: &Path, text: &str, seeds: Seeds) -> Result<Vec<TestFunction>> {
    let mut functions: Vec<TestFunction> = Vec::new();
    // The configuration of a `proptest!` block stands before its tests. All later tests of the file count as sized.
    let mut is_in_test = false;
    let mut has_sized_config = false;
    for item in items(text) {
        if ITEM_STARTS.iter().any(|start| item.code.starts_with(start)) {
            let name = item.name_after("fn").filter(|name| item.test.is_some() && !name.starts_with('$'));
            is_in_test = name.is_some();
            if let Some(name) = name {
                let package = package.to_owned();
                let file = file.to_owned();
                let name = name.to_owned();
                functions.push(TestFunction { package, file, name, is_sized: has_sized_config });
            }
        }
        // A run with few seeds must also refuse what would stop a run with all.
        if !grows(item.code, Seeds::All) || WITHOUT_SIZES.contains(&package) {
            continue;
        }
        match functions.last_mut() {
            _ if item.code.starts_with("#![proptest_config") => has_sized_config |= grows(item.code, seeds),
            Some(test) if is_in_test => test.is_sized |= grows(item.code, seeds),
            _ => bail!(
                "{}: `{}` is outside of a test function, so CI can't tell which test to repeat at full size\n  Fix: \
                 choose the size in the test, and pass it to the helper.",
                file.display(),
                item.code
            ),
        }
    }
    Ok(functions)
}

/// Whether a line asks for more at full size than at the small one.
fn grows(code: &str, seeds: Seeds) -> bool {
    let calls = |name: &'static str| {
        let is_in_word =
            |start: usize| code[..start].ends_with(|before: char| before.is_alphanumeric() || before == '_');
        code.match_indices(name).filter(move |(start, _)| !is_in_word(*start)).map(|(start, _)| &code[start..])
    };
    let has_equal_counts = |call: &str| {
        call.split(['(', ')'])
            .nth(1)
            .and_then(|counts| counts.split_once(", "))
            .is_some_and(|(small, full)| small == full)
    };
    calls("sized(").next().is_some()
        || (seeds == Seeds::All && calls("rounds(").chain(calls("rounds::<")).any(|call| !has_equal_counts(call)))
}

/// A line that starts like this ends the function before it.
const ITEM_STARTS: [&str; 6] = ["fn ", "async fn ", "const fn ", "static ", "pub ", "pub("];

/// They define the functions, or name them in strings.
const WITHOUT_SIZES: [&str; 2] = ["blockraft-test-inputs", "xtask"];

#[cfg(test)]
mod tests {
    use super::{Seeds, grows, of_file};

    fn found(lines: &[&str]) -> Result<Vec<(String, bool)>, String> {
        let functions =
            of_file("a", "a.rs".as_ref(), &lines.join("\n"), Seeds::All).map_err(|error| error.to_string())?;
        Ok(functions.into_iter().map(|function| (function.name, function.is_sized)).collect())
    }

    #[test]
    fn a_size_belongs_to_the_test_that_chooses_it() {
        let plain = ["#[test]", "fn plain() {", "oversized(1);", "}"];
        let looping = ["#[tokio::test]", "async fn looping() {", "publish(0..rounds(1, 2));", "}"];
        let property = ["#![proptest_config(with_cases(rounds(1, 2)))]", "#[test]", "fn property(x in 0..1) {}"];
        let generated = ["#[test]", "fn $name() {}"];
        let expected = [("looping", true), ("plain", false), ("property", true), ("property", true)];
        let functions = found(&[&looping[..], &plain, &property, &property[1..], &generated].concat()).unwrap();
        assert_eq!(functions, expected.map(|(name, is_sized)| (name.to_owned(), is_sized)));
    }

    #[test]
    fn a_test_is_repeated_only_if_it_would_do_more() {
        let lines = ["sized(1, 2)", "rounds::<u32>(1, 2)", "0..rounds(24, 24) {", "rounds(9, 9) + sized(1, 2)"];
        assert_eq!(lines.map(|line| grows(line, Seeds::All)), [true, true, false, true]);
        assert_eq!(lines.map(|line| grows(line, Seeds::Few)), [true, false, false, true]);
    }

    #[test]
    fn a_size_in_a_helper_is_refused() {
        let error = found(&["#[test]", "fn test() {}", "fn seeds() -> u64 {", "sized(1, 2)", "}"]).unwrap_err();
        assert!(error.contains("`sized(1, 2)` is outside of a test function"), "{error}");
        of_file("a", "a.rs".as_ref(), "fn seeds() -> u64 {\nrounds(1, 2)\n}", Seeds::Few).unwrap_err();
    }
}
