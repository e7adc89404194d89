//! Checks what a registry shows of each published crate: keywords, categories, description and README.

use crate::tidy::finding::Finding;
use crate::tidy::links::links;
use crate::tidy::tree::Tree;
use crate::workspace::Member;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let published = tree.members.iter().filter(|member| member.published);
    published.flat_map(|member| of_manifest(tree, member).into_iter().chain(of_readme(tree, member))).collect()
}

fn of_manifest(tree: &Tree, member: &Member) -> Vec<Finding> {
    let path = format!("{}/Cargo.toml", member.dir.display());
    let manifest = tree.file(&path).and_then(|file| file.text.parse::<toml::Table>().ok()).unwrap_or_default();
    let value = |key: &str| manifest.get("package")?.get(key);
    let all = |key: &str, is_valid: fn(&str) -> bool| {
        let list = value(key).and_then(toml::Value::as_array).map(Vec::as_slice).unwrap_or_default();
        (1..=5).contains(&list.len()) && list.iter().all(|item| item.as_str().is_some_and(is_valid))
    };
    let says_internal = value("description").and_then(toml::Value::as_str).is_some_and(|it| it.starts_with(INTERNAL));
    let rules = [
        (
            all("keywords", is_keyword),
            "invalid keywords",
            "give 1 to 5, each of at most 20 letters, digits and hyphens",
        ),
        (
            all("categories", |category| CATEGORIES.contains(&category)),
            "invalid categories",
            "give 1 to 5 categories of crates.io, and list a new one in tidy/publishing.rs",
        ),
        (value("readme").is_none(), "`readme` is set", "use a README.md beside the manifest"),
        (
            says_internal == is_internal(tree, member),
            "the description and crates/README.md disagree about whether the crate is internal",
            "begin the description of an internal crate, and of no other, with `Internal to blockraft: `",
        ),
    ];
    rules.into_iter().filter(|(holds, ..)| !holds).map(|(_, what, fix)| Finding::in_file(&path, what, fix)).collect()
}

fn is_keyword(word: &str) -> bool {
    word.len() <= 20
        && word.starts_with(|first: char| first.is_ascii_alphabetic())
        && word.chars().all(|next| next.is_ascii_alphanumeric() || next == '-')
}

fn is_internal(tree: &Tree, member: &Member) -> bool {
    let sections = tree.file(TABLE).into_iter().flat_map(|table| table.text.split("\n#"));
    let row = format!("| `{}` |", member.name);
    let mut internal = sections.filter(|section| section.trim_start_matches(['#', ' ']).starts_with("Internal crates"));
    internal.any(|section| section.contains(&row))
}

/// A registry resolves relative links against the manifest's `repository`, and ours have none.
fn of_readme(tree: &Tree, member: &Member) -> Vec<Finding> {
    let Some(readme) = tree.file(&format!("{}/README.md", member.dir.display())) else { return Vec::new() };
    let relative = links(&readme.text).into_iter().filter(|(_, to)| !to.contains("://") && !to.starts_with('#'));
    let fix = "name the crate, module or file in plain text";
    relative
        .map(|(line, to)| Finding::at_line(&readme.path, line, format!("`{to}` is dead on a registry"), fix))
        .collect()
}

const TABLE: &str = "crates/README.md";

const INTERNAL: &str = "Internal to blockraft: ";

/// The categories of crates.io that we use.
const CATEGORIES: &[&str] = &[
    "algorithms",
    "asynchronous",
    "command-line-utilities",
    "concurrency",
    "cryptography",
    "data-structures",
    "database",
    "database-implementations",
    "development-tools::testing",
    "encoding",
    "filesystem",
    "network-programming",
    "no-std",
    "parser-implementations",
    "simulation",
    "web-programming::http-server",
];

#[cfg(test)]
mod tests {
    use super::{INTERNAL, TABLE, check};
    use crate::tidy::tree::Tree;

    const MANIFEST: &str = "[package]\ndescription = 'A log'\nkeywords = ['raft']\ncategories = ['database']\n";

    fn findings(manifest: &str, readme: &str, table: &str) -> usize {
        let files = [("crates/a/Cargo.toml", manifest), ("crates/a/README.md", readme), (TABLE, table)];
        check(&Tree::of_files(&files).with_member("a")).len()
    }

    #[test]
    fn invalid_metadata_is_found() {
        assert_eq!(findings(MANIFEST, "", ""), 0);
        for (right, wrong) in [
            ("'raft'", ""),
            ("'raft'", "'a', 'b', 'c', 'd', 'e', 'f'"),
            ("raft", "block store"),
            ("raft", "a-keyword-of-21-bytes"),
            ("database", "databases"),
            ("categories", "other"),
            ("description", "readme"),
        ] {
            assert_eq!(findings(&MANIFEST.replace(right, wrong), "", ""), 1, "{wrong}");
        }
    }

    #[test]
    fn exactly_the_internal_crates_say_so() {
        let internal = MANIFEST.replace("A log", INTERNAL);
        let listed = "\n## Internal crates\n| `a` |";
        let later = "\n## Internal crates\n## Others\n| `a` |";
        assert_eq!([listed, later].map(|table| findings(&internal, "", table)), [0, 1]);
        assert_eq!([listed, later].map(|table| findings(MANIFEST, "", table)), [1, 0]);
    }

    #[test]
    fn a_relative_link_in_a_readme_is_found() {
        assert_eq!(findings(MANIFEST, "[a](https://example.org) [b](#b)", ""), 0);
        assert_eq!(findings(MANIFEST, "[a](../b) [b](src/lib.rs)", ""), 2);
    }
}
