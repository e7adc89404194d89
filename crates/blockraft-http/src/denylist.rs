//! Content that the gateway refuses to serve, as lists in the compact denylist format of IPFS tell.

use std::collections::{BTreeSet, HashMap};
use std::str::FromStr;

use blockraft_blocks::cid::ParseCidError;
use blockraft_blocks::multihash::ParseMultihashError;
use blockraft_blocks::{Cid, CidTarget, Codec, HashCode, Multihash};
use blockraft_graph::dag_jose;
use bytes::Bytes;
use multibase::Base;
use thiserror::Error;

use self::line::{Line, Reach, begins_like_rule, status_hint};

mod line;

/// Rules about blocks and paths. Of several matching rules the last one counts.
///
/// The hint `gateway_status:451` or `gateway_status=451` behind a rule, or in the header of a list, makes legal reasons of a
/// refusal. In paths, a space is written `%20`.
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
    rules: HashMap<CidTarget, Vec<Rule>>,
    /// By the hash of a block's name, or of a path.
    hashed: HashMap<Multihash, Verdict>,
    /// The hash functions of `hashed`.
    functions: BTreeSet<HashCode>,
    /// Rules read so far: the number of the next rule.
    read: usize,
    /// The hash of the text, if that has rules.
    pub(crate) fingerprint: Option<Multihash>,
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
#[error(
    "line {line} of the denylist is not a valid rule: {text:?}; write one /ipfs/CID/path a line, with %20 for a space, * only at the end, and \" # \" before a comment"
)]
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
        if self.is_empty() {
            return None;
        }
        let path = names.join(b"/".as_slice());
        let rules = self.rules.get(root.target()).into_iter().flatten();
        let matching = rules.filter(|rule| match rule.reach {
            Reach::Exact => rule.path == path,
            Reach::Beginning => path.starts_with(&rule.path),
        });
        let texts = if self.hashed.is_empty() { Vec::new() } else { hashed_texts(root, &path) };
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
        let line = Line::parse(line)?;
        let Line { item, is_exception, status, .. } = line;
        let reason = status.map_or(usual, reason_of);
        let verdict = Verdict { number: self.read, reason: (!is_exception).then_some(reason) };
        if let Some(hash) = item.strip_prefix("//") {
            let hash = hash_of(hash)?;
            self.functions.insert(hash.hash_code());
            self.hashed.insert(hash, verdict);
        } else if let Some(below) = item.strip_prefix("/ipfs/") {
            let (cid, path) = below.split_once('/').unwrap_or((below, ""));
            let rules = line.readings(path)?.into_iter().map(|(path, reach)| Rule { path, reach, verdict });
            match cid.parse::<Cid>() {
                Ok(cid) => self.rules.entry(cid.target().clone()).or_default().extend(rules),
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
        // Some editors put a byte order mark in front, also of a list that is appended later.
        let lines = || {
            let lines = text.lines().flat_map(|line| line.split(['\r', '\u{85}', '\u{2028}', '\u{2029}']));
            lines.map(|line| line.trim_start_matches('\u{feff}'))
        };
        // A header stands before all rules. Otherwise an appended list would turn the earlier rules into a header.
        let header_lines = lines()
            .take_while(|line| !begins_like_rule(line.trim()))
            .position(|line| line.trim_end() == "---")
            .map_or(0, |end| end + 1);
        let usual = lines().take(header_lines).find_map(status_hint).map_or(Reason::Choice, reason_of);
        let mut list = Self::default();
        for (place, line) in lines().enumerate().skip(header_lines) {
            let line = line.trim();
            if !line.is_empty() && !line.starts_with('#') {
                let wrong = || ParseDenylistError { line: place + 1, text: line.to_owned() };
                list.read(line, usual).ok_or_else(wrong)?;
            }
        }
        list.fingerprint = (!list.is_empty()).then(|| Multihash::of(HashCode::Sha2_256, text.as_bytes()));
        Ok(list)
    }
}

/// The reason that a hint about the status stands for.
fn reason_of(status: &str) -> Reason {
    if status == "451" { Reason::Legal } else { Reason::Choice }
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

/// The texts whose hashes stand for a path in a list.
fn hashed_texts(root: &Cid, path: &[u8]) -> Vec<Vec<u8>> {
    let multihash = match root.target() {
        CidTarget::Stored(name) => name.as_bytes().to_vec(),
        CidTarget::Inline(bytes) => [&[0][..], &varint(bytes.len() as u64), bytes].concat(),
    };
    let slash: &[u8] = if path.is_empty() { b"" } else { b"/" };
    let mut texts = vec![[Base::Base58Btc.encode(&multihash).as_bytes(), slash, path].concat()];
    // Older lists hash a CIDv1 with its codec, and a slash in any case. Every other codec leads to the same bytes.
    for codec in CODECS.into_iter().filter(|codec| *codec != root.codec()).chain([root.codec()]) {
        let cid = multibase::encode(Base::Base32Lower, [&[1][..], &varint(codec.0), &multihash].concat());
        texts.push([cid.as_bytes(), b"/", path].concat());
    }
    texts
}

fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while 0x80 <= number {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

/// The codecs that are tried for older lists.
const CODECS: [Codec; 7] =
    [Codec::RAW, Codec::DAG_PB, Codec::DAG_CBOR, Codec::DAG_JSON, dag_jose::CODEC, Codec::CBOR, Codec::JSON];
