//! The rules of a `_redirects` file: <https://specs.ipfs.tech/http-gateways/web-redirects-file/>.
//!
//! The file must be UTF-8 with LF or CRLF line endings, and comments must be on their own lines. Rules can't be forced
//! with `!`, and don't apply to formats such as `?format=car`. A rule for `/docs/*` doesn't match `/docs/`. They also
//! apply to subdomains, and to a domain whose TXT record links to a CID without a path. As in Kubo 0.40.1,
//! `ipfs-404.html` has no special meaning.

use axum::http::StatusCode;
use blockraft_files::dag::path::ContentPath;
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use thiserror::Error;

/// What the gateway would refuse or overlook in a `_redirects` file, as texts such as `line 2: …`.
///
/// Whether the site has the targets of the rules isn't checked.
#[must_use]
pub(crate) fn redirects_problems(file: &[u8]) -> Vec<String> {
    let mut problems = Vec::new();
    for (line, text) in lines(&String::from_utf8_lossy(file)) {
        let advice = if is_rule(text) {
            RedirectRule::read(line, text).and_then(|rule| rule.fill(&[])).err()
        } else {
            // Warn about rules after a bare CR: the gateway reads the whole line as one comment.
            text.split('\r').any(|part| is_rule(part.trim())).then_some(LINE_ENDS)
        };
        problems.extend(advice.map(|advice| InvalidRedirectRule { line, advice }.to_string()));
        if advice == Some(ENCODING) {
            break;
        }
    }
    problems
}

/// The rules of a file, in order.
#[derive(Debug)]
pub(crate) struct RedirectRules<'a>(Vec<RedirectRule<'a>>);

/// The destination to which a rule maps a path.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RedirectTarget {
    /// A path or a URL, with percent-encoded names in place of the placeholders.
    pub(crate) to: String,
    pub(crate) status: StatusCode,
}

/// A line that can't be used.
#[derive(Debug, PartialEq, Eq, Error)]
#[error("line {line}: {advice}")]
pub(crate) struct InvalidRedirectRule {
    line: usize,
    advice: &'static str,
}

#[derive(Debug)]
struct RedirectRule<'a> {
    line: usize,
    from: Vec<PatternSegment<'a>>,
    /// If the source pattern ends in `*`: the text between its last slash and the `*`.
    splat: Option<Vec<u8>>,
    to: &'a str,
    status: StatusCode,
}

#[derive(Debug)]
enum PatternSegment<'a> {
    Name(Vec<u8>),
    Placeholder(&'a str),
}

impl<'a> RedirectRules<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, InvalidRedirectRule> {
        let rules = lines(text).filter(|(_, text)| is_rule(text));
        let rules = rules
            .map(|(line, text)| RedirectRule::read(line, text).map_err(|advice| InvalidRedirectRule { line, advice }));
        rules.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the line number and destination of each rule whose destination should be checked: a path in the site
    /// without placeholders, which the rule either serves, or redirects to while also matching it.
    pub(crate) fn fixed_destinations(&self) -> Vec<(usize, RedirectTarget)> {
        let is_fixed = |rule: &&RedirectRule<'_>| rule.to.starts_with('/') && !rule.to.contains(':');
        let can_fail = |rule: &&RedirectRule<'_>| !rule.status.is_redirection() || rule.matches_its_destination();
        let rules = self.0.iter().filter(is_fixed).filter(can_fail);
        rules.filter_map(|rule| Some((rule.line, rule.fill(&[]).ok()?))).collect()
    }

    /// The destination by the first rule that matches the path.
    pub(crate) fn apply(&self, names: &[Bytes]) -> Result<Option<RedirectTarget>, InvalidRedirectRule> {
        let found = self.0.iter().find_map(|rule| Some((rule, rule.values(names)?)));
        found
            .map(|(rule, values)| rule.fill(&values).map_err(|advice| InvalidRedirectRule { line: rule.line, advice }))
            .transpose()
    }
}

impl<'a> RedirectRule<'a> {
    /// As [`parse`](Self::parse), but if the line has a NUL, a carriage return or a trailing comment, the error names
    /// that likely cause instead of describing the rule syntax.
    fn read(line: usize, text: &'a str) -> Result<Self, &'static str> {
        Self::parse(line, text).map_err(|advice| match text {
            _ if text.contains('\0') => ENCODING,
            _ if text.contains('\r') => LINE_ENDS,
            _ if text.split_whitespace().any(|word| word.starts_with('#')) => "put the comment on a line of its own",
            _ => advice,
        })
    }

    fn parse(line: usize, text: &'a str) -> Result<Self, &'static str> {
        let (from, to, status) = match *text.split_whitespace().collect::<Vec<_>>() {
            [from, to] => (from, to, "301"),
            [from, to, status] => (from, to, status),
            _ => return Err("write FROM TO STATUS or FROM TO, with %20 for a space in a path"),
        };
        if status.ends_with('!') {
            return Err("rules can't be forced: remove the ! after the status");
        }
        let status = status.parse().ok().filter(|status: &StatusCode| STATUSES.contains(&status.as_u16()));
        let status = status.ok_or("the status has to be 200, 301, 302, 303, 307, 308, 404, 410 or 451")?;
        if !from.starts_with('/') {
            return Err("FROM has to begin with a slash");
        }
        let scheme = to.split_once("://").unwrap_or_default().0;
        if !to.starts_with('/') && !SCHEMES.iter().any(|known| known.eq_ignore_ascii_case(scheme)) {
            return Err("TO has to begin with a slash, http://, https://, ipfs:// or ipns://");
        }
        if from.strip_suffix('*').unwrap_or(from).contains('*') {
            return Err("FROM may have one asterisk, at the end");
        }
        let (from, splat) = match from.strip_suffix('*').and_then(|from| from.rsplit_once('/')) {
            Some((from, beginning)) => (from, Some(percent_decode_str(beginning).collect())),
            None => (from, None),
        };
        let names = from.split('/').filter(|name| !name.is_empty());
        let mut placeholders: Vec<&str> = names.clone().filter_map(placeholder).collect();
        placeholders.extend(splat.is_some().then_some(SPLAT));
        placeholders.sort_unstable();
        if placeholders.len() > PLACEHOLDERS_MAX || !placeholders.is_sorted_by(|one, next| one < next) {
            return Err("FROM may have 64 placeholders, each with a name of its own");
        }
        let segment = |name: &'a str| {
            placeholder(name)
                .map_or_else(|| PatternSegment::Name(percent_decode_str(name).collect()), PatternSegment::Placeholder)
        };
        Ok(Self { line, from: names.map(segment).collect(), splat, to, status })
    }

    fn matches_its_destination(&self) -> bool {
        // Normalise the path by parsing it below a dummy root CID.
        let path = format!("ipfs://bafkqaaa{}", self.to).parse::<ContentPath>();
        !self.to.starts_with("//") && path.is_ok_and(|path| self.values(&path.names).is_some())
    }

    /// The placeholders with their values, if the rule matches.
    fn values(&self, names: &[Bytes]) -> Option<Vec<(&'a str, Vec<u8>)>> {
        let (front, rest) = names.split_at_checked(self.from.len())?;
        let mut values = Vec::new();
        for (segment, name) in self.from.iter().zip(front) {
            match segment {
                PatternSegment::Name(expected) if expected == name => {}
                PatternSegment::Name(_) => return None,
                PatternSegment::Placeholder(placeholder) => values.push((*placeholder, name.to_vec())),
            }
        }
        match (&self.splat, rest.first()) {
            (None, None) => {}
            (Some(beginning), Some(next)) if next.starts_with(beginning) => {
                values.push((SPLAT, rest.join(b"/".as_slice()).split_off(beginning.len())));
            }
            _ => return None,
        }
        Some(values)
    }

    fn fill(&self, values: &[(&str, Vec<u8>)]) -> Result<RedirectTarget, &'static str> {
        if !self.status.is_redirection() && !self.to.starts_with('/') {
            return Err("the gateway can't proxy requests: a URL needs a status from 301 to 308");
        }
        let mut to = String::new();
        let mut rest = self.to;
        let mut is_query = false;
        while let Some((text, behind)) = rest.split_once(':') {
            to += text;
            is_query |= text.contains('?');
            let found = values.iter().filter_map(|(name, value)| Some((behind.strip_prefix(name)?, value)));
            // The longest placeholder name wins: `:id` is a prefix of `:id2`.
            if let Some((behind, value)) = found.min_by_key(|(behind, _)| behind.len()) {
                to.extend(percent_encode(value, if is_query { OUTSIDE_QUERIES } else { OUTSIDE_PATHS }));
                rest = behind;
            } else {
                to.push(':');
                rest = behind;
            }
            if to.len() > DESTINATION_BYTES_MAX {
                return Err("the redirect target (TO) becomes too long for this path");
            }
        }
        to += rest;
        if to.starts_with("//") && !self.to.starts_with("//") {
            // Collapse the leading slashes, so that the client's path can't redirect to another host.
            to = format!("/{}", to.trim_start_matches('/'));
        }
        Ok(RedirectTarget { to, status: self.status })
    }
}

impl RedirectTarget {
    /// The location for a redirect. It includes the request's query parameters, and all parameters are sorted by name.
    pub(crate) fn location(&self, query: Option<&str>) -> String {
        let Some(query) = query.filter(|query| !query.is_empty()) else { return self.to.clone() };
        let (address, fragment) = self.to.split_at(self.to.find('#').unwrap_or(self.to.len()));
        let (path, own) = address.split_once('?').unwrap_or((address, ""));
        let mut parameters: Vec<&str> =
            own.split('&').chain(query.split('&')).filter(|text| !text.is_empty()).collect();
        parameters.sort_by_key(|parameter| parameter.split('=').next());
        format!("{path}?{}{fragment}", parameters.join("&"))
    }
}

/// The lines with their numbers.
fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines().map(|text| text.trim_start_matches('\u{feff}').trim()))
}

fn is_rule(line: &str) -> bool {
    !line.is_empty() && !line.starts_with('#')
}

fn placeholder(name: &str) -> Option<&str> {
    name.strip_prefix(':').filter(|name| !name.is_empty())
}

/// The length of the longest `_redirects` file that the gateway uses.
pub(crate) const REDIRECTS_BYTES_MAX: u64 = 64 << 10;

const ENCODING: &str = "save the file as UTF-8, not as UTF-16";
const LINE_ENDS: &str = "end the lines with LF or CRLF, not with CR alone";

const STATUSES: [u16; 9] = [200, 301, 302, 303, 307, 308, 404, 410, 451];
const SCHEMES: [&str; 4] = ["http", "https", "ipfs", "ipns"];

/// The placeholder for the text that the asterisk matched.
const SPLAT: &str = "splat";

const PLACEHOLDERS_MAX: usize = 64;
const DESTINATION_BYTES_MAX: usize = 64 << 10;

const OUTSIDE_QUERIES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');
const OUTSIDE_PATHS: &AsciiSet = &OUTSIDE_QUERIES.remove(b'+').remove(b',').remove(b'=').remove(b'@').remove(b':');
