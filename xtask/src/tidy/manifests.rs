//! Checks the manifest of each crate: description, shared lints, features, directory, and the versions of Rust and of our crates.

use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;
use crate::workspace::Member;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let of_members = tree.members.iter().flat_map(|member| of_member(tree, member));
    of_members.chain(inexact_versions(tree)).chain(untested_rust_versions(tree)).collect()
}

/// Our crates use each other's hidden items, which any release may change. So cargo must never mix two releases.
fn inexact_versions(tree: &Tree) -> Vec<Finding> {
    let is_inexact =
        |line: &str| line.starts_with("blockraft") && line.contains("version = \"") && !line.contains("version = \"=");
    find_lines(tree, is_inexact, "a crate of ours in a range of versions", "begin the version with `=`")
}

/// CI uses only the pinned toolchain, so every workspace must require its minor version.
fn untested_rust_versions(tree: &Tree) -> Vec<Finding> {
    let toolchain = tree.file("rust-toolchain.toml").map(|file| file.text.as_str()).unwrap_or_default();
    let is_untested = |line: &str| {
        let version = line.strip_prefix("rust-version = \"").and_then(|rest| rest.split('"').next());
        version.is_some_and(|version| !toolchain.contains(&format!("channel = \"{version}.")))
    };
    find_lines(
        tree,
        is_untested,
        "CI doesn't test this `rust-version`",
        "state the minor version of rust-toolchain.toml",
    )
}

/// A finding for each line of a manifest that `is_wrong`.
fn find_lines(tree: &Tree, is_wrong: impl Fn(&str) -> bool, what: &str, fix: &'static str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in tree.files.iter().filter(|file| file.name() == "Cargo.toml") {
        let wrong = file.lines().filter(|(_, line)| is_wrong(line));
        findings.extend(wrong.map(|(number, _)| Finding::at_line(&file.path, number, what, fix)));
    }
    findings
}

fn of_member(tree: &Tree, member: &Member) -> Vec<Finding> {
    let path = format!("{}/Cargo.toml", member.dir.display());
    let text = tree.file(&path).map(|file| file.text.as_str()).unwrap_or_default();
    let mut findings = Vec::new();
    let mut expect = |holds: bool, what: &str, fix: &'static str| {
        if !holds {
            findings.push(Finding::in_file(&path, what, fix));
        }
    };
    let described = member.description.as_deref().is_some_and(|sentence| !sentence.trim().is_empty());
    expect(described, "no description", "say in one sentence what the crate is, for those who meet it on a registry");
    expect(
        inherits(text, "[lints]", "workspace = true"),
        "the workspace's lints don't apply",
        "add `[lints]` with `workspace = true`",
    );
    for key in ["version", "edition", "rust-version", "license"] {
        expect(
            inherits(text, "[package]", &format!("{key}.workspace = true")),
            &format!("`{key}` is its own"),
            "inherit it: `key.workspace = true`",
        );
    }
    let features: &[&str] = match member.name.as_str() {
        "blockraft" => &["aws-lc-rs", "blocks", "default", "object_store", "ring", "rocksdb"],
        "blockraft-blobs" => &["object_store"],
        "blockraft-transport-quic" => &["aws-lc-rs", "default", "ring"],
        _ => &[],
    };
    expect(member.features == features, "it has unexpected features", "make what can be swapped a crate");
    let names = [member.name.as_str(), member.name.trim_start_matches("blockraft-")];
    let is_checked = member.dir.starts_with("crates") || member.dir.starts_with("examples");
    expect(
        !is_checked || names.iter().any(|name| member.dir.ends_with(name)),
        "the directory isn't named after the package",
        "use the package's name, with or without `blockraft-`",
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

    const TOOLCHAIN: (&str, &str) = ("rust-toolchain.toml", "channel = \"1.100.1\"");

    fn tree(manifest: &str) -> Tree {
        Tree::of_files(&[("crates/a/Cargo.toml", manifest)]).with_member("a")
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
    fn a_crate_must_inherit_the_rust_version() {
        let manifest = WHOLE.replace("rust-version.workspace = true", "rust-version = \"1.100\"");
        let files = [("crates/a/Cargo.toml", manifest.as_str()), TOOLCHAIN];
        let findings = check(&Tree::of_files(&files).with_member("a"));
        assert_eq!(Vec::from_iter(findings.iter().map(|finding| &finding.what)), ["`rust-version` is its own"]);
    }

    #[test]
    fn every_workspace_requires_the_minor_version_of_the_toolchain() {
        for path in ["Cargo.toml", "tests/other/Cargo.toml"] {
            let findings = |version: &str| {
                check(&Tree::of_files(&[(path, &format!("rust-version = \"{version}\"")), TOOLCHAIN])).len()
            };
            assert_eq!(["1.100", "1.96", "1.10", "1.101"].map(findings), [0, 1, 1, 1], "{path}");
        }
    }

    #[test]
    fn each_missing_piece_is_found() {
        for piece in ["workspace = true\n\n[lints]", "edition.workspace = true\n", "[lints]\nworkspace = true\n"] {
            assert!(!check(&tree(&WHOLE.replace(piece, ""))).is_empty(), "{piece}");
        }
        let mut undescribed = tree(WHOLE);
        undescribed.members[0].description = None;
        undescribed.members[0].features = vec!["fast".to_owned()];
        assert_eq!(check(&undescribed).len(), 2);
    }

    #[test]
    fn the_directory_has_the_name_of_the_package_with_or_without_the_prefix() {
        let findings = |directory: &str| {
            let mut tree = Tree::of_files(&[(&format!("{directory}/Cargo.toml"), WHOLE)]).with_member("blockraft-a");
            tree.members[0].dir = directory.into();
            check(&tree).len()
        };
        assert_eq!(["crates/blockraft-a", "crates/base/a", "tests/b"].map(findings), [0; 3]);
        assert_eq!(["crates/b", "crates/base/b", "examples/b"].map(findings), [1; 3]);
    }
}
