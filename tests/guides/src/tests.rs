//! Checks that no page with Rust code goes untested, and that the README shows the example that it tells readers to run.

use std::fs;
use std::path::Path;

#[test]
fn every_guide_with_rust_code_is_included() {
    assert_eq!(untested_guides(LIBRARY), [""; 0], "include these pages in tests/guides/src/lib.rs");
}

/// The negative control.
#[test]
fn a_guide_that_is_not_included_is_found() {
    assert_eq!(untested_guides(&LIBRARY.replace("block-store.md", "other.md")), ["block-store.md"]);
}

#[test]
fn the_readme_shows_the_example_block_store() {
    let block = README.lines().skip_while(|line| *line != "```rust").skip(1).take_while(|line| *line != "```");
    let example = EXAMPLE.lines().filter(|line| !line.starts_with("//!") && !line.starts_with("#[expect("));
    assert_eq!(without_our_imports(block), without_our_imports(example));
}

/// The names of the pages in `docs/rust` that have Rust code, and that the source text `library` doesn't include.
fn untested_guides(library: &str) -> Vec<String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/rust");
    let pages = fs::read_dir(directory).unwrap().map(Result::unwrap);
    pages
        .filter(|page| fs::read_to_string(page.path()).unwrap().contains("```rust"))
        .map(|page| page.file_name().into_string().unwrap())
        .filter(|name| !library.contains(&format!("#[doc = include_str!(\"../../../docs/rust/{name}\")]")))
        .collect()
}

/// The README imports `blockraft`, and the example imports single crates.
fn without_our_imports<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    lines.filter(|line| !line.starts_with("use blockraft")).collect()
}

const LIBRARY: &str = include_str!("lib.rs");
const README: &str = include_str!("../../../README.md");
const EXAMPLE: &str = include_str!("../../../crates/raft/raft-blocks/examples/block_store.rs");
