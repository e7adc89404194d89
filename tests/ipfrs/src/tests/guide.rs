//! Keeps the guide's adapter equal to the source, and as short as the guide says.

const PAGE: &str = include_str!("../../README.md");
const SOURCE: &str = include_str!("../adapter.rs");

#[test]
fn the_guide_shows_the_whole_adapter() {
    let shown = PAGE.split("```").find_map(|block| block.strip_prefix("rust\n")).unwrap();
    assert_eq!(shown, SOURCE.split_once("\n\n").unwrap().1, "update tests/ipfrs/README.md");
}

#[test]
fn the_adapter_has_at_most_25_lines_after_its_imports() {
    let is_header = |line: &&str| line.is_empty() || line.starts_with("//!") || line.starts_with("use ");
    let lines = SOURCE.lines().skip_while(is_header).count();
    assert!((1..=25).contains(&lines), "{lines} lines");
}
