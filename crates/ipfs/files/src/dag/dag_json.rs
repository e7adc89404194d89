//! The dag-json codec: JSON with links and bytes, written without spaces and with map keys in byte order.
//!
//! Whole numbers keep every digit up to 64 bits. A number with a fraction or an exponent is a float. Reading accepts
//! spaces and keys in any order; repeated keys are refused, and so are lone surrogates and maps that begin like a link
//! but aren't one.

use std::borrow::Cow;
use std::fmt::Write as _;

use multibase::Base;

use crate::dag::foreign::ParsedCid;
use crate::dag::text::InvalidUtf8Policy;
use crate::dag::value::{self, DEPTH_MAX, DecodeValueError, EncodeValueError, EventReader, Map, Value, ValueEvent};

/// Reads a dag-json block.
///
/// # Errors
///
/// [`DecodeValueError`] with the offset. Memory is bounded by [`value::ITEMS_MAX`] and the length of the block.
pub fn decode(bytes: &[u8]) -> Result<Value, DecodeValueError> {
    value::build(JsonReader::new(bytes))
}

/// Writes a value in the canonical form: equal values give equal bytes, and thus equal CIDs.
///
/// # Errors
///
/// [`EncodeValueError`] for a number or a map that dag-json can't represent.
pub fn encode(value: &Value) -> Result<Vec<u8>, EncodeValueError> {
    let mut text = String::new();
    // A stack of the output pieces still to write; the next is on top.
    let mut open = vec![JsonOutputPiece::Value(value)];
    while let Some(piece) = open.pop() {
        let value = match piece {
            JsonOutputPiece::Text(known) => {
                text.push_str(known);
                continue;
            }
            JsonOutputPiece::Name(name) => {
                push_text(&mut text, name);
                text.push(':');
                continue;
            }
            JsonOutputPiece::Value(value) => value,
        };
        match value {
            Value::Null => text.push_str("null"),
            Value::Bool(truth) => text.push_str(if *truth { "true" } else { "false" }),
            Value::Integer(number) if !INTEGERS.contains(number) => {
                return Err(EncodeValueError::IntegerRange { number: *number });
            }
            Value::Integer(number) => write!(text, "{number}").expect("writing to a String can't fail"),
            Value::Float(number) if !number.is_finite() => return Err(EncodeValueError::NotFinite),
            Value::Float(number) => push_float(&mut text, *number),
            Value::Text(value) => push_text(&mut text, value),
            Value::Bytes(bytes) => {
                write!(text, r#"{{"/":{{"bytes":"{}"}}}}"#, Base::Base64.encode(bytes))
                    .expect("writing to a String can't fail");
            }
            Value::Link(cid) => write!(text, r#"{{"/":"{cid}"}}"#).expect("writing to a String can't fail"),
            Value::ForeignLink(cid) => write!(text, r#"{{"/":"{cid}"}}"#).expect("writing to a String can't fail"),
            Value::List(list) => {
                text.push('[');
                open.push(JsonOutputPiece::Text("]"));
                for (index, value) in list.iter().enumerate().rev() {
                    open.push(JsonOutputPiece::Value(value));
                    open.extend((index != 0).then_some(JsonOutputPiece::Text(",")));
                }
            }
            Value::Map(map) if is_reserved(map) => return Err(EncodeValueError::Reserved),
            Value::Map(map) => {
                text.push('{');
                open.push(JsonOutputPiece::Text("}"));
                for (index, (name, value)) in map.entries().iter().enumerate().rev() {
                    open.extend([JsonOutputPiece::Value(value), JsonOutputPiece::Name(name)]);
                    open.extend((index != 0).then_some(JsonOutputPiece::Text(",")));
                }
            }
        }
    }
    Ok(text.into_bytes())
}

enum JsonOutputPiece<'v> {
    Text(&'static str),
    Name(&'v str),
    Value(&'v Value),
}

/// Whether a reader would mistake the map for a link or for bytes.
fn is_reserved(map: &Map) -> bool {
    let Some((SLASH, value)) = first(map) else { return false };
    match value {
        Value::Text(_) => true,
        Value::Map(inner) => matches!(first(inner), Some((BYTES, Value::Text(_)))),
        _ => false,
    }
}

fn first(map: &Map) -> Option<(&str, &Value)> {
    map.entries().first().map(|(name, value)| (name.as_str(), value))
}

fn push_text(text: &mut String, value: &str) {
    text.push('"');
    for character in value.chars() {
        match character {
            '"' => text.push_str("\\\""),
            '\\' => text.push_str("\\\\"),
            '\u{8}' => text.push_str("\\b"),
            '\t' => text.push_str("\\t"),
            '\n' => text.push_str("\\n"),
            '\u{c}' => text.push_str("\\f"),
            '\r' => text.push_str("\\r"),
            '\0'..' ' => write!(text, "\\u{:04x}", u32::from(character)).expect("writing to a String can't fail"),
            _ => text.push(character),
        }
    }
    text.push('"');
}

/// Writes the shortest digits that parse back to exactly this number, formatted as in JavaScript, with ".0" after whole
/// numbers.
fn push_float(text: &mut String, number: f64) {
    // If two equally short decimals are equally near the number, JavaScript picks the even digit. Reformatting with a
    // fixed precision does the same.
    let shortest = format!("{:e}", number.abs());
    let precision = shortest.split_once('e').map_or(0, |(digits, _)| digits.len().saturating_sub(2));
    let nearest = format!("{:.precision$e}", number.abs());
    // Just below a power of two, floats are twice as dense, so `nearest` may parse as the next lower float. Use
    // `shortest` in that case.
    let rounded = if nearest.parse::<f64>() == Ok(number.abs()) { nearest } else { shortest };
    let (mantissa, exponent) = rounded.split_once('e').unwrap_or((&rounded, "0"));
    let exponent: i32 = exponent.parse().expect("a float's exponent is a small number");
    let digits = mantissa.replace('.', "");
    text.push_str(if number.is_sign_negative() { "-" } else { "" });
    match usize::try_from(exponent) {
        Ok(exponent @ 0..21) => {
            let width = exponent + 1;
            let (whole, fraction) = digits.split_at_checked(width).unwrap_or((&digits, ""));
            let fraction = if fraction.is_empty() { "0" } else { fraction };
            write!(text, "{whole:0<width$}.{fraction}")
        }
        Err(_) if exponent > -7 => write!(text, "0.{}{digits}", "0".repeat(exponent.unsigned_abs() as usize - 1)),
        _ => write!(text, "{mantissa}e{exponent:+}"),
    }
    .expect("writing to a String can't fail");
}

/// Reads a dag-json block as a sequence of events.
#[derive(Debug)]
pub(crate) struct JsonReader<'a> {
    bytes: &'a [u8],
    at: usize,
    open: Vec<OpenJsonContainer>,
    next: ExpectedToken,
    maps: JsonMapParsingMode,
    invalid_text: InvalidUtf8Policy,
}

/// Whether maps with the key `/` are parsed as links and bytes (dag-json), or as ordinary maps (plain JSON).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JsonMapParsingMode {
    WithLinks,
    Plain,
}

/// What the reader expects next in the innermost open list or map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExpectedToken {
    Value,
    /// The first item or the closing bracket, directly after a list or map opens.
    FirstOrEnd,
    /// A comma or the closing bracket, after a value.
    CommaOrEnd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OpenJsonContainer {
    List,
    Map,
}

impl<'a> JsonReader<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            at: 0,
            open: Vec::new(),
            next: ExpectedToken::Value,
            maps: JsonMapParsingMode::WithLinks,
            invalid_text: InvalidUtf8Policy::Refused,
        }
    }

    /// Creates a reader for link extraction. It tolerates invalid UTF-8, because links don't depend on strings.
    pub(crate) fn of_links(bytes: &'a [u8]) -> Self {
        Self { invalid_text: InvalidUtf8Policy::Replaced, ..Self::new(bytes) }
    }

    /// A reader of plain JSON, in which no map means a link or bytes.
    pub(crate) fn plain(bytes: &'a [u8]) -> Self {
        Self { maps: JsonMapParsingMode::Plain, ..Self::new(bytes) }
    }

    fn rest(&self) -> &'a [u8] {
        self.bytes.get(self.at..).unwrap_or_default()
    }

    /// Skips whitespace, and returns the next byte without consuming it.
    fn peek(&mut self) -> Option<u8> {
        self.at += self.rest().iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r')).count();
        self.rest().first().copied()
    }

    fn accepts(&mut self, byte: u8) -> bool {
        let accepts = self.peek() == Some(byte);
        self.at += usize::from(accepts);
        accepts
    }

    fn expect(&mut self, byte: u8, expected: &'static str) -> Result<(), DecodeValueError> {
        if self.accepts(byte) { Ok(()) } else { Err(self.unexpected(expected)) }
    }

    fn unexpected(&self, expected: &'static str) -> DecodeValueError {
        if self.at < self.bytes.len() {
            DecodeValueError::Unexpected { at: self.at, expected }
        } else {
            DecodeValueError::Truncated { at: self.at }
        }
    }

    fn value(&mut self) -> Result<ValueEvent<'a>, DecodeValueError> {
        self.next = ExpectedToken::CommaOrEnd;
        match self.peek() {
            Some(b'"') => self.text().map(ValueEvent::Text),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b'[') => self.begin(OpenJsonContainer::List, ValueEvent::ListBegins),
            Some(b'{') => match self.reserved()? {
                Some(event) => Ok(event),
                None => self.begin(OpenJsonContainer::Map, ValueEvent::MapBegins),
            },
            _ => {
                let words =
                    [("null", ValueEvent::Null), ("true", ValueEvent::Bool(true)), ("false", ValueEvent::Bool(false))];
                let word = words.into_iter().find(|(word, _)| self.rest().starts_with(word.as_bytes()));
                let (word, event) = word.ok_or_else(|| self.unexpected("a JSON value"))?;
                self.at += word.len();
                Ok(event)
            }
        }
    }

    fn begin(&mut self, open: OpenJsonContainer, event: ValueEvent<'a>) -> Result<ValueEvent<'a>, DecodeValueError> {
        if self.open.len() == DEPTH_MAX {
            return Err(DecodeValueError::TooDeep { at: self.at });
        }
        self.at += 1;
        self.open.push(open);
        self.next = ExpectedToken::FirstOrEnd;
        Ok(event)
    }

    /// Parses the map at the current position as a dag-json link or bytes value. Returns `None`, consuming nothing, for
    /// an ordinary map.
    fn reserved(&mut self) -> Result<Option<ValueEvent<'a>>, DecodeValueError> {
        let start = self.at;
        let mut has_escapes = false;
        match self.link_or_bytes(&mut has_escapes) {
            Ok(None) => {}
            // Treat a malformed link or bytes value with an escaped key as an ordinary map. Releases before 0.5.0 read
            // all maps with escaped keys that way, and their blocks must stay readable.
            Err(_) if has_escapes => {}
            read => return read,
        }
        self.at = start;
        Ok(None)
    }

    fn link_or_bytes(&mut self, has_escapes: &mut bool) -> Result<Option<ValueEvent<'a>>, DecodeValueError> {
        if self.maps == JsonMapParsingMode::WithLinks && self.accepts(b'{') && self.accepts_name(SLASH, has_escapes) {
            let at = self.at;
            if self.peek() == Some(b'"') {
                let cid = self.text()?;
                self.expect(b'}', "the end of a link")?;
                let cid = ParsedCid::from_text(&cid).map_err(|source| DecodeValueError::Link { at, source })?;
                return Ok(Some(ValueEvent::Link(cid)));
            }
            if self.accepts(b'{') && self.accepts_name(BYTES, has_escapes) && self.peek() == Some(b'"') {
                let at = self.at;
                let base64 = self.text()?;
                self.expect(b'}', "the end of bytes")?;
                self.expect(b'}', "the end of bytes")?;
                // Strip base64 padding: it isn't canonical, but Kubo accepts it.
                let bytes = Base::Base64.decode(base64.trim_end_matches('='));
                let bytes = bytes.map_err(|_| DecodeValueError::Unexpected { at, expected: "bytes in base64" })?;
                return Ok(Some(ValueEvent::Bytes(Cow::Owned(bytes))));
            }
        }
        Ok(None)
    }

    /// Consumes the map key `known` and its colon, and returns whether they came next. The key may contain escapes:
    /// some encoders write `/` as `\/`.
    fn accepts_name(&mut self, known: &str, has_escapes: &mut bool) -> bool {
        // Fast path: don't parse a key whose first byte is neither an escape nor the first byte of `known`. This saves
        // parsing most keys twice.
        let may_be_known = self.peek() == Some(b'"')
            && self.rest().get(1).is_some_and(|first| *first == b'\\' || known.as_bytes().first() == Some(first));
        let start = self.at;
        if !may_be_known || !self.text().is_ok_and(|name| name == known) {
            return false;
        }
        *has_escapes |= self.at - start != known.len() + 2;
        self.accepts(b':')
    }

    fn number(&mut self) -> Result<ValueEvent<'a>, DecodeValueError> {
        let at = self.at;
        let is_part = |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
        let length = self.rest().iter().take_while(|byte| is_part(byte)).count();
        let digits = self.rest().get(..length).and_then(|digits| core::str::from_utf8(digits).ok()).unwrap_or_default();
        self.at += length;
        if !is_json_number(digits) {
            return Err(DecodeValueError::Unexpected { at, expected: "a JSON number" });
        }
        if digits.contains(['.', 'e', 'E']) {
            let float = digits.parse().ok().filter(|float: &f64| float.is_finite());
            return float
                .map(ValueEvent::Float)
                .ok_or(DecodeValueError::Forbidden { at, found: "a float beyond 64 bits" });
        }
        let integer = digits.parse().ok().filter(|integer| INTEGERS.contains(integer));
        integer
            .map(ValueEvent::Integer)
            .ok_or(DecodeValueError::Forbidden { at, found: "a whole number beyond 64 bits" })
    }

    /// Reads a quoted string.
    fn text(&mut self) -> Result<Cow<'a, str>, DecodeValueError> {
        self.expect(b'"', "text in quotes")?;
        let mut text = Cow::Borrowed("");
        loop {
            let at = self.at;
            let length = self.rest().iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | 0..=0x1f)).count();
            let plain = self.rest().get(..length).unwrap_or_default();
            let plain = self.invalid_text.read(plain).ok_or(DecodeValueError::Text { at })?;
            self.at += length;
            if text.is_empty() {
                text = plain;
            } else {
                text.to_mut().push_str(&plain);
            }
            match self.rest().first() {
                Some(b'"') => {
                    self.at += 1;
                    return Ok(text);
                }
                Some(b'\\') => {
                    self.at += 1;
                    text.to_mut().push(self.escaped()?);
                }
                _ => return Err(self.unexpected("no control characters in text")),
            }
        }
    }

    /// Parses the escape sequence after a backslash, and returns its character.
    fn escaped(&mut self) -> Result<char, DecodeValueError> {
        let escape = self.rest().first().copied();
        let character = match escape {
            Some(b'"') => '"',
            Some(b'\\') => '\\',
            Some(b'/') => '/',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode(),
            _ => return Err(self.unexpected("a JSON escape")),
        };
        self.at += 1;
        Ok(character)
    }

    /// Reads a Unicode escape of one or two groups of four hexadecimal digits, starting at the first `u`.
    fn unicode(&mut self) -> Result<char, DecodeValueError> {
        let at = self.at;
        let unit = |digits: Option<&[u8]>| {
            let digits = digits.filter(|digits| digits.iter().all(u8::is_ascii_hexdigit));
            digits.and_then(|digits| u16::from_str_radix(core::str::from_utf8(digits).ok()?, 16).ok())
        };
        let first = unit(self.rest().get(1..5)).ok_or_else(|| self.unexpected("four hexadecimal digits"))?;
        self.at += 5;
        let is_pair = (0xd800..0xdc00).contains(&first) && self.rest().starts_with(b"\\u");
        let second = if is_pair { unit(self.rest().get(2..6)) } else { None };
        let units = [first].into_iter().chain(second);
        let character = char::decode_utf16(units).next().and_then(Result::ok);
        self.at += if is_pair && character.is_some() { 6 } else { 0 };
        character.or(self.invalid_text.replacement()).ok_or(DecodeValueError::Text { at })
    }
}

impl<'a> EventReader<'a> for JsonReader<'a> {
    fn next_event(&mut self) -> Result<Option<ValueEvent<'a>>, DecodeValueError> {
        let Some(open) = self.open.last().copied() else {
            return match (self.next, self.peek()) {
                (ExpectedToken::Value, _) => self.value().map(Some),
                (_, None) => Ok(None),
                (_, Some(_)) => Err(DecodeValueError::Trailing { at: self.at }),
            };
        };
        if self.next != ExpectedToken::Value {
            let end = match open {
                OpenJsonContainer::List => b']',
                OpenJsonContainer::Map => b'}',
            };
            if self.accepts(end) {
                self.open.pop();
                self.next = ExpectedToken::CommaOrEnd;
                return Ok(Some(ValueEvent::Ends));
            }
            if self.next == ExpectedToken::CommaOrEnd {
                self.expect(b',', "a comma, or the end of the list or map")?;
            }
            if open == OpenJsonContainer::Map {
                self.peek();
                let name = self.text()?;
                self.expect(b':', "a colon after the key")?;
                self.next = ExpectedToken::Value;
                return Ok(Some(ValueEvent::Name(name)));
            }
        }
        self.value().map(Some)
    }

    fn at(&self) -> usize {
        self.at
    }
}

/// Whether `digits` follow the grammar of JSON: no zeros in front, digits on both sides of the point.
fn is_json_number(digits: &str) -> bool {
    let digits = digits.strip_prefix('-').unwrap_or(digits);
    let (mantissa, exponent) = digits.split_once(['e', 'E']).map_or((digits, None), |(m, e)| (m, Some(e)));
    let (whole, fraction) = mantissa.split_once('.').map_or((mantissa, None), |(w, f)| (w, Some(f)));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_digits(whole)
        && (whole == "0" || !whole.starts_with('0'))
        && fraction.is_none_or(is_digits)
        && exponent.is_none_or(|exponent| is_digits(exponent.strip_prefix(['+', '-']).unwrap_or(exponent)))
}

/// The integers that dag-cbor can represent.
const INTEGERS: core::ops::RangeInclusive<i128> = -(1 << 64)..=(1 << 64) - 1;

/// The map key that marks a link or bytes.
const SLASH: &str = "/";

/// The inner map key that marks bytes.
const BYTES: &str = "bytes";
