//! Checks the links between Markdown files: the file must exist, and the heading behind `#` too.

use std::path::{Component, Path, PathBuf};

use pulldown_cmark::{Event, LinkType, Options, Parser, Tag, TagEnd};

use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;

pub(crate) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in tree.files.iter().filter(|file| file.path.ends_with(".md")) {
        for (line, target) in links(&file.text) {
            if let Some(what) = broken(tree, &file.path, &target) {
                findings.push(Finding::at_line(&file.path, line, what, "mend the link, or remove it"));
            }
        }
    }
    findings
}

/// The targets of links and images, with their lines.
pub(crate) fn links(text: &str) -> Vec<(usize, String)> {
    let targets = parse(text).into_offset_iter().filter_map(|(event, range)| match event {
        Event::Start(Tag::Link { link_type: LinkType::Email, .. }) => None,
        Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => Some((range.start, dest_url)),
        _ => None,
    });
    targets.map(|(start, target)| (text[..start].matches('\n').count() + 1, target.into_string())).collect()
}

fn parse(text: &str) -> Parser<'_> {
    Parser::new_ext(text, Options::ENABLE_TABLES)
}

fn broken(tree: &Tree, from: &str, target: &str) -> Option<String> {
    if target.contains("://") || target.starts_with("mailto:") {
        return None;
    }
    let (path, heading) = target.split_once('#').map_or((target, None), |(path, heading)| (path, Some(heading)));
    let path = if path.is_empty() { from.to_owned() } else { resolve(from, path) };
    let is_dir = || tree.files.iter().any(|file| Path::new(&file.path).starts_with(&path));
    let Some(file) = tree.file(&path) else {
        return (heading.is_some() || !is_dir()).then(|| format!("`{target}` leads to nothing"));
    };
    let heading = heading?;
    (!anchors(&file.text).iter().any(|anchor| anchor == heading))
        .then(|| format!("`{path}` has no heading `#{heading}`"))
}

fn resolve(from: &str, target: &str) -> String {
    let mut path = Path::new(from).parent().map(PathBuf::from).unwrap_or_default();
    for part in Path::new(target).components() {
        match part {
            Component::ParentDir => drop(path.pop()),
            Component::Normal(name) => path.push(name),
            Component::CurDir | Component::RootDir | Component::Prefix(_) => {}
        }
    }
    path.to_string_lossy().into_owned()
}

/// The anchors that code forges give to headings.
fn anchors(text: &str) -> Vec<String> {
    let mut anchors = Vec::new();
    let mut title = String::new();
    for event in parse(text) {
        match event {
            Event::Start(Tag::Heading { .. }) => title.clear(),
            Event::Text(part) | Event::Code(part) => title.push_str(&part),
            Event::End(TagEnd::Heading(_)) => {
                title.retain(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
                anchors.push(title.to_lowercase().replace(' ', "-"));
            }
            _ => {}
        }
    }
    anchors
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::tidy::tree::Tree;

    #[test]
    fn links_to_files_directories_and_headings_pass() {
        let tree = Tree::of_files(&[
            (
                "docs/a.md",
                "# A\n[b](../B.md#the-second-one), [here](#a), [web](https://example.org/x), [code](../src)\n",
            ),
            ("B.md", "## The `second` one!\n"),
            ("src/lib.rs", ""),
        ]);
        assert_eq!(check(&tree), []);
    }

    #[test]
    fn a_link_to_nothing_is_found() {
        let findings = check(&Tree::of_files(&[("a.md", "text\n[b](missing.md)\n")]));
        assert_eq!(findings.first().unwrap().location, "a.md:2");
    }

    #[test]
    fn a_link_to_a_missing_heading_is_found() {
        assert_eq!(check(&Tree::of_files(&[("a.md", "# A\n[b](#b)\n")])).len(), 1);
    }

    #[test]
    fn an_anchor_must_be_a_heading_of_the_linked_page() {
        for (link, findings) in [("docs/b.md#b", 0), ("docs/b.md#a", 1), ("docs/b.md#comment", 1), ("docs#b", 1)] {
            let page = format!("# A\n[b]({link})\n");
            let tree = Tree::of_files(&[("a.md", &page), ("docs/b.md", "# B\n```sh\n# comment\n```\n")]);
            assert_eq!(check(&tree).len(), findings, "{link}");
        }
    }

    #[test]
    fn a_link_after_code_that_spans_two_lines_is_checked() {
        assert_eq!(check(&Tree::of_files(&[("a.md", "`ipfs\nadd` and [b](#b)\n")])).len(), 1);
    }

    #[test]
    fn images_reference_links_and_links_in_tables_are_checked() {
        let page = "![a](a.svg)\n\n[b][label]\n\n| c |\n|---|\n| [c](c.md) |\n\n<me@example.org>\n\n[label]: b.md\n";
        let findings = check(&Tree::of_files(&[("a.md", page)]));
        assert_eq!(Vec::from_iter(findings.iter().map(|finding| &finding.location)), ["a.md:1", "a.md:3", "a.md:7"]);
    }

    #[test]
    fn an_anchor_has_the_text_of_a_link_in_its_heading() {
        let page = "# See [the *web*](https://example.org)\n[a](#see-the-web)\n";
        assert_eq!(check(&Tree::of_files(&[("a.md", page)])), []);
    }

    #[test]
    fn code_is_not_prose() {
        assert_eq!(check(&Tree::of_files(&[("a.md", "`[x](y)`\n```\n[x](y)\n```\n")])), []);
    }
}
