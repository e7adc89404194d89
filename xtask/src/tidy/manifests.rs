//! Checks the manifest of each crate: description, floor, shared lints, no features, and exact versions of our crates.

use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;
use crate::workspace::Member;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    tree.members.iter().flat_map(|member| of_member(tree, member)).chain(inexact_versions(tree)).collect()
}

/// Our crates use each other's hidden items, which any release may change. So cargo must never mix two releases.
fn inexact_versions(tree: &Tree) -> Vec<Finding> {
    let is_inexact =
        |line: &str| line.starts_with("blockraft") && line.contains("version = \"") && !line.contains("version = \"=");
    let mut findings = Vec::new();
    for file in tree.files.iter().filter(|file| file.name() == "Cargo.toml") {
        findings.extend((1..).zip(file.text.lines()).filter(|(_, line)| is_inexact(line)).map(|(number, _)| {
            Finding::at_line(&file.path, number, "a crate of ours in a range of versions", "begin the version with `=`")
        }));
    }
    findings
}

fn of_member(tree: &Tree, member: &Member) -> Vec<Finding> {
    let path = format!("{}/Cargo.toml", member.folder.display());
    let text = tree.file(&path).map(|file| file.text.as_str()).unwrap_or_default();
    let mut findings = Vec::new();
    let mut expect = |holds: bool, what: &str, fix: &'static str| {
        if !holds {
            findings.push(Finding::in_file(&path, what, fix));
        }
    };
    let described = member.description.as_deref().is_some_and(|sentence| !sentence.trim().is_empty());
    expect(described, "no description", "say in one sentence what the crate is, for those who meet it on a registry");
    expect(member.floor.is_some(), "no floor", "add `[package.metadata.blockraft]` with `floor = N`");
    expect(
        inherits(text, "[lints]", "workspace = true"),
        "the workspace's lints don't apply",
        "add `[lints]` with `workspace = true`",
    );
    for key in ["version", "edition", "license"] {
        expect(
            inherits(text, "[package]", &format!("{key}.workspace = true")),
            &format!("`{key}` is its own"),
            "inherit it: `key.workspace = true`",
        );
    }
    let toolchain = tree.file("rust-toolchain.toml").map(|file| file.text.as_str()).unwrap_or_default();
    let is_pinned = |version: &String| toolchain.contains(&format!("channel = \"{version}."));
    expect(
        inherits(text, "[package]", "rust-version.workspace = true")
            || member.rust_version.as_ref().is_some_and(is_pinned),
        "no CI step checks its `rust-version`",
        "inherit it in a library crate that needs no RocksDB; elsewhere state the version of rust-toolchain.toml",
    );
    let features: &[&str] =
        if member.name == "blockraft-transport-quic" { &["aws-lc-rs", "default", "ring"] } else { &[] };
    expect(member.features == features, "it has features of its own", "make what can be swapped a crate");
    let in_crates = member.folder.parent().is_some_and(|parent| parent.ends_with("crates"));
    expect(
        !in_crates || member.folder.ends_with(&member.name),
        "the folder has another name than the crate",
        "give both the same name",
    );
    findings
}

/// Whether `line` is in the table under `header`.
fn inherits(text: &str, header: &str, line: &str) -> bool {
    let table = text.lines().skip_while(|text| text.trim() != header).skip(1);
    table.take_while(|text| !text.starts_with('[')).any(|text| text.trim() == line)
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::tidy::tree::Tree;

    const WHOLE: &str = "[package]\nname = \"a\"\nversion.workspace = true\nedition.workspace = true\n\
        rust-version.workspace = true\nlicense.workspace = true\n\n\
        [lints]\nworkspace = true\n";

    fn tree(manifest: &str) -> Tree {
        Tree::of_files(&[("crates/a/Cargo.toml", manifest)]).with_member("a", 1)
    }

    #[test]
    fn a_whole_manifest_passes() {
        assert!(check(&tree(WHOLE)).is_empty());
    }

    #[test]
    fn our_crates_need_an_exact_version() {
        let findings = |dependency| check(&Tree::of_files(&[("Cargo.toml", dependency)])).len();
        assert_eq!(findings("blockraft-log = { version = \"0.6.0\", path = \"log\" }"), 1);
        assert_eq!(findings("blockraft-log = { version = \"=0.6.0\", path = \"log\" }"), 0);
        assert_eq!(findings("bytes = { version = \"1\" }"), 0);
    }

    #[test]
    fn a_rust_version_of_its_own_is_that_of_the_toolchain() {
        let findings = |version: &str| {
            let manifest = WHOLE.replace("rust-version.workspace = true\n", "");
            let files = [("crates/a/Cargo.toml", manifest.as_str()), ("rust-toolchain.toml", "channel = \"1.95.0\"")];
            let mut tree = Tree::of_files(&files).with_member("a", 1);
            tree.members[0].rust_version = Some(version.to_owned());
            check(&tree).len()
        };
        assert_eq!(["1.95", "1.93", "1.9"].map(findings), [0, 1, 1]);
    }

    #[test]
    fn each_missing_piece_is_found() {
        for piece in ["workspace = true\n\n[lints]", "edition.workspace = true\n", "[lints]\nworkspace = true\n"] {
            assert!(!check(&tree(&WHOLE.replace(piece, ""))).is_empty(), "{piece}");
        }
        let mut undescribed = tree(WHOLE);
        undescribed.members[0].description = None;
        undescribed.members[0].floor = None;
        undescribed.members[0].features = vec!["fast".to_owned()];
        assert_eq!(check(&undescribed).len(), 3);
    }
}
