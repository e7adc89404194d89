//! The syntax of a line in a denylist.

use blockraft_blocks::Cid;
use percent_encoding::percent_decode_str;

/// A line with one rule.
#[derive(Clone, Copy, Debug)]
pub(super) struct RuleLine<'a> {
    /// The first word of the line, without the `!` that marks an exception.
    pub(super) item: &'a str,
    pub(super) is_exception: bool,
    /// Whether the line is an exception that lifts nothing, because Kubo would keep denying its path.
    pub(super) is_ignored: bool,
    /// The value of the hint `gateway_status`.
    pub(super) status: Option<&'a str>,
    /// The text after the line's first word, if that text may be the rest of a path that contains spaces.
    tail: &'a str,
}

/// The paths that a rule matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathScope {
    /// The path alone.
    Exact,
    /// All paths with this prefix.
    Beginning,
}

impl<'a> RuleLine<'a> {
    /// Parses a line. Returns `None` if it is ambiguous: the words after the first may be a second rule, or the rest of
    /// an exception's path.
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let (first, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let item = first.trim_start_matches('!');
        let words = || rest.split_whitespace().take_while(|word| *word != "#");
        // Words after the first may continue a path that contains spaces. Release 0.3.0 accepted any words after an
        // `/ipns/` rule, so read them that way only where it can't make the line invalid: in a denial with a short
        // remainder.
        let of_name = item.strip_prefix("/ipns/").filter(|_| item == first && rest.len() + 4 <= TAIL_BYTES_MAX);
        let path = item
            .strip_prefix("/ipfs/")
            .or(of_name)
            .and_then(|below| below.split_once('/'))
            .map_or("", |(_, path)| path);
        let ends_in_name = !path.is_empty() && !path.ends_with('*');
        let is_cut = ends_in_name && words().next().is_some_and(|word| !is_hint(word));
        let has_second =
            words().chain(item.split([',', ';']).skip(1)).any(|word| word != "//" && begins_like_rule(word));
        let is_exception = first.starts_with('!');
        let tail = if is_cut { text.strip_prefix(first)? } else { "" };
        let is_unclear = has_second || (is_cut && is_exception) || tail.len() > TAIL_BYTES_MAX;
        let is_ignored = is_exception && (first.starts_with("!!") || !is_canonical(item));
        (!is_unclear).then(|| Self { item, is_exception, is_ignored, status: status_hint(rest), tail })
    }

    /// Returns all paths that the rule's text after the CID may mean; `None` if the text is invalid or too ambiguous.
    ///
    /// Words after the first may be part of a file name with spaces, or a remark. A denial covers every interpretation,
    /// and an exception must have only one.
    pub(super) fn readings(self, path: &str) -> Option<Vec<(Vec<u8>, PathScope)>> {
        let mut readings = self.with_and_without_query(path)?;
        let mut longer = path.to_owned();
        for word in self.tail.split_inclusive(char::is_whitespace) {
            longer.push_str(word);
            readings.extend(self.with_and_without_query(longer.trim_end())?);
            if longer.trim_end().ends_with('*') {
                break;
            }
        }
        if self.is_ignored {
            readings.clear();
        } else if !self.is_exception {
            // Also deny what Kubo would deny: it decodes the path like a query string, and treats even an encoded `*`
            // as a wildcard.
            if path.contains('+') {
                readings.extend(reading(&path.replace('+', " ")));
            }
            if readings.iter().any(|(path, _)| path.as_slice() == b"*") {
                readings.push((Vec::new(), PathScope::Beginning));
            }
        }
        Some(readings)
    }

    /// Returns the path both in full and cut at the first `?` or `#`, which may be part of a file name or come from a
    /// pasted URL. `None` for an exception with such a character.
    fn with_and_without_query(self, path: &str) -> Option<Vec<(Vec<u8>, PathScope)>> {
        match path.split_once(['?', '#']) {
            None => Some(vec![reading(path)?]),
            Some(_) if self.is_exception => None,
            Some((address, _)) => Some(vec![reading(path)?, reading(address)?]),
        }
    }
}

/// Normalises a rule's path in the same way as the gateway normalises request paths.
fn reading(text: &str) -> Option<(Vec<u8>, PathScope)> {
    let (text, scope) = text.strip_suffix('*').map_or((text, PathScope::Exact), |text| (text, PathScope::Beginning));
    if text.contains('*') {
        return None;
    }
    let bytes: Vec<u8> = percent_decode_str(text).collect();
    let mut parts = bytes.split(|byte| *byte == b'/');
    // Don't normalise the last segment of a prefix rule: in `.*`, the dot is the start of a file name.
    let beginning = if scope == PathScope::Beginning { parts.next_back() } else { None };
    let mut names = Vec::new();
    for part in parts {
        match part {
            b"" | b"." => {}
            b".." => _ = names.pop()?,
            name => names.push(name),
        }
    }
    names.extend(beginning.filter(|name| !name.is_empty()));
    Some((names.join(&b'/'), scope))
}

/// Whether Kubo reads the path of a rule in the same way as [`reading`].
fn is_canonical(item: &str) -> bool {
    let Some(path) = item.splitn(4, '/').nth(3) else { return true };
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let decoded: Vec<u8> = percent_decode_str(path.strip_suffix('*').unwrap_or(path)).collect();
    let literal = decoded.strip_suffix(b"/").unwrap_or(&decoded);
    !path.contains('+')
        && path.split('%').skip(1).all(is_escape)
        && reading(path).is_none_or(|(normalized, _)| normalized == literal)
}

/// Whether a text was probably meant as a rule.
pub(super) fn begins_like_rule(text: &str) -> bool {
    ["/ipfs/", "/ipns/", "//", "!/", "ipfs://"].iter().any(|start| text.starts_with(start))
        || text.parse::<Cid>().is_ok()
}

/// The specification writes hints as `key:value`, and the library nopfs as `key=value`.
fn is_hint(word: &str) -> bool {
    word.split_once([':', '=']).is_some_and(|(key, value)| {
        key.starts_with(|letter: char| letter.is_ascii_alphabetic()) && (!value.is_empty() || key == STATUS_KEY)
    })
}

/// The value of the last `gateway_status` hint, after a rule or in a header line.
pub(super) fn status_hint(text: &str) -> Option<&str> {
    let (_, behind) = text.rsplit_once(STATUS_KEY).filter(|_| !text.trim_start().starts_with('#'))?;
    behind.split(|letter: char| !letter.is_ascii_alphanumeric()).find(|word| !word.is_empty())
}

const STATUS_KEY: &str = "gateway_status";

/// The maximum length of the text after a rule's first word. It is limited because each word adds another path to deny.
const TAIL_BYTES_MAX: usize = 1_024;
