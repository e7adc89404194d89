//! Checks that the crate table and the front pages name the layer given by `floor` in the manifest.

use crate::tidy::finding::Finding;
use crate::tidy::tree::{TextFile, Tree};
use crate::workspace::Member;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let published = tree.members.iter().filter(|member| member.folder.starts_with("crates"));
    published.flat_map(|member| of_page(tree, member).into_iter().chain(of_table(tree, member))).collect()
}

fn of_page(tree: &Tree, member: &Member) -> Option<Finding> {
    let page = tree.file(&format!("{}/src/lib.rs", member.folder.display()))?;
    let said = |line: &str| line.strip_prefix("//! Layer ")?.split([',', '.', ':', ' ']).next()?.parse::<u8>().ok();
    let (line, said) = page.lines().find_map(|(number, line)| Some((number, said(line)?)))?;
    (Some(said) != member.floor).then(|| Finding::at_line(&page.path, line, format!("it isn't in layer {said}"), FIX))
}

fn of_table(tree: &Tree, member: &Member) -> Option<Finding> {
    let (table, floor) = (tree.file(TABLE)?, member.floor?);
    let row = |file: &TextFile| {
        let row = file.lines().find(|(_, line)| line.contains(&format!("| `{}` |", member.name)))?;
        Some((row.0, row.1.starts_with(&format!("| {floor} |"))))
    };
    match row(table) {
        Some((_, true)) => None,
        Some((line, false)) => {
            Some(Finding::at_line(&table.path, line, format!("{} is in layer {floor}", member.name), FIX))
        }
        None => Some(Finding::in_file(&table.path, format!("{} isn't among the crates", member.name), FIX)),
    }
}

pub(crate) const TABLE: &str = "crates/README.md";

const FIX: &str = "use the layer given by `floor` in the Cargo.toml of the crate";

#[cfg(test)]
mod tests {
    use super::{TABLE, check};
    use crate::tidy::tree::Tree;

    fn findings(page: &str, table: &str) -> usize {
        check(&Tree::of_files(&[("crates/a/src/lib.rs", page), (TABLE, table)]).with_member("a", 2)).len()
    }

    #[test]
    fn an_outdated_layer_is_found() {
        let (page, table) = ("//! Layer 2, above b.", "| 2 | `a` | what it is |");
        assert_eq!(findings(page, table), 0);
        assert_eq!(findings("//! Layer 3: above b.", table), 1);
        assert_eq!(findings(page, "| 1 | `a` | what it is |"), 1);
        assert_eq!(findings(page, "| 2 | `b` | what it is |"), 1);
        assert_eq!(findings("//! It says nothing.", table), 0);
    }
}
