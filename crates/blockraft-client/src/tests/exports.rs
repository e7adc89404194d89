//! A caller needs no second blockraft dependency.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const ROOT: &str = include_str!("../lib.rs");

/// The sources below `dir`, without tests.
fn sources(dir: &Path) -> Vec<String> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| path.file_stem().unwrap() != "tests");
    paths
        .flat_map(|path| if path.is_dir() { sources(&path) } else { vec![fs::read_to_string(path).unwrap()] })
        .collect()
}

/// The names of types between each `start` and the next `end`.
fn names<'a>(code: &'a str, start: &str, end: &str) -> BTreeSet<&'a str> {
    let parts = code.split(start).skip(1).filter_map(|rest| rest.split(end).next());
    let lines = parts.flat_map(str::lines).filter(|line| !line.trim_start().starts_with("//"));
    let words = lines.flat_map(|line| line.split(|letter: char| !letter.is_alphanumeric()));
    words.filter(|word| word.starts_with(char::is_uppercase) && word.contains(char::is_lowercase)).collect()
}

/// The types of other blockraft crates in the public functions, fields and enums of `source` that aren't re-exported.
fn not_exported(source: &str) -> Vec<&str> {
    let exported =
        [ROOT, include_str!("../types.rs"), include_str!("../internal.rs")].map(|code| names(code, "pub use ", ";"));
    let imported = names(source, "\nuse blockraft_", ";");
    let public =
        [("pub fn ", "{"), ("pub async fn ", "{"), ("pub const fn ", "{"), ("  pub ", "\n"), ("pub enum ", "\n}")];
    let used: BTreeSet<_> = public.iter().flat_map(|(start, end)| names(source, start, end)).collect();
    used.intersection(&imported).copied().filter(|name| !exported.iter().any(|names| names.contains(name))).collect()
}

#[test]
fn every_type_in_a_public_signature_is_exported() {
    for source in sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src")) {
        assert_eq!(not_exported(&source), [""; 0], "re-export the type in types.rs");
    }
    let control = "\nuse blockraft_types::{Entry, NodeId, Turn};\npub fn f(node: NodeId) -> Turn { Entry }";
    assert_eq!(not_exported(control), ["Turn"]);
}

/// The example compiles as a doctest, but doctests see all dependencies of the crate.
#[test]
fn the_first_example_names_no_other_blockraft_crate() {
    let names_another = |code: &str| code.replace("blockraft_client", "").contains("blockraft_");
    let example = ROOT.split("```").find(|part| part.starts_with("no_run")).unwrap();
    assert!(!names_another(example), "{example}");
    assert!(names_another("use blockraft_blocks::Block;"));
}
