//! Keeps the guide's excerpts equal to the source.

const PAGE: &str = include_str!("../../README.md");
const SOURCES: [&str; 4] = [
    include_str!("../../src/api.rs"),
    include_str!("../../src/command.rs"),
    include_str!("../../src/expiry.rs"),
    include_str!("../../src/queue.rs"),
];

#[test]
fn every_rust_block_in_the_guide_is_an_excerpt_of_the_source() {
    let blocks: Vec<_> = PAGE.split("```").filter_map(|block| block.strip_prefix("rust")).collect();
    assert!(blocks.iter().any(|block| block.contains("impl Database for Queue")));
    for block in blocks {
        assert!(SOURCES.iter().any(|source| source.contains(block)), "update examples/job-queue/README.md:{block}");
    }
}
