//! Finds paths of a single machine, without meaning on any other.

use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in &tree.files {
        for (line, text) in file.lines() {
            if let Some(dir) = DIRECTORIES.iter().find(|dir| begins_a_path(text, dir)) {
                findings.push(Finding::at_line(
                    &file.path,
                    line,
                    format!("`{dir}` is a folder of one machine"),
                    "write it relative to the repository, or ask the environment",
                ));
            }
        }
    }
    findings
}

/// Whether `dir` begins a path in `text`, rather than being inside a path, as in an address on the web.
fn begins_a_path(text: &str, dir: &str) -> bool {
    text.match_indices(dir).any(|(at, _)| {
        let before = text[..at].chars().next_back();
        !before.is_some_and(|before| before.is_alphanumeric() || matches!(before, '.' | '-' | '_' | '}' | '/' | '*'))
    })
}

const DIRECTORIES: &[&str] =
    &[concat!("/ro", "ot/"), concat!("/ho", "me/"), concat!("/Us", "ers/"), concat!("/wo", "rk/")];

#[cfg(test)]
mod tests {
    use super::{DIRECTORIES, check};
    use crate::tidy::tree::Tree;

    #[test]
    fn each_directory_of_one_machine_is_found() {
        for dir in DIRECTORIES {
            let text = format!("see \"{dir}me/notes\"");
            assert_eq!(check(&Tree::of_files(&[("docs/a.md", &text)])).len(), 1, "{text}");
        }
    }

    #[test]
    fn relative_paths_and_addresses_pass() {
        let text = format!("https://example.org{}page and crates{}file", DIRECTORIES[1], DIRECTORIES[3]);
        assert!(check(&Tree::of_files(&[("docs/a.md", &text)])).is_empty());
    }
}
