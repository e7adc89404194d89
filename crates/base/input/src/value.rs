//! Cleans the values of variables and options of the spaces, quotes and line endings that `.env` files and manifests
//! leave in them.

use std::path::Path;

use crate::error::ParseError;

/// Drops white space and byte order marks at both ends, and one pair of quotes around the whole.
///
/// This function's behaviour must never change: members derive their keys from a cleaned secret, and also apply it to
/// stored cluster settings.
#[must_use]
pub fn clean(text: &str) -> &str {
    let text = trim(text);
    // Keep the quotes if the closing quote also occurs inside: `"a","b"` is not one quoted value.
    let inside = |(open, close)| text.strip_prefix(open)?.strip_suffix(close).filter(|inner| !inner.contains(close));
    QUOTES.into_iter().find_map(inside).map_or(text, trim)
}

/// Parses `true`, `yes`, `on` and `1`, or `false`, `no`, `off` and `0`, in any case.
///
/// # Errors
/// Any other word.
pub fn flag(text: &str) -> Result<bool, ParseError> {
    match clean(text).to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err(ParseError("expected true or false")),
    }
}

/// Splits `text` at commas and line breaks, applies [`clean`] to each item, and skips empty items.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    clean(text).split([',', '\r', '\n']).map(clean).filter(|item| !item.is_empty())
}

/// Applies [`clean`] to a path, and checks it for common mistakes.
///
/// # Errors
/// The path is empty, has several lines or an unmatched quote, or begins with a `~` that no shell has replaced.
pub fn path(text: &str) -> Result<&Path, ParseError> {
    let text = clean(text);
    if text.is_empty() {
        Err(ParseError("the path is empty"))
    } else if text.contains(['\r', '\n']) || text.contains("-----BEGIN") {
        Err(ParseError("expected a path on one line: name a file, don't give its content"))
    } else if has_stray_quote(text) {
        Err(ParseError("the path has a stray quote: remove it"))
    } else if Path::new(text).starts_with("~") {
        Err(ParseError("~ is expanded only by a shell: write the whole path"))
    } else {
        Ok(Path::new(text))
    }
}

/// Whether the path has an unmatched quote. Names such as `12" single` and `'90s` don't count.
fn has_stray_quote(path: &str) -> bool {
    let is_unmatched = path.matches('"').count() % 2 == 1 && path.trim_matches('"') != path;
    is_unmatched || path.starts_with("'/") || path.starts_with('"') && path.contains("\"/")
}

fn trim(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}')
}

const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];
