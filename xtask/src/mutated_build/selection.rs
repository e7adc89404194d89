//! The tests that exist only under `#[cfg(mutations)]`. The steps `test` and `test-rest` run all others.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::layer::Layer;
use crate::workspace::Workspace;

/// The selected tests: for each file, their names by the line of the attribute.
#[derive(Debug)]
pub(crate) struct Selection(BTreeMap<PathBuf, BTreeMap<usize, String>>);

impl Selection {
    pub(crate) fn find(workspace: &Workspace) -> Result<Self> {
        let mut files = Vec::new();
        for path in workspace.files()? {
            if crate_directory(&path).is_some() && path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(workspace.root().join(&path));
                files.push((path.clone(), text.with_context(|| format!("can't read {}", path.display()))?));
            }
        }
        Ok(Self::of(&files))
    }

    fn of(files: &[(PathBuf, String)]) -> Self {
        let mut modules = Vec::new();
        for (path, text) in files {
            let is_root = ["lib.rs", "main.rs", "mod.rs"].iter().any(|root| path.ends_with(root));
            let dir = if is_root { path.with_file_name("") } else { path.with_extension("") };
            let with_mutations = items(text).into_iter().filter(|item| item.needs_mutations);
            modules.extend(with_mutations.filter_map(|item| Some(dir.join(item.name_after("mod")?))));
        }
        let mut selected = BTreeMap::<PathBuf, BTreeMap<usize, String>>::new();
        for (path, text) in files {
            let needs_mutations = modules.iter().any(|module| path.with_extension("").starts_with(module));
            for item in items(text).into_iter().filter(|item| needs_mutations || item.needs_mutations) {
                if let Some((line, name)) = item.test.zip(item.name_after("fn")) {
                    selected.entry(path.clone()).or_default().insert(line, name.to_owned());
                }
            }
        }
        Self(selected)
    }

    /// The names of the test functions.
    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        self.0.values().flat_map(BTreeMap::values)
    }

    /// The directories of the packages with selected tests.
    pub(crate) fn packages(&self) -> BTreeSet<&Path> {
        self.0.keys().filter_map(|path| crate_directory(path)).collect()
    }

    /// The integration test targets with selected tests.
    pub(crate) fn integration_targets(&self) -> BTreeSet<&str> {
        let paths = self.0.keys().filter_map(|path| path.strip_prefix(crate_directory(path)?.join("tests")).ok());
        paths.filter_map(|path| Some(path.iter().next()?.to_str()?.trim_end_matches(".rs"))).collect()
    }

    /// Turns the other tests of a file into plain functions, for which no code is generated unless they are called.
    pub(crate) fn without_others(&self, path: &Path, text: &str) -> String {
        let is_selected = |number| self.0.get(path).is_some_and(|tests| tests.contains_key(&number));
        let lines = text.split_inclusive('\n').enumerate();
        lines.map(|(number, line)| if line.trim() == "#[test]" && !is_selected(number) { "\n" } else { line }).collect()
    }
}

/// The directory of the shipped crate or of the simulator that contains the file. Other code has no mutations.
pub(crate) fn crate_directory(file: &Path) -> Option<&Path> {
    let layer = |directory: &Path| Layer::of(directory).filter(|layer| *layer != Layer::Unshipped);
    file.ancestors().skip(1).find(|directory| *directory == Path::new(SIMULATOR) || layer(directory).is_some())
}

/// The directory of the simulator.
pub(crate) const SIMULATOR: &str = "tests/sim";

/// A line of code, with the attributes above.
#[derive(Default)]
pub(crate) struct Item<'a> {
    pub(crate) code: &'a str,
    needs_mutations: bool,
    /// The line of the test attribute.
    pub(crate) test: Option<usize>,
}

impl<'a> Item<'a> {
    pub(crate) fn name_after(&self, keyword: &str) -> Option<&'a str> {
        self.code.split([' ', '(', ';']).skip_while(|word| *word != keyword).nth(1)
    }
}

pub(crate) fn items(text: &str) -> Vec<Item<'_>> {
    let mut items = Vec::new();
    let mut item = Item::default();
    for (number, code) in text.lines().map(str::trim).enumerate() {
        if code.starts_with("#[cfg(") && code.contains("mutations") && !code.contains("not(mutations") {
            item.needs_mutations = true;
        } else if code == "#[test]" || code.starts_with("#[tokio::test") {
            item.test = Some(number);
        } else if !code.starts_with("#[") && !code.starts_with("//") {
            items.push(Item { code, ..std::mem::take(&mut item) });
        }
    }
    items
}

#[cfg(test)]
mod tests {
    use super::{Path, Selection, crate_directory};

    #[test]
    fn only_shipped_crates_and_the_simulator_can_have_mutations() {
        for directory in ["crates/blockraft-server", "crates/raft/core", "tests/sim"] {
            let file = Path::new(directory).join("src/a/b.rs");
            assert_eq!(crate_directory(&file), Some(Path::new(directory)));
        }
        for file in ["crates/README.md", "tests/src/lib.rs", "xtask/src/lib.rs"] {
            assert_eq!(crate_directory(Path::new(file)), None);
        }
    }

    #[test]
    fn only_tests_under_the_attribute_or_in_a_module_under_it_stay_tests() {
        let mixed = "#[test]\r\nfn plain() {}\n#[test]\n#[cfg(mutations)]\nfn marked() {}\n";
        let files = [
            ("crates/a/src/lib.rs", "#[cfg(mutations)]\npub mod known;\nmod other;\n"),
            ("crates/a/src/known/tests.rs", "#[test]\nfn below() {}\n"),
            ("crates/ipfs/b/tests/wire/hostile.rs", mixed),
            ("crates/c/src/known.rs", "#[cfg(not(mutations))]\n#[test]\nfn never() {}\n"),
        ];
        let selection = Selection::of(&files.map(|(path, text)| (path.into(), text.to_owned())));
        assert!(selection.names().eq(["below", "marked"]));
        assert_eq!(selection.packages(), ["crates/a", "crates/ipfs/b"].map(Path::new).into());
        assert_eq!(selection.integration_targets(), ["wire"].into());
        assert_eq!(selection.without_others(files[2].0.as_ref(), mixed), mixed.replace("#[test]\r", ""));
    }
}
