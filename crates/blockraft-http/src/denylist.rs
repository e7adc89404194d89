//! Content that the gateway refuses to serve, as lists in the compact denylist format of IPFS tell.

use std::collections::{BTreeSet, HashMap};
use std::str::FromStr;

use blockraft_blocks::cid::ParseCidError;
use blockraft_blocks::multihash::ParseMultihashError;
use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use thiserror::Error;

/// Rules about blocks and paths. Of several matching rules the last one counts.
///
/// The hint `gateway_status=451` behind a rule, or in the header of a list, makes legal reasons of a refusal.
///
/// ```
/// use blockraft_http::Denylist;
///
/// let list: Denylist = "
/// name: an example
/// ---
/// /ipfs/bafybeihvvulpp4evxj7x7armbqcyg6uezzuig6jp3lktpbovlqfkuqeuoq
/// /ipfs/Qmah2YDTfrox4watLCr3YgKyBwvjq8FJZEFdWY6WtJ3Xt2/private* gateway_status=451
/// !/ipfs/Qmah2YDTfrox4watLCr3YgKyBwvjq8FJZEFdWY6WtJ3Xt2/private/but-shown
/// //QmX9dhRcQcKUw3Ws8485T5a9dtjrSCQaUAHnG4iK9i4ceM
/// "
/// .parse()?;
/// assert_eq!(list.len(), 4);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Denylist {
    /// By the block at the start of a path.
    rules: HashMap<Multihash, Vec<Rule>>,
    /// By the hash of a block's name, or of a path.
    hashed: HashMap<Multihash, Verdict>,
    /// The hash functions of `hashed`.
    functions: BTreeSet<HashCode>,
    /// Rules read so far: the number of the next rule.
    read: usize,
}

/// Why content isn't served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The operator's choice: status 410.
    Choice,
    /// Legal reasons: status 451.
    Legal,
}

/// A line that is no rule.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("line {line} of the denylist is no rule: {text:?}")]
pub struct ParseDenylistError {
    /// The number of the line, from 1.
    pub line: usize,
    /// The line.
    pub text: String,
}

#[derive(Clone, Debug)]
struct Rule {
    /// Names below the block, joined by slashes.
    path: Vec<u8>,
    reach: Reach,
    verdict: Verdict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    /// The path alone.
    Exact,
    /// All paths with the same beginning.
    Beginning,
}

/// What a rule says, with the number of the rule.
#[derive(Clone, Copy, Debug)]
struct Verdict {
    number: usize,
    /// `None` if the content is served after all.
    reason: Option<Reason>,
}

impl Denylist {
    /// The number of rules.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.read
    }

    /// Whether everything is served.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.read == 0
    }

    /// Why the content at the end of a path isn't served, if so.
    #[must_use]
    pub fn of_path(&self, root: &Cid, names: &[Bytes]) -> Option<Reason> {
        let name = root.multihash().filter(|_| !self.is_empty())?;
        let path = names.join(b"/".as_slice());
        let rules = self.rules.get(name).into_iter().flatten();
        let matching = rules.filter(|rule| match rule.reach {
            Reach::Exact => rule.path == path,
            Reach::Beginning => path.starts_with(&rule.path),
        });
        let slash: &[u8] = if path.is_empty() { b"" } else { b"/" };
        let mut texts = vec![[name.to_string().as_bytes(), slash, &path].concat()];
        if !self.hashed.is_empty() {
            // Older lists hash a CID with its codec, and every other codec leads to the same bytes.
            let others = CODECS.into_iter().filter(|codec| *codec != root.codec());
            texts.extend(others.chain([root.codec()]).map(|codec| legacy_text(&Cid::v1(codec, *name), &path)));
        }
        let hashed = texts.iter().flat_map(|text| self.functions.iter().map(|function| Multihash::of(*function, text)));
        let hashed = hashed.filter_map(|hash| self.hashed.get(&hash));
        let verdicts = matching.map(|rule| &rule.verdict).chain(hashed);
        verdicts.max_by_key(|verdict| verdict.number).and_then(|verdict| verdict.reason)
    }

    /// Why a block isn't served, if so.
    #[must_use]
    pub fn of_block(&self, name: &Multihash) -> Option<Reason> {
        self.of_path(&Cid::v1(Codec::RAW, *name), &[])
    }

    fn read(&mut self, line: &str, usual: Reason) -> Option<()> {
        let mut words = line.split_whitespace();
        let (item, is_exception) = words.next().map(|item| (item.trim_start_matches('!'), item.starts_with('!')))?;
        let reason = words.filter_map(status).next_back().unwrap_or(usual);
        let verdict = Verdict { number: self.read, reason: (!is_exception).then_some(reason) };
        if let Some(hash) = item.strip_prefix("//") {
            let hash = hash_of(hash)?;
            self.functions.insert(hash.hash_code());
            self.hashed.insert(hash, verdict);
        } else if let Some(below) = item.strip_prefix("/ipfs/") {
            let (cid, path) = below.split_once('/').unwrap_or((below, ""));
            let (path, reach) = match path.strip_suffix('*') {
                Some(beginning) => (beginning, Reach::Beginning),
                None => (path, Reach::Exact),
            };
            let path = percent_decode_str(path.trim_end_matches('/')).collect();
            match cid.parse::<Cid>() {
                // A block inside of a CID isn't kept anywhere.
                Ok(cid) => match cid.multihash() {
                    Some(name) => self.rules.entry(*name).or_default().push(Rule { path, reach, verdict }),
                    None => return Some(()),
                },
                // No such block can be here.
                Err(ParseCidError::Multihash(ParseMultihashError::Unsupported(_))) => return Some(()),
                Err(_) => return None,
            }
        } else {
            // Mutable names aren't served at all.
            return item.starts_with("/ipns/").then_some(());
        }
        self.read += 1;
        Some(())
    }
}

impl FromStr for Denylist {
    type Err = ParseDenylistError;

    fn from_str(text: &str) -> Result<Self, ParseDenylistError> {
        // Some editors put a byte order mark in front.
        let text = text.trim_start_matches('\u{feff}');
        // A header stands before all rules. Otherwise an appended list would turn the earlier rules into a header.
        let is_rule =
            |line: &str| ["/ipfs/", "/ipns/", "//", "!/"].iter().any(|start| line.trim_start().starts_with(start));
        let header_lines = text
            .lines()
            .take_while(|line| !is_rule(line))
            .position(|line| line.trim_end() == "---")
            .map_or(0, |end| end + 1);
        let hint = |line: &str| status(&line.trim().replacen(": ", "=", 1));
        let usual = text.lines().take(header_lines).find_map(hint).unwrap_or(Reason::Choice);
        let mut list = Self::default();
        for (place, line) in text.lines().enumerate().skip(header_lines) {
            let line = line.trim();
            if !line.is_empty() && !line.starts_with('#') {
                let wrong = || ParseDenylistError { line: place + 1, text: line.to_owned() };
                list.read(line, usual).ok_or_else(wrong)?;
            }
        }
        Ok(list)
    }
}

/// Reads the hint about the status.
fn status(hint: &str) -> Option<Reason> {
    match hint.strip_prefix("gateway_status=")? {
        "451" => Some(Reason::Legal),
        _ => Some(Reason::Choice),
    }
}

/// A multihash in base 58, or a digest of SHA2-256 in hexadecimal digits.
fn hash_of(text: &str) -> Option<Multihash> {
    if text.len() == 64
        && let Ok(digest) = multibase::Base::Base16Lower.decode(text)
    {
        return Multihash::wrap(HashCode::Sha2_256, &digest).ok();
    }
    text.parse().ok()
}

/// The text that older lists hash: the CID with the codec, and a slash in any case.
fn legacy_text(root: &Cid, path: &[u8]) -> Vec<u8> {
    [root.to_string().as_bytes(), b"/", path].concat()
}

/// The codecs that are tried for older lists.
const CODECS: [Codec; 6] = [Codec::RAW, Codec::DAG_PB, Codec::DAG_CBOR, Codec::DAG_JSON, Codec::CBOR, Codec::JSON];
