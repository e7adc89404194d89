//! Makes a documentation module of each page in `guides`. Other crates share this script through a symbolic link.
//!
//! The pages are symbolic links into the repository's `docs/rust`, where they refer to other files. Those links would
//! be dead in rustdoc, so a link to a guide of the same crate gets a new target, and any other becomes plain text.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=guides");
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("cargo set no OUT_DIR")?);
    let mut pages = Vec::new();
    for entry in fs::read_dir("guides")? {
        pages.extend(entry?.file_name().into_string().ok().filter(|name| name.ends_with(".md")));
    }
    pages.sort();
    let mut modules = String::new();
    for page in &pages {
        fs::write(out.join(page), for_rustdoc(&fs::read_to_string(format!("guides/{page}"))?, &pages))?;
        modules += &format!("#[doc = include_str!({page:?})]\npub mod {} {{}}\n", module(page));
    }
    Ok(fs::write(out.join("manual.rs"), modules)?)
}

/// Converts the links outside code blocks. Lines keep their numbers, so a doctest's name locates it in the page.
pub(crate) fn for_rustdoc(text: &str, pages: &[String]) -> String {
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
