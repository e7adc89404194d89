//! Finds the test functions in the sources.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::mutated_build::selection::items;
use crate::workspace::Workspace;

#[derive(Debug)]
pub(crate) struct TestFunction {
    pub(crate) package: String,
    pub(crate) file: PathBuf,
    pub(crate) name: String,
}

/// The test functions of all crates of the workspace, except those whose names come from a macro.
pub(crate) fn all(workspace: &Workspace) -> Result<Vec<TestFunction>> {
    let members = workspace.members()?;
    let mut functions = Vec::new();
    for file in workspace.files()?.iter().filter(|file| file.extension().is_some_and(|extension| extension == "rs")) {
        let directory = file.ancestors().find(|directory| workspace.root().join(directory).join("Cargo.toml").exists());
        if let Some(member) = members.iter().find(|member| Some(member.dir.as_path()) == directory) {
            let text = fs::read_to_string(workspace.root().join(file));
            let names = test_names(&text.with_context(|| format!("can't read {}", file.display()))?);
            let function = |name| TestFunction { package: member.name.clone(), file: file.clone(), name };
            functions.extend(names.into_iter().map(function));
        }
    }
    Ok(functions)
}

fn test_names(source: &str) -> Vec<String> {
    let tests = items(source).into_iter().filter(|item| item.test.is_some());
    tests.filter_map(|item| item.name_after("fn").filter(|name| !name.starts_with('$')).map(str::to_owned)).collect()
}

#[cfg(test)]
mod tests {
    use crate::test::functions::test_names;

    #[test]
    fn helpers_and_names_from_macros_are_no_test_functions() {
        let plain = ["#[test]", "fn plain() {}", "fn helper() {}"];
        let others = ["#[tokio::test]", "async fn waiting() {}", "#[test]", "fn $name() {}"];
        assert_eq!(test_names(&[&plain[..], &others].concat().join("\n")), ["plain", "waiting"]);
    }
}
