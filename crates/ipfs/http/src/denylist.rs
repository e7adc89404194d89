//! Content that the gateway and the RPC refuse to serve, from lists in the compact denylist format of IPFS.
//!
//! - An identity CID denies every URL that resolves to it, but not a larger file or CAR file that contains it.
//! - A legacy hash, `//HEX`, is matched with the codecs raw, dag-pb, dag-cbor, dag-json, dag-jose, cbor and json.
//! - A rule for a directory denies the paths below it. Under `/ipfs/`, no exception lifts that, as in Kubo.
//! - If the path of an `/ipns/NAME` rule is invalid, the whole name is denied.
//! - A hashed exception lifts only the same hash. An exception that Kubo reads differently has no effect.
//! - In a denial, `+` stands for both itself and a space.
//! - If a path contains a space, `?` or `#`, both the full path and the part before that character are denied. An
//!   exception must spell them `%20`, `%3F` and `%23`.
//! - `*` is allowed only at the end of a path, and a trailing comment starts with a `#` between spaces.
//! - The hint for status 451 is `gateway_status=451` or `gateway_status:451`.
//! - Rules also apply to sites, subdomains, `_redirects` files and their targets.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead};
use std::str::FromStr;

use blockraft_blocks::cid::ParseCidError;
use blockraft_blocks::multihash::ParseMultihashError;
use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use bytes::Bytes;
use multibase::Base;
use thiserror::Error;

use self::line::{PathScope, RuleLine, begins_like_rule, status_hint};
use self::rules::{RuleNumber, RuleTable};
use self::subject::{RuleSubject, is_empty_content};

mod ineffective;
mod line;
mod rules;
mod subject;

/// Rules about blocks, IPNS names and paths. Of several rules for a path the last one counts, and a denied
/// directory covers the paths below it.
///
/// The hint `gateway_status:451` or `gateway_status=451` after a rule, or in the header of a list, marks a denial as
/// having legal reasons. In paths, a space is written `%20`.
///
/// ```
/// use blockraft_http::Denylist;
///
/// let list: Denylist = "
/// name: an example
/// ---
/// /ipfs/bafybeihvvulpp4evxj7x7armbqcyg6uezzuig6jp3lktpbovlqfkuqeuoq
/// /ipfs/Qmah2YDTfrox4watLCr3YgKyBwvjq8FJZEFdWY6WtJ3Xt2/private* gateway_status=451
/// !/ipfs/Qmah2YDTfrox4watLCr3YgKyBwvjq8FJZEFdWY6WtJ3Xt2/private-but-shown
/// //QmX9dhRcQcKUw3Ws8485T5a9dtjrSCQaUAHnG4iK9i4ceM
/// "
/// .parse()?;
/// assert_eq!(list.len(), 4);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Denylist {
    /// Rules for exact paths, by the hash of the whole path.
    exact: RuleTable<()>,
    /// Prefix rules, by the hash of the block or name alone. The value is the path prefix below it.
    beginnings: RuleTable<Box<[u8]>>,
    /// Hashed rules, by the hash given in the list.
    hashed: RuleTable<()>,
    /// The hash functions that the rules in `hashed` use.
    functions: BTreeSet<HashCode>,
    /// The denial reason of each rule, by rule number; `None` for an exception.
    reasons: Vec<Option<DenialReason>>,
    /// The hash of the list's text; `None` if the list has no rules, or was parsed from a reader.
    pub(crate) fingerprint: Option<Multihash>,
}

/// Why content isn't served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DenialReason {
    /// The operator's choice: status 410.
    Choice,
    /// Legal reasons: status 451.
    Legal,
}

/// A line that isn't a valid rule.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "line {line} of the denylist is not a valid rule: {text:?}; write one /ipfs/CID/path a line, with %20 for a space, * only at the end, and \" # \" before a comment"
)]
pub struct ParseDenylistError {
    /// The number of the line, from 1.
    pub line: usize,
    /// The line, shortened if it is long.
    pub text: String,
}

impl Denylist {
    /// The number of rules.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.reasons.len()
    }

    /// Whether the list has no rules.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.reasons.is_empty()
    }

    /// Returns why the content at the path `names` below `root` is denied; `None` if it is served. Empty files and
    /// directories are always served.
    #[must_use]
    pub(crate) fn of_path(&self, root: &Cid, names: &[Bytes]) -> Option<DenialReason> {
        if self.is_empty() {
            return None;
        }
        let subject = RuleSubject::of_cid(root);
        let own = self.last_match(&subject, names).and_then(|number| self.reason(number));
        own.or_else(|| self.reason(self.denial_above(&subject, names)?)).filter(|_| !is_empty_content(root))
    }

    /// Returns why a path below an IPNS name or a domain is denied; `None` if it is served. A later exception lifts a
    /// directory's denial.
    pub(crate) fn of_name(&self, name: &str, names: &[Bytes]) -> Option<DenialReason> {
        if self.is_empty() {
            return None;
        }
        let subject = RuleSubject::of_name(name);
        self.reason(self.denial_above(&subject, names).max(self.last_match(&subject, names))?)
    }

    /// Returns why a block is denied; `None` if it is served.
    #[must_use]
    pub fn of_block(&self, name: &Multihash) -> Option<DenialReason> {
        self.of_path(&Cid::v1(Codec::RAW, *name), &[])
    }

    /// Counts this list's denials that have no equivalent rule in the list `new`. A wider rule of `new` may still cover
    /// them.
    #[must_use]
    pub fn denials_dropped_by(&self, new: &Self) -> usize {
        let pairs = self.exact.paired_with(&new.exact).chain(self.hashed.paired_with(&new.hashed));
        let dropped = pairs
            .chain(self.beginnings.paired_with(&new.beginnings))
            .filter(|(old, kept)| self.reason(*old).is_some() && kept.and_then(|number| new.reason(number)).is_none());
        dropped.map(|(old, _)| old).collect::<BTreeSet<_>>().len()
    }

    /// A warning for each kind of rule in `text` that can never match as part of this list.
    #[must_use]
    pub fn warnings(&self, text: &str) -> Vec<String> {
        let is_below_denial = |subject: &RuleSubject, names: &[Bytes]| self.denial_above(subject, names).is_some();
        let mut found = BTreeMap::<&str, (usize, usize)>::new();
        for (number, line) in (1..).zip(lines(text)) {
            if let Some(advice) =
                RuleLine::parse(line.trim()).and_then(|line| ineffective::advice(line, is_below_denial))
            {
                found.entry(advice).or_insert((number, 0)).1 += 1;
            }
        }
        let warning = |(advice, (first, count)): (&str, (usize, usize))| match count {
            1 => format!("line {first} can never match: {advice}"),
            _ => format!("line {first} and {} more can never match: {advice}", count - 1),
        };
        found.into_iter().map(warning).collect()
    }

    /// Parses a list without holding its text in memory. The result has no fingerprint.
    ///
    /// # Errors
    /// Those of `source`, or [`io::ErrorKind::InvalidData`] for a line that isn't a valid rule.
    pub fn from_reader(source: impl BufRead) -> io::Result<Self> {
        let invalid = |_| io::Error::new(io::ErrorKind::InvalidData, "a line is not a valid rule");
        let mut source = source.lines();
        let mut start = String::new();
        // Buffer the lines up to the first rule: they include the list's header, if it has one.
        for line in source.by_ref() {
            let line = line?;
            start.extend([line.as_str(), "\n"]);
            if lines(&line).any(|line| begins_like_rule(line.trim())) {
                break;
            }
        }
        let (mut list, usual) = Self::begin(&start).map_err(invalid)?;
        for line in source {
            list.read_lines(&line?, 0, usual).map_err(invalid)?;
        }
        Ok(list.sorted())
    }

    /// Parses a text that may start with a header. Returns its rules, unsorted, and the default denial reason from the
    /// header.
    fn begin(text: &str) -> Result<(Self, DenialReason), ParseDenylistError> {
        // A header must precede all rules. Otherwise the header of an appended list would turn the earlier rules into
        // header lines.
        let header_lines = lines(text)
            .take_while(|line| !begins_like_rule(line.trim()))
            .position(|line| line.trim_end() == "---")
            .map_or(0, |end| end + 1);
        let usual = lines(text).take(header_lines).find_map(status_hint).map_or(DenialReason::Choice, reason_of);
        let mut list = Self::default();
        list.read_lines(text, header_lines, usual)?;
        Ok((list, usual))
    }

    fn read_lines(&mut self, text: &str, skipped: usize, usual: DenialReason) -> Result<(), ParseDenylistError> {
        for (index, line) in lines(text).enumerate().skip(skipped) {
            let line = line.trim();
            if !line.is_empty() && !line.starts_with('#') {
                let wrong = || ParseDenylistError { line: index + 1, text: shortened(line) };
                self.read(line, usual).ok_or_else(wrong)?;
            }
        }
        Ok(())
    }

    fn sorted(mut self) -> Self {
        self.exact.sort();
        self.beginnings.sort();
        self.hashed.sort();
        self
    }

    /// The last rule that denies a directory above a path. An exception for a directory lifts no denial below it.
    fn denial_above(&self, subject: &RuleSubject, names: &[Bytes]) -> Option<RuleNumber> {
        let parents = (0..names.len().min(PARENT_DEPTH_MAX + 1)).filter_map(|depth| names.get(..depth));
        parents
            .take_while(|parent| parent.iter().map(Bytes::len).sum::<usize>() <= PARENT_BYTES_MAX)
            .filter_map(|parent| self.last_match(subject, parent))
            .filter(|number| self.reason(*number).is_some())
            .max()
    }

    fn last_match(&self, subject: &RuleSubject, names: &[Bytes]) -> Option<RuleNumber> {
        let path = names.join(b"/".as_slice());
        let texts = if self.functions.is_empty() { Vec::new() } else { subject.hashed_texts(&path) };
        let hashes = texts.iter().flat_map(|text| self.functions.iter().map(|function| Multihash::of(*function, text)));
        // Find the last rule for each hashed form of the path, and drop it if it is an exception (`!`). A hashed
        // exception thus lifts only denials of the same hash, because Kubo prefers some forms of rules to others.
        let hashed = hashes
            .filter_map(|hash| self.hashed.matching(hash).map(|(number, ())| number).max())
            .filter(|number| self.reason(*number).is_some());
        let exact = self.exact.matching(subject.hash(&path)).map(|(number, ())| number);
        let beginnings = self.beginnings.matching(subject.hash(&[])).filter(|(_, start)| path.starts_with(start));
        hashed.chain(exact).chain(beginnings.map(|(number, _)| number)).max()
    }

    fn reason(&self, number: RuleNumber) -> Option<DenialReason> {
        *self.reasons.get(number as usize)?
    }

    fn read(&mut self, line: &str, usual: DenialReason) -> Option<()> {
        let line = RuleLine::parse(line)?;
        let RuleLine { item, is_exception, status, .. } = line;
        let number = RuleNumber::try_from(self.len()).ok()?;
        if let Some(hash) = item.strip_prefix("//") {
            let hash = hash_of(hash)?;
            self.functions.insert(hash.hash_code());
            if !line.is_ignored {
                self.hashed.push(&hash, number, ());
            }
        } else if let Some(below) = item.strip_prefix("/ipfs/") {
            let (cid, path) = below.split_once('/').unwrap_or((below, ""));
            let readings = line.readings(path)?;
            match cid.parse::<Cid>() {
                Ok(cid) => self.add(&RuleSubject::of_cid(&cid), readings, number),
                // Skip the rule: the cluster can't store a block with an unsupported hash function, so nothing could
                // match.
                Err(ParseCidError::Multihash(ParseMultihashError::Unsupported(_))) => return Some(()),
                Err(_) => return None,
            }
        } else {
            let below = item.strip_prefix("/ipns/")?;
            let (name, path) = below.split_once('/').unwrap_or((below, ""));
            // If the path of a denial can't be parsed, deny the whole IPNS name instead of failing: release 0.3.0
            // accepted any path here, and its lists must still load.
            let readings =
                line.readings(path).or_else(|| (!is_exception).then(|| vec![(Vec::new(), PathScope::Exact)]));
            self.add(&RuleSubject::of_name(name), readings.unwrap_or_default(), number);
        }
        self.reasons.push((!is_exception).then(|| status.map_or(usual, reason_of)));
        Some(())
    }

    fn add(&mut self, subject: &RuleSubject, readings: Vec<(Vec<u8>, PathScope)>, number: RuleNumber) {
        for (path, scope) in readings {
            match scope {
                PathScope::Exact => self.exact.push(&subject.hash(&path), number, ()),
                PathScope::Beginning => self.beginnings.push(&subject.hash(&[]), number, path.into()),
            }
        }
    }
}

impl FromStr for Denylist {
    type Err = ParseDenylistError;

    fn from_str(text: &str) -> Result<Self, ParseDenylistError> {
        let mut list = Self::begin(text)?.0.sorted();
        list.fingerprint = (!list.is_empty()).then(|| Multihash::of(HashCode::Sha2_256, text.as_bytes()));
        Ok(list)
    }
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().flat_map(|line| line.split(['\r', '\u{85}', '\u{2028}', '\u{2029}']));
    // Some editors put a byte order mark in front, also of a list that is appended later.
    lines.map(|line| line.trim_start_matches('\u{feff}'))
}

/// The denial reason for the value of a `gateway_status` hint.
fn reason_of(status: &str) -> DenialReason {
    if status == "451" { DenialReason::Legal } else { DenialReason::Choice }
}

/// A multihash in base 58, or a digest of SHA2-256 in hexadecimal digits.
fn hash_of(text: &str) -> Option<Multihash> {
    if text.len() == 64
        && let Ok(digest) = Base::Base16Lower.decode(text)
    {
        return Multihash::wrap(HashCode::Sha2_256, &digest).ok();
    }
    text.parse().ok()
}

fn shortened(line: &str) -> String {
    let mut letters = line.chars();
    let mut shown: String = letters.by_ref().take(SHOWN_LETTERS_MAX).collect();
    shown.extend(letters.next().map(|_| '…'));
    shown
}

/// The maximum depth of the parent directories that are checked. Each is hashed for each list, so a long request path
/// must not multiply the work.
const PARENT_DEPTH_MAX: usize = 64;
const PARENT_BYTES_MAX: usize = 2_048;

/// The maximum number of characters of an invalid line that an error shows. A list in another format, such as JSON, can
/// be one line of megabytes.
const SHOWN_LETTERS_MAX: usize = 200;
