//! Checks that the code in the README and in the guides is tested, and that no guide has a second copy.

use crate::tidy::finding::Finding;
use crate::tidy::tree::{TextFile, Tree};

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let pages = tree.files.iter().filter(|file| file.path.starts_with("docs/rust/"));
    pages.filter_map(|page| of_guide(tree, page)).chain(of_readme(tree)).collect()
}

/// A page's Rust blocks are doctests of each crate that links to it from its `guides` directory.
fn of_guide(tree: &Tree, page: &TextFile) -> Option<Finding> {
    let links: Vec<_> = tree.files.iter().filter(|file| file.is_packed_guide() && file.name() == page.name()).collect();
    let is_right = match links.as_slice() {
        [] => !page.text.contains("```rust"),
        [link] => link.text == page.text,
        _ => false,
    };
    let fix = "add a symbolic link to the page in the `guides` directory of one crate";
    (!is_right).then(|| Finding::in_file(&page.path, "it isn't the guide of exactly one crate", fix))
}

fn of_readme(tree: &Tree) -> Option<Finding> {
    let (readme, example) = (tree.file("README.md")?, tree.file(EXAMPLE).map_or("", |file| &file.text));
    let shown = example.lines().filter(|line| !line.starts_with("//!") && !line.starts_with("#[expect("));
    let block = readme.text.lines().skip_while(|line| *line != "```rust").skip(1).take_while(|line| *line != "```");
    let fix = "copy the example without its `//!` and `#[expect]` lines";
    (!block.eq(shown)).then(|| Finding::in_file(&readme.path, format!("its program differs from {EXAMPLE}"), fix))
}

const EXAMPLE: &str = "crates/raft/raft-blocks/examples/block_store.rs";

#[cfg(test)]
mod tests {
    use super::{EXAMPLE, check};
    use crate::tidy::tree::Tree;

    fn findings(files: &[(&str, &str)]) -> usize {
        check(&Tree::of_files(files)).len()
    }

    #[test]
    fn a_page_with_rust_belongs_to_exactly_one_crate() {
        let [page, first, second] =
            ["docs/rust/a.md", "crates/a/guides/a.md", "crates/b/guides/a.md"].map(|path| (path, "```rust"));
        assert_eq!(findings(&[page, first]), 0);
        assert_eq!(findings(&[(page.0, "prose")]), 0);
        assert_eq!(findings(&[page]), 1);
        assert_eq!(findings(&[page, first, second]), 1);
        assert_eq!(findings(&[page, (first.0, "an old copy")]), 1);
    }

    #[test]
    fn the_readme_shows_the_whole_example() {
        let example = (EXAMPLE, "//! About.\na\n#[expect(b)]\nc\n");
        let of = |program| findings(&[example, ("README.md", &format!("text\n```rust\n{program}```\n"))]);
        assert_eq!(["a\nc\n", "a\n", "a\nd\n"].map(of), [0, 1, 1]);
    }
}
