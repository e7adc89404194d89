//! Checks the size of the README and of the manual's pages.

use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let is_page = |path: &str| path == "README.md" || (path.starts_with("docs/") && path.ends_with(".md"));
    // Reference pages are searched rather than read through, so splitting them would only hide entries.
    let is_limited = |path: &str| is_page(path) && !path.starts_with("docs/reference/");
    let long = tree.files.iter().filter(|file| is_limited(&file.path) && file.text.len() > BYTES_MAX);
    long.map(|page| {
        let what = format!("{} bytes, more than {BYTES_MAX}", page.text.len());
        Finding::in_file(&page.path, what, "move a task to a new page, and list the page in docs/README.md")
    })
    .collect()
}

/// A longer page covers several tasks.
const BYTES_MAX: usize = 15 << 10;

#[cfg(test)]
mod tests {
    use super::check;
    use crate::tidy::tree::Tree;

    fn findings(path: &str, text: &str) -> usize {
        check(&Tree::of_files(&[(path, text)])).len()
    }

    #[test]
    fn a_page_is_found_from_one_byte_above_the_limit() {
        let full = "é".repeat(15_360 / 2);
        for path in ["README.md", "docs/a.md", "docs/design/a.md", "docs/references.md"] {
            assert_eq!(findings(path, &full), 0, "{path}");
            assert_eq!(findings(path, &format!("{full}\n")), 1, "{path}");
        }
    }

    #[test]
    fn reference_pages_and_other_files_may_be_longer() {
        for path in ["docs/reference/a.md", "CHANGELOG.md", "deploy/monitoring/dashboard.json"] {
            assert_eq!(findings(path, &"a".repeat(20_000)), 0, "{path}");
        }
    }
}
