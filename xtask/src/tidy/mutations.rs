//! Checks that the lines changed by mutations are as listed, for the sake of test builds.

use std::collections::BTreeMap;

use crate::inject::{Change, SiteMismatch, inject};
use crate::mutations::{self, DIRECTORY, Mutation};
use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let lists = tree.files.iter().filter(|file| mutations::is_listed(&file.path));
    let listed = match mutations::parse(lists.map(|file| (file.path.as_str(), file.text.as_str()))) {
        Ok(listed) => listed,
        Err(error) => {
            return vec![Finding::in_file(DIRECTORY, format!("{error:#}"), "see how the other mutations are listed")];
        }
    };
    let mut changes = BTreeMap::<&str, Vec<Change<'_>>>::new();
    for mutation in &listed {
        for site in &mutation.places {
            changes.entry(&site.file).or_default().push(Change { number: 0, mutation, site });
        }
    }
    changes.into_iter().flat_map(|(path, changes)| misfits(tree, path, &changes)).collect()
}

fn misfits(tree: &Tree, path: &str, changes: &[Change<'_>]) -> Vec<Finding> {
    // A missing file has none of the texts.
    let text = tree.file(path).map_or("", |file| &file.text);
    let finding = |misfit: SiteMismatch<'_>| {
        Finding::at_line(&misfit.mutation.list, line_of(tree, misfit.mutation), misfit.to_string(), FIX)
    };
    inject(text, changes).err().into_iter().flatten().map(finding).collect()
}

/// The line of the list with the mutation's name.
fn line_of(tree: &Tree, mutation: &Mutation) -> usize {
    let name = format!("name = \"{}\"", mutation.name);
    let lines = tree.file(&mutation.list).into_iter().flat_map(|file| file.lines());
    lines.into_iter().find_map(|(line, text)| (text.trim_end() == name).then_some(line)).unwrap_or(1)
}

const FIX: &str = "if the code still follows the rule, put its new text in `original`, and make `mutated` break the rule \
                   there (a longer text, or `after`, selects one site); `cargo xtask ci --only mutations` checks that the \
                   mutation is detected";

#[cfg(test)]
mod tests {
    use super::check;
    use crate::tidy::finding::Finding;
    use crate::tidy::tree::Tree;

    fn findings(code: &str) -> Vec<Finding> {
        check(&Tree::of_files(&[
            ("tests/mutations/sources.toml", "\"rule 1\" = \"Count first.\"\n"),
            ("tests/mutations/a.toml", LIST),
            ("crates/a/src/lib.rs", code),
        ]))
    }

    #[test]
    fn a_text_that_stands_once_passes() {
        assert_eq!(findings("fn f() {\n    count();\n}\n"), []);
    }

    #[test]
    fn a_line_that_changed_is_found_with_the_mutation_that_it_guards_against() {
        let findings = findings("fn f() {\n    recount();\n}\n");
        let [finding] = findings.as_slice() else { panic!("{findings:?}") };
        assert_eq!(finding.location, "tests/mutations/a.toml:2");
        assert!(finding.what.contains("crates/a/src/lib.rs") && finding.what.contains("`Uncounted`"), "{finding}");
    }

    #[test]
    fn a_line_that_stands_twice_and_a_file_that_is_gone_are_found() {
        assert_eq!(findings("    count();\n    count();\n").len(), 1);
        let files = [("tests/mutations/sources.toml", "\"rule 1\" = \"\"\n"), ("tests/mutations/a.toml", LIST)];
        assert_eq!(check(&Tree::of_files(&files)).len(), 1);
    }

    #[test]
    fn a_list_that_cant_be_read_is_found() {
        assert_eq!(check(&Tree::of_files(&[("tests/mutations/a.toml", LIST)])).len(), 1);
    }

    const LIST: &str = r#"[[mutation]]
name = "Uncounted"
description = "Nothing is counted."
source = "rule 1"
detected_by = "simulator"

[[mutation.site]]
file = "crates/a/src/lib.rs"
original = "    count();"
mutated = ""
"#;
}
