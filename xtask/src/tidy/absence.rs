//! Finds `Path::exists` in shipped code: it reads "permission denied" and a failing disk as "absent".
//!
//! Searches the text, because a ban in Clippy would apply to tests too.

use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let is_shipped = |path: &str| path.contains("/src/") && !EXEMPT.contains(&path);
    let mut findings = Vec::new();
    for file in tree
        .rust_files()
        .filter(|file| file.is_in(&["crates", "examples"]) && !file.is_test() && is_shipped(&file.path))
    {
        for (number, line) in file.lines().take_while(|(_, line)| *line != "mod tests {") {
            if !line.trim_start().starts_with("//") && (line.contains(".exists()") || line.contains("Path::exists")) {
                let instead = "use `try_exists`, or `file_access.rs` in blockraft-server, and handle the error";
                findings.push(Finding::at_line(&file.path, number, "`exists` reads an I/O error as absent", instead));
            }
        }
    }
    findings
}

/// Files that call `exists` of another type.
const EXEMPT: &[&str] = &["crates/ipfs/node-core/src/tiering/ownership.rs"];

#[cfg(test)]
mod tests {
    use super::check;
    use crate::tidy::tree::Tree;

    fn found(file: &str, text: &str) -> usize {
        check(&Tree::of_files(&[(&format!("crates/blockraft-server/src/{file}"), text)])).len()
    }

    #[test]
    fn only_tests_may_read_an_error_as_absent() {
        for call in ["path.exists()", "paths.any(Path::exists)"] {
            assert_eq!(["a.rs", "a/tests.rs"].map(|file| found(file, call)), [1, 0], "{call}");
        }
        assert_eq!(found("a.rs", "path.try_exists()?;\nmod tests {\npath.exists()\n}"), 0);
    }
}
