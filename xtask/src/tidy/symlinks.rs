//! Checks that no build reads a symbolic link, which git on Windows checks out as a text file by default.

use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let others = tree.symlinks.iter().filter(|path| !is_for_packages_or_clippy(path));
    let mut findings =
        Vec::from_iter(others.map(|path| Finding::in_file(path, "a symbolic link", "use a regular file")));
    for file in tree.rust_files() {
        for (number, line) in file.lines().filter(|(_, line)| line.contains("include_")) {
            if line.contains("guides/") {
                let fix = "name the page in docs/rust";
                findings.push(Finding::at_line(&file.path, number, "it includes a symbolic link", fix));
            }
        }
    }
    findings
}

fn is_for_packages_or_clippy(path: &str) -> bool {
    match Vec::from_iter(path.split('/'))[..] {
        ["crates", _, "LICENSE-APACHE" | "LICENSE-MIT"] | [_, _, "clippy.toml"] => true,
        ["crates", _, "guides", page] => page.ends_with(".md"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::tidy::tree::Tree;

    #[test]
    fn only_licences_guides_and_clippy_settings_may_be_links() {
        let findings = |path: &str| check(&Tree { symlinks: vec![path.to_owned()], ..Tree::of_files(&[]) }).len();
        assert_eq!(["crates/a/LICENSE-MIT", "crates/a/guides/a.md", "crates/a/clippy.toml"].map(findings), [0; 3]);
        assert_eq!(["crates/a/build.rs", "crates/a/guides", "crates/a/README.md"].map(findings), [1; 3]);
    }

    #[test]
    fn a_guide_may_not_be_included_through_its_link() {
        let findings = |path| check(&Tree::of_files(&[("a.rs", &format!("include_str!({path:?})"))])).len();
        assert_eq!(["../docs/rust/a.md", "../guides/a.md"].map(findings), [0, 1]);
    }
}
