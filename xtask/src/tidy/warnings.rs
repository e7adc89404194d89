//! Checks that the manual for operators explains every warning and error of the trace.

use proc_macro2::{TokenStream, TokenTree};

use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let explains = |event: &str| tree.file(MANUAL).is_some_and(|it| it.text.contains(&format!("`{event}`")));
    let is_shipped = |path: &str| path.starts_with("crates/") && path.contains("/src/") && !path.contains("/tests");
    let traces = |text: &str| LEVELS.iter().any(|level| text.contains(&format!("{level}!(")));
    let mut findings = Vec::new();
    for file in tree.rust_files().filter(|file| is_shipped(&file.path) && traces(&file.text)) {
        let events = events(file.text.parse().unwrap_or_default());
        for (line, event) in events.into_iter().filter(|(_, event)| !explains(event)) {
            let what = format!("`{event}` isn't explained in {MANUAL}");
            findings.push(Finding::at_line(&file.path, line, what, "add a row with the cause and the remedy"));
        }
    }
    findings
}

/// The line and the name of every traced warning and error. The name is the last literal of the macro.
fn events(tokens: TokenStream) -> Vec<(usize, String)> {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    let mut found = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        let TokenTree::Group(group) = token else { continue };
        match &tokens[..index] {
            [.., TokenTree::Ident(name), TokenTree::Punct(mark)]
                if mark.as_char() == '!' && LEVELS.iter().any(|level| name == level) =>
            {
                let last = group.stream().into_iter().filter(|token| matches!(token, TokenTree::Literal(_))).last();
                found.extend(last.map(|event| (name.span().start().line, event.to_string().replace('"', ""))));
            }
            _ => found.extend(events(group.stream())),
        }
    }
    found
}

const MANUAL: &str = "docs/reference/events.md";

const LEVELS: [&str; 2] = ["warn", "error"];

#[cfg(test)]
mod tests {
    use super::{MANUAL, check};
    use crate::tidy::tree::Tree;

    #[test]
    fn only_a_warning_without_a_row_in_the_manual_is_found() {
        let source = "fn f() {\n error!(n = 1, \"disk_full\");\n warn!(%peer, \"peer_slow\");\n info!(\"started\");\n}";
        let findings = check(&Tree::of_files(&[("crates/a/src/b.rs", source), (MANUAL, "| `disk_full` |")]));
        let locations: Vec<&str> = findings.iter().map(|finding| finding.location.as_str()).collect();
        assert_eq!(locations, ["crates/a/src/b.rs:3"]);
    }
}
