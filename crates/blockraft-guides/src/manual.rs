//! Converts a crate's guides for rustdoc.

use std::path::PathBuf;
use std::{env, fs, io};

/// Writes `manual.rs` to `OUT_DIR`, with a documentation module for each page that the crate's `guides` directory names.
///
/// # Errors
///
/// A file can't be read or written, or the caller isn't a build script.
#[expect(clippy::print_stdout, reason = "cargo reads a build script's output")]
pub fn write_manual() -> io::Result<()> {
    println!("cargo::rerun-if-changed=guides");
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("cargo set no OUT_DIR"))?);
    let mut pages = Vec::new();
    for entry in fs::read_dir("guides")? {
        pages.extend(entry?.file_name().into_string().ok().filter(|name| name.ends_with(".md")));
    }
    pages.sort();
    let mut modules = String::new();
    for page in &pages {
        // In a package, `guides` holds the pages. In a checkout it holds symbolic links, which git may have written as text.
        let original = format!("../../docs/rust/{page}");
        let source = if fs::exists(&original)? { original } else { format!("guides/{page}") };
        println!("cargo::rerun-if-changed={source}");
        fs::write(out.join(page), for_rustdoc(&fs::read_to_string(source)?, &pages))?;
        modules += &format!("#[doc = include_str!({page:?})]\npub mod {} {{}}\n", module(page));
    }
    fs::write(out.join("manual.rs"), modules)
}

/// Converts the links outside code blocks. Lines keep their numbers, so a doctest's name locates it in the page.
fn for_rustdoc(text: &str, pages: &[String]) -> String {
    let convert = |(at, part): (usize, &str)| if at % 2 == 0 { prose(part, pages) } else { part.to_owned() };
    text.split("```").enumerate().map(convert).collect::<Vec<_>>().join("```")
}

fn prose(text: &str, pages: &[String]) -> String {
    let (mut converted, mut rest) = (String::new(), text.chars());
    let (mut in_code, mut bracket) = (false, None);
    while let Some(next) = rest.next() {
        in_code ^= next == '`';
        if next == '[' && !in_code {
            bracket = Some(converted.len());
        } else if next == ']'
            && !in_code
            && let Some(start) = bracket.take()
            && let Some((target, after)) = rest.as_str().strip_prefix('(').and_then(|rest| rest.split_once(')'))
        {
            let label = converted.split_off(start);
            converted += &link(label.trim_start_matches('['), target, pages);
            rest = after.chars();
            continue;
        }
        converted.push(next);
    }
    converted
}

fn link(label: &str, target: &str, pages: &[String]) -> String {
    let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
    if file.is_empty() || file.contains("://") {
        return format!("[{label}]({target})");
    }
    if pages.iter().any(|page| page == file) {
        return format!("[{label}](crate::manual::{}{anchor})", module(file));
    }
    let path = match (file.strip_prefix("../../"), file.strip_prefix("../")) {
        (Some(path), _) => path.to_owned(),
        (None, Some(path)) => format!("docs/{path}"),
        (None, None) => format!("docs/rust/{file}"),
    };
    if path.ends_with(label.trim_matches('`')) { format!("`{path}`") } else { format!("{label} (`{path}`)") }
}

fn module(page: &str) -> String {
    page.trim_end_matches(".md").replace('-', "_")
}

#[cfg(test)]
mod tests {
    use super::for_rustdoc;

    #[test]
    fn a_link_works_in_rustdoc_or_becomes_text() {
        let convert = |text| for_rustdoc(text, &["a-b.md".to_owned()]);
        assert_eq!(convert("[x\ny](a-b.md#c)."), "[x\ny](crate::manual::a_b#c).");
        assert_eq!(convert("[x](c.md), [y](../use/d.md#e)"), "x (`docs/rust/c.md`), y (`docs/use/d.md`)");
        assert_eq!(convert("[`a.rs`](../../crates/a.rs)"), "`crates/a.rs`");
        for same in ["[x](#y)", "[x](https://example.org/a.md)", "`a[0](b)`", "```\n`a[0](b)\n```", "[x] (y)"] {
            assert_eq!(convert(same), same);
        }
    }
}
