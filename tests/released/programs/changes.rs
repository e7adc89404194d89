//! Checks that a released program differs from its text at the release only together with an upgrade step.
//!
//! `released.sha256` is the output of `sha256sum` for the texts at the release. Only the next release changes it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use blockraft_blocks::{Block, HashCode};
use data_encoding::HEXLOWER;

#[test]
fn a_released_program_changes_only_with_an_upgrade_step() {
    assert_eq!(unexplained(&digests(), CHANGES, CHANGELOG), [""; 0], "restore these files, or list them in `CHANGES`");
}

#[test]
fn every_released_program_is_compiled() {
    for file in digests().keys().filter(|file| file.ends_with(".rs")) {
        assert!(include_str!("../programs.rs").contains(&format!("include!(\"programs/{file}\");")), "{file}");
    }
}

/// The negative control.
#[test]
fn a_changed_missing_or_added_file_is_found() {
    let mut digests = digests();
    // This one has an upgrade step, but for another text.
    digests.insert("fault-tests/main.rs".to_owned(), digest(b"changed again".to_vec()));
    digests.remove("readme/dependencies.toml");
    digests.insert("readme/main.rs".to_owned(), digest(b"changed".to_vec()));
    digests.insert("readme/new.rs".to_owned(), digest(b"added".to_vec()));
    let expected = ["fault-tests/main.rs", "readme/dependencies.toml", "readme/main.rs", "readme/new.rs"];
    assert_eq!(unexplained(&digests, CHANGES, CHANGELOG), expected);
}

/// The negative control.
#[test]
fn a_change_without_its_upgrade_step_is_found() {
    let changes = [Change { file: "readme/main.rs", digest: "new", heading: "Upgrade", step: "use `new`" }];
    let mut digests = digests();
    digests.insert("readme/main.rs".to_owned(), "new".to_owned());
    let is_found = |changelog| unexplained(&digests, &changes, changelog).iter().any(|file| file == "readme/main.rs");
    assert!(!is_found("### Upgrade\n- use `new`\n"));
    assert!(is_found("### Fixes\n- use `new`\n"));
    assert!(is_found("### Upgrade\n- something else\n## Fixes\n- use `new`\n"));
}

/// A file that differs from its text at the release.
struct Change {
    file: &'static str,
    /// The SHA-256 digest of its current text.
    digest: &'static str,
    /// The heading of the changelog's section with the upgrade step.
    heading: &'static str,
    /// Words of the upgrade step.
    step: &'static str,
}

impl Change {
    fn has_step_in(&self, changelog: &str) -> bool {
        let is_heading = |line: &str| line.strip_prefix("### ") == Some(self.heading);
        let section = changelog.lines().skip_while(|line| !is_heading(line)).skip(1);
        section.take_while(|line| !line.starts_with("##")).any(|line| line.contains(self.step))
    }
}

/// The files that were changed, removed or added without an upgrade step.
fn unexplained(digests: &BTreeMap<String, String>, changes: &[Change], changelog: &str) -> Vec<String> {
    let released = include_str!("released.sha256").lines().map(|line| line.split_once("  ").unwrap());
    let mut expected: BTreeMap<_, _> = released.map(|(digest, file)| (file, digest)).collect();
    let explained = changes.iter().filter(|change| change.has_step_in(changelog));
    expected.extend(explained.map(|change| (change.file, change.digest)));
    let files: BTreeSet<&str> = expected.keys().copied().chain(digests.keys().map(String::as_str)).collect();
    let differs = |file: &&str| digests.get(*file).map(String::as_str) != expected.get(file).copied();
    files.into_iter().filter(differs).map(str::to_owned).collect()
}

/// The digest of each file in the pages' directories, by its path.
fn digests() -> BTreeMap<String, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("programs");
    let entries = |directory: &Path| fs::read_dir(directory).unwrap().map(Result::unwrap);
    let mut digests = BTreeMap::new();
    for page in entries(&root).filter(|entry| entry.file_type().unwrap().is_dir()) {
        for file in entries(&page.path()) {
            let path = format!("{}/{}", page.file_name().display(), file.file_name().display());
            digests.insert(path, digest(fs::read(file.path()).unwrap()));
        }
    }
    digests
}

fn digest(bytes: Vec<u8>) -> String {
    HEXLOWER.encode(Block::hash(HashCode::Sha2_256, bytes).multihash().digest())
}

const CHANGES: &[Change] = &[Change {
    file: "fault-tests/main.rs",
    digest: "67fd0d610419f3df98909968f38374cb254c56703354c97b4d6425ac411f22dd",
    heading: "Upgrade from 0.7.0",
    step: "RngExt",
}];

const CHANGELOG: &str = include_str!("../../../CHANGELOG.md");
