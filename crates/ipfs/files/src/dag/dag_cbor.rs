//! The dag-cbor codec: CBOR with links, written in the only encoding that the specification allows.
//!
//! Reading accepts what the specification lets readers accept for the sake of old data, as kubo does: map keys in any
//! order, numbers and lengths in longer forms, and floats of 16 and 32 bits. Anything else outside of the specification
//! is refused: indefinite lengths, NaN and infinity, tags other than links, map keys that aren't text, and bytes after
//! the value.

use std::borrow::Cow;

use crate::dag::foreign::ParsedCid;
use crate::dag::text::InvalidUtf8Policy;
use crate::dag::value::{self, DEPTH_MAX, DecodeValueError, EncodeValueError, EventReader, Map, Value, ValueEvent};

/// Reads a dag-cbor block.
///
/// # Errors
///
/// [`DecodeValueError`] with the offset. Memory is bounded by [`value::ITEMS_MAX`] and the length of the block.
pub fn decode(bytes: &[u8]) -> Result<Value, DecodeValueError> {
    value::build(CborReader::new(bytes))
}

/// Writes a value in the canonical form: equal values give equal bytes, and thus equal CIDs.
///
/// # Errors
///
/// [`EncodeValueError`] for a number that IPLD can't represent.
pub fn encode(value: &Value) -> Result<Vec<u8>, EncodeValueError> {
    let mut bytes = Vec::new();
    // A stack of the values still to write, each with the map key that precedes it, if any.
    let mut open = vec![(None, value)];
    while let Some((name, value)) = open.pop() {
        if let Some(name) = name {
            push_text(&mut bytes, name);
        }
        match value {
            Value::Null => bytes.push(0xf6),
            Value::Bool(truth) => bytes.push(if *truth { 0xf5 } else { 0xf4 }),
            Value::Integer(number) => {
                let (major, distance) = if *number < 0 { (1, -1 - number) } else { (0, *number) };
                let distance = distance.try_into().map_err(|_| EncodeValueError::IntegerRange { number: *number })?;
                push_head(&mut bytes, major, distance);
            }
            Value::Float(number) if !number.is_finite() => return Err(EncodeValueError::NotFinite),
            Value::Float(number) => {
                bytes.push(0xfb);
                bytes.extend_from_slice(&number.to_be_bytes());
            }
            Value::Text(text) => push_text(&mut bytes, text),
            Value::Bytes(value) => push_bytes(&mut bytes, value),
            Value::Link(cid) => push_link(&mut bytes, &cid.to_bytes()),
            Value::ForeignLink(cid) => push_link(&mut bytes, cid.as_bytes()),
            Value::List(list) => {
                push_head(&mut bytes, 4, list.len() as u64);
                open.extend(list.iter().rev().map(|value| (None, value)));
            }
            Value::Map(map) => {
                push_head(&mut bytes, 5, map.entries().len() as u64);
                open.extend(in_order(map).into_iter().rev().map(|(name, value)| (Some(name), value)));
            }
        }
    }
    Ok(bytes)
}

/// Sorts map keys in canonical order: shorter keys first, then bytewise.
fn in_order(map: &Map) -> Vec<(&str, &Value)> {
    let mut entries: Vec<_> = map.entries().iter().map(|(name, value)| (name.as_str(), value)).collect();
    entries.sort_by_key(|(name, _)| name.len());
    entries
}

fn push_text(bytes: &mut Vec<u8>, text: &str) {
    push_head(bytes, 3, text.len() as u64);
    bytes.extend_from_slice(text.as_bytes());
}

fn push_bytes(bytes: &mut Vec<u8>, value: &[u8]) {
    push_head(bytes, 2, value.len() as u64);
    bytes.extend_from_slice(value);
}

fn push_link(bytes: &mut Vec<u8>, cid: &[u8]) {
    push_head(bytes, 6, LINK_TAG);
    push_head(bytes, 2, 1 + cid.len() as u64);
    bytes.push(LINK_PREFIX);
    bytes.extend_from_slice(cid);
}

/// Writes a CBOR item header: the major type and its argument `number`, in the shortest encoding.
fn push_head(bytes: &mut Vec<u8>, major: u8, number: u64) {
    let major = major << 5;
    match number {
        0..24 => bytes.push(major | number as u8),
        24..0x100 => bytes.extend_from_slice(&[major | 24, number as u8]),
        0x100..0x1_0000 => {
            bytes.push(major | 25);
            bytes.extend_from_slice(&(number as u16).to_be_bytes());
        }
        0x1_0000..0x1_0000_0000 => {
            bytes.push(major | 26);
            bytes.extend_from_slice(&(number as u32).to_be_bytes());
        }
        0x1_0000_0000.. => {
            bytes.push(major | 27);
            bytes.extend_from_slice(&number.to_be_bytes());
        }
    }
}

/// Reads a dag-cbor block as a sequence of events.
#[derive(Debug)]
pub(crate) struct CborReader<'a> {
    bytes: &'a [u8],
    at: usize,
    open: Vec<OpenCborContainer>,
    progress: ReaderPosition,
    links: LinkParsingMode,
    invalid_text: InvalidUtf8Policy,
}

/// Whether the reader recognises links.
#[derive(Debug, PartialEq, Eq)]
enum LinkParsingMode {
    Tagged,
    None,
}

#[derive(Debug, PartialEq, Eq)]
enum ReaderPosition {
    Before,
    Inside,
}

/// A list or map that is being read, with the number of items that remain.
#[derive(Debug)]
enum OpenCborContainer {
    List { values: u64 },
    Map { entries: u64, next: MapEntryPart },
}

/// Whether a map entry's key or its value is read next.
#[derive(Clone, Copy, Debug)]
enum MapEntryPart {
    Name,
    Value,
}

/// A CBOR item header: the two fields of the first byte, and the argument (a value, length or tag).
struct ItemHeader {
    major: u8,
    minor: u8,
    number: u64,
}

impl<'a> CborReader<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            at: 0,
            open: Vec::new(),
            progress: ReaderPosition::Before,
            links: LinkParsingMode::Tagged,
            invalid_text: InvalidUtf8Policy::Refused,
        }
    }

    /// Creates a reader for link extraction. It tolerates invalid UTF-8, because links don't depend on strings.
    pub(crate) fn of_links(bytes: &'a [u8]) -> Self {
        Self { invalid_text: InvalidUtf8Policy::Replaced, ..Self::new(bytes) }
    }

    /// A reader of plain CBOR, in which no tag means a link.
    pub(crate) fn plain(bytes: &'a [u8]) -> Self {
        Self { links: LinkParsingMode::None, ..Self::new(bytes) }
    }

    fn take(&mut self, count: u64) -> Result<&'a [u8], DecodeValueError> {
        let rest = self.bytes.get(self.at..).unwrap_or_default();
        let taken = usize::try_from(count).ok().and_then(|count| rest.get(..count));
        let taken = taken.ok_or(DecodeValueError::Truncated { at: self.bytes.len() })?;
        self.at += taken.len();
        Ok(taken)
    }

    fn head(&mut self) -> Result<ItemHeader, DecodeValueError> {
        let at = self.at;
        let first = self.take(1)?.first().copied().unwrap_or_default();
        let major = first >> 5;
        let minor = first & 31;
        let number = match minor {
            0..24 => u64::from(minor),
            24..28 => self.take(1 << (minor - 24))?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)),
            31 => return Err(DecodeValueError::Forbidden { at, found: "a CBOR item of indefinite length" }),
            _ => return Err(DecodeValueError::Unexpected { at, expected: "a CBOR item" }),
        };
        Ok(ItemHeader { major, minor, number })
    }

    fn text(&mut self, length: u64) -> Result<Cow<'a, str>, DecodeValueError> {
        let at = self.at;
        let bytes = self.take(length)?;
        self.invalid_text.read(bytes).ok_or(DecodeValueError::Text { at })
    }

    fn name(&mut self) -> Result<ValueEvent<'a>, DecodeValueError> {
        let at = self.at;
        match self.head()? {
            ItemHeader { major: 3, number, .. } => Ok(ValueEvent::Name(self.text(number)?)),
            _ => Err(DecodeValueError::Forbidden { at, found: "a map key that isn't a string" }),
        }
    }

    fn value(&mut self) -> Result<ValueEvent<'a>, DecodeValueError> {
        let at = self.at;
        let ItemHeader { major, minor, number } = self.head()?;
        Ok(match major {
            0 => ValueEvent::Integer(i128::from(number)),
            1 => ValueEvent::Integer(-1 - i128::from(number)),
            2 => ValueEvent::Bytes(Cow::Borrowed(self.take(number)?)),
            3 => ValueEvent::Text(self.text(number)?),
            4 => {
                self.begin(at, OpenCborContainer::List { values: number })?;
                ValueEvent::ListBegins
            }
            5 => {
                self.begin(at, OpenCborContainer::Map { entries: number, next: MapEntryPart::Name })?;
                ValueEvent::MapBegins
            }
            6 if number == LINK_TAG && self.links == LinkParsingMode::Tagged => ValueEvent::Link(self.link()?),
            6 => return Err(DecodeValueError::Forbidden { at, found: "a CBOR tag other than that of links" }),
            _ => simple(at, minor, number)?,
        })
    }

    fn begin(&mut self, at: usize, open: OpenCborContainer) -> Result<(), DecodeValueError> {
        if self.open.len() == DEPTH_MAX {
            return Err(DecodeValueError::TooDeep { at });
        }
        self.open.push(open);
        Ok(())
    }

    fn link(&mut self) -> Result<ParsedCid, DecodeValueError> {
        let at = self.at;
        let unexpected = DecodeValueError::Unexpected { at, expected: "a link's bytes, with a zero in front" };
        let ItemHeader { major: 2, number, .. } = self.head()? else { return Err(unexpected) };
        let (LINK_PREFIX, cid) = self.take(number)?.split_first().map_or((1, &[][..]), |(first, cid)| (*first, cid))
        else {
            return Err(unexpected);
        };
        ParsedCid::from_bytes(cid).map_err(|source| DecodeValueError::Link { at, source })
    }
}

impl<'a> EventReader<'a> for CborReader<'a> {
    fn next_event(&mut self) -> Result<Option<ValueEvent<'a>>, DecodeValueError> {
        match self.open.last_mut() {
            None if self.progress == ReaderPosition::Before => {
                self.progress = ReaderPosition::Inside;
                self.value().map(Some)
            }
            None if self.at < self.bytes.len() => Err(DecodeValueError::Trailing { at: self.at }),
            None => Ok(None),
            Some(OpenCborContainer::List { values: 0 } | OpenCborContainer::Map { entries: 0, .. }) => {
                self.open.pop();
                Ok(Some(ValueEvent::Ends))
            }
            Some(OpenCborContainer::List { values }) => {
                *values -= 1;
                self.value().map(Some)
            }
            Some(OpenCborContainer::Map { next: next @ MapEntryPart::Name, .. }) => {
                *next = MapEntryPart::Value;
                self.name().map(Some)
            }
            Some(OpenCborContainer::Map { entries, next }) => {
                *next = MapEntryPart::Name;
                *entries -= 1;
                self.value().map(Some)
            }
        }
    }

    fn at(&self) -> usize {
        self.at
    }
}

/// Decodes a CBOR item of major type 7: a boolean, null or a float.
fn simple(at: usize, minor: u8, number: u64) -> Result<ValueEvent<'static>, DecodeValueError> {
    let float = match minor {
        20 => return Ok(ValueEvent::Bool(false)),
        21 => return Ok(ValueEvent::Bool(true)),
        22 => return Ok(ValueEvent::Null),
        25 => half(number as u16),
        26 => f64::from(f32::from_bits(number as u32)),
        27 => f64::from_bits(number),
        _ => return Err(DecodeValueError::Forbidden { at, found: "undefined, or another simple CBOR value" }),
    };
    if float.is_finite() {
        Ok(ValueEvent::Float(float))
    } else {
        Err(DecodeValueError::Forbidden { at, found: "NaN or infinity" })
    }
}

/// Decodes a half-precision float: a sign bit, 5 exponent bits and 10 fraction bits.
fn half(bits: u16) -> f64 {
    let exponent = i32::from(bits >> 10 & 31);
    let fraction = f64::from(bits & 0x3ff);
    let magnitude = match exponent {
        0 => fraction * 2f64.powi(-24),
        31 => f64::INFINITY,
        _ => (1024.0 + fraction) * 2f64.powi(exponent - 25),
    };
    if bits >> 15 == 1 { -magnitude } else { magnitude }
}

/// The CBOR tag of links.
const LINK_TAG: u64 = 42;

/// The byte in front of a link's CID: the multibase prefix for plain bytes.
const LINK_PREFIX: u8 = 0;
