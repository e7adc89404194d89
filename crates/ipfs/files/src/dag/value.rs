//! IPLD values: what dag-cbor and dag-json blocks hold, with path steps through maps and lists.

use std::borrow::Cow;

use blockraft_blocks::Cid;
use blockraft_blocks::cid::ParseCidError;
use thiserror::Error;

use crate::dag::foreign::{ParsedCid, UnsupportedHashCid};

/// A value of the IPLD data model.
///
/// ```
/// use blockraft_files::dag::{dag_cbor, dag_json};
///
/// let value = dag_json::decode(br#"{"names": ["Ada", "Grace"], "born": 1815}"#)?;
/// assert_eq!(value.step("names").and_then(|names| names.step("1")).and_then(|name| name.as_text()), Some("Grace"));
///
/// // The same value, as dag-cbor and back. Keys come out in the order of the codec.
/// let cbor = dag_cbor::encode(&value)?;
/// assert_eq!(dag_json::encode(&dag_cbor::decode(&cbor)?)?, br#"{"born":1815,"names":["Ada","Grace"]}"#);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// The null value.
    Null,
    /// True or false.
    Bool(bool),
    /// An integer. The codecs support -2^64 to 2^64 - 1.
    Integer(i128),
    /// A floating-point number. The codecs support only finite values.
    Float(f64),
    /// UTF-8 text.
    Text(String),
    /// Bytes.
    Bytes(Vec<u8>),
    /// A list of values.
    List(Vec<Self>),
    /// A map from string keys to values.
    Map(Map),
    /// A link to a block.
    Link(Box<Cid>),
    /// A link whose CID has an unsupported hash function, so its target can't be verified.
    ForeignLink(UnsupportedHashCid),
}

/// An IPLD map: unique string keys with their values, sorted bytewise by key.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Map {
    // Sorted by key. Blocks consist of small maps, for which a `Vec` takes much less memory than a tree.
    entries: Vec<(String, Value)>,
}

/// The result of resolving a path within a single block's value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ResolvedValue<'v, 's> {
    /// The value that the path reached. It is a link if `rest` isn't empty.
    pub value: &'v Value,
    /// The remaining path segments, which apply to the linked block.
    pub rest: &'s [&'s str],
}

/// A path segment that matches no value.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("no {step:?} after {taken} steps of the path")]
pub struct NoSuchPathSegment {
    /// The missing name or index.
    pub step: String,
    /// The number of path segments resolved before this one.
    pub taken: usize,
}

/// Why bytes aren't a valid value of the codec. `at` is the byte offset in the block.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeValueError {
    /// The block ends inside of a value.
    #[error("the block ends at byte {at}, inside of a value")]
    Truncated {
        /// The byte offset at which the block ends.
        at: usize,
    },
    /// The input doesn't match the codec's grammar.
    #[error("byte {at}: expected {expected}")]
    Unexpected {
        /// The byte offset of the unexpected input in the block.
        at: usize,
        /// A description of what was expected.
        expected: &'static str,
    },
    /// A construct that CBOR or JSON allows, but IPLD doesn't.
    #[error("byte {at}: {found} can't be part of an IPLD value")]
    Forbidden {
        /// The byte offset of the forbidden construct in the block.
        at: usize,
        /// A description of the forbidden construct.
        found: &'static str,
    },
    /// Text that isn't UTF-8.
    #[error("byte {at}: the text isn't UTF-8")]
    Text {
        /// The byte offset of the invalid text in the block.
        at: usize,
    },
    /// A link's CID is invalid or unsupported.
    #[error("byte {at}: the link's CID is invalid or unsupported")]
    Link {
        /// The byte offset of the link in the block.
        at: usize,
        /// The cause.
        source: ParseCidError,
    },
    /// Lists and maps are nested more than [`DEPTH_MAX`] deep.
    #[error("byte {at}: more than {DEPTH_MAX} levels of nested lists and maps")]
    TooDeep {
        /// The byte offset in the block at which the nesting limit was exceeded.
        at: usize,
    },
    /// More than [`ITEMS_MAX`] values.
    #[error("byte {at}: more than {ITEMS_MAX} values in a block; read the block as bytes")]
    TooMany {
        /// The byte offset in the block at which the limit on the number of values was exceeded.
        at: usize,
    },
    /// A map has the same key twice.
    #[error("a map has the key {name:?} twice")]
    RepeatedName {
        /// The duplicate key.
        name: String,
    },
    /// The block has trailing bytes after the end of its value.
    #[error("byte {at}: trailing bytes after the value")]
    Trailing {
        /// The byte offset of the first trailing byte in the block.
        at: usize,
    },
}

/// A value that the codec can't represent.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EncodeValueError {
    /// A float is NaN or infinite.
    #[error("NaN and infinity can't be represented in IPLD")]
    NotFinite,
    /// A whole number outside of -2^64 to 2^64 - 1.
    #[error("the whole number {number} is outside of -2^64 to 2^64 - 1")]
    IntegerRange {
        /// The number.
        number: i128,
    },
    /// A map that reads as a link or as bytes in dag-json.
    #[error("dag-json reserves maps that begin with the name \"/\" for links and bytes; rename the entry")]
    Reserved,
}

impl Value {
    /// Returns the child that the path segment `step` selects: a map key, or a decimal list index.
    #[must_use]
    pub fn step(&self, step: &str) -> Option<&Self> {
        match self {
            Self::Map(map) => map.get(step),
            Self::List(list) => list.get(index(step)?),
            Self::Null
            | Self::Bool(_)
            | Self::Integer(_)
            | Self::Float(_)
            | Self::Text(_)
            | Self::Bytes(_)
            | Self::Link(_)
            | Self::ForeignLink(_) => None,
        }
    }

    /// Follows `steps` to their end, or to a link: the remaining steps belong to the linked block.
    ///
    /// # Errors
    ///
    /// [`NoSuchPathSegment`] if a name or index is missing.
    pub fn resolve<'v, 's>(&'v self, steps: &'s [&'s str]) -> Result<ResolvedValue<'v, 's>, NoSuchPathSegment> {
        let mut value = self;
        let mut rest = steps;
        while let Some((step, behind)) = rest.split_first() {
            if matches!(value, Self::Link(_) | Self::ForeignLink(_)) {
                break;
            }
            let missing = || NoSuchPathSegment { step: (*step).to_owned(), taken: steps.len() - rest.len() };
            value = value.step(step).ok_or_else(missing)?;
            rest = behind;
        }
        Ok(ResolvedValue { value, rest })
    }

    /// The text, if the value is one.
    #[must_use]
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    /// The linked CID, if the value is a link.
    #[must_use]
    pub fn as_link(&self) -> Option<&Cid> {
        match self {
            Self::Link(cid) => Some(cid),
            _ => None,
        }
    }
}

impl From<Cid> for Value {
    fn from(cid: Cid) -> Self {
        Self::Link(Box::new(cid))
    }
}

impl Map {
    /// A map of `entries`, in any order.
    ///
    /// # Errors
    ///
    /// The name that occurs twice.
    pub fn new(mut entries: Vec<(String, Value)>) -> Result<Self, String> {
        entries.sort_by(|(a, _), (b, _)| a.cmp(b));
        if let Some([(name, _), _]) = entries.array_windows().find(|[(a, _), (b, _)]| a == b) {
            return Err(name.clone());
        }
        entries.shrink_to_fit();
        Ok(Self { entries })
    }

    /// The value of `name`.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Value> {
        let index = self.entries.binary_search_by(|(known, _)| known.as_str().cmp(name)).ok()?;
        self.entries.get(index).map(|(_, value)| value)
    }

    /// All entries, ordered by the bytes of the names.
    #[must_use]
    pub fn entries(&self) -> &[(String, Value)] {
        &self.entries
    }
}

/// Parses a list index, which must be in its shortest decimal form.
fn index(step: &str) -> Option<usize> {
    let is_shortest = step == "0" || !step.starts_with(['0', '+']);
    step.parse().ok().filter(|_| is_shortest)
}

/// An event that a codec's reader produces while it parses a block.
#[derive(Debug)]
pub(crate) enum ValueEvent<'a> {
    Null,
    Bool(bool),
    Integer(i128),
    Float(f64),
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
    Link(ParsedCid),
    ListBegins,
    MapBegins,
    /// A map key. Its value follows.
    Name(Cow<'a, str>),
    /// The innermost list or map ends.
    Ends,
}

/// A codec's reader. Neither the stack nor the memory grows with the depth of the input beyond [`DEPTH_MAX`].
pub(crate) trait EventReader<'a> {
    /// The next event; `None` at the end of the value and of the block.
    fn next_event(&mut self) -> Result<Option<ValueEvent<'a>>, DecodeValueError>;

    /// The offset of the next unread byte.
    fn at(&self) -> usize;
}

/// Builds the value that `events` describe.
pub(crate) fn build<'a>(mut events: impl EventReader<'a>) -> Result<Value, DecodeValueError> {
    let mut open: Vec<PartialContainer> = Vec::new();
    let mut items = 0;
    let mut root = None;
    while let Some(event) = events.next_event()? {
        items += 1;
        if items > ITEMS_MAX {
            return Err(DecodeValueError::TooMany { at: events.at() });
        }
        let value = match event {
            ValueEvent::Null => Value::Null,
            ValueEvent::Bool(truth) => Value::Bool(truth),
            ValueEvent::Integer(number) => Value::Integer(number),
            ValueEvent::Float(number) => Value::Float(number),
            ValueEvent::Text(text) => Value::Text(text.into_owned()),
            ValueEvent::Bytes(bytes) => Value::Bytes(bytes.into_owned()),
            ValueEvent::Link(ParsedCid::Known(cid)) => cid.into(),
            ValueEvent::Link(ParsedCid::Foreign { cid, .. }) => Value::ForeignLink(cid),
            ValueEvent::ListBegins => {
                open.push(PartialContainer::List(Vec::new()));
                continue;
            }
            ValueEvent::MapBegins => {
                open.push(PartialContainer::Map { entries: Vec::new(), name: String::new() });
                continue;
            }
            ValueEvent::Name(next) => {
                if let Some(PartialContainer::Map { name, .. }) = open.last_mut() {
                    *name = next.into_owned();
                }
                continue;
            }
            ValueEvent::Ends => match open.pop().expect("an end event follows its begin event") {
                PartialContainer::List(mut list) => {
                    list.shrink_to_fit();
                    Value::List(list)
                }
                PartialContainer::Map { entries, .. } => {
                    Value::Map(Map::new(entries).map_err(|name| DecodeValueError::RepeatedName { name })?)
                }
            },
        };
        match open.last_mut() {
            Some(PartialContainer::List(list)) => list.push(value),
            Some(PartialContainer::Map { entries, name }) => entries.push((std::mem::take(name), value)),
            None => root = Some(value),
        }
    }
    root.ok_or(DecodeValueError::Truncated { at: events.at() })
}

/// A list or map that is still being decoded.
enum PartialContainer {
    List(Vec<Value>),
    Map { entries: Vec<(String, Value)>, name: String },
}

/// The maximum nesting depth of lists and maps in a block.
pub const DEPTH_MAX: usize = 1024;

/// The maximum number of items in a decoded block. Each value, map key, and end of a list or map counts as one item.
pub const ITEMS_MAX: usize = 1 << 20;
