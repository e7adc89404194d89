//! Cuts a text of any length into JSON objects, so that a broken object spoils no other.

use std::io::{self, BufReader, ErrorKind, Read};
use std::iter::{self, Peekable};

/// The objects of a text in UTF-8 or UTF-16: one after the other or in an array, each in one line or in many.
///
/// A line of other text is an item too, and so is the missing end of an array. The caller's parser refuses those.
pub(crate) struct JsonObjects<'a> {
    bytes: Peekable<Box<dyn Iterator<Item = io::Result<u8>> + 'a>>,
    line: u64,
    is_in_array: bool,
}

impl<'a> JsonObjects<'a> {
    pub(crate) fn new(mut source: impl Read + 'a) -> io::Result<Self> {
        let mut start = Vec::new();
        source.by_ref().take(2).read_to_end(&mut start)?;
        let bytes = BufReader::new(io::Cursor::new(start.clone()).chain(source)).bytes();
        let bytes: Box<dyn Iterator<Item = io::Result<u8>> + 'a> = match start.as_slice() {
            [0xff, 0xfe] | [1..=0x7f, 0] => Box::new(from_utf16(bytes, u16::from_le_bytes)),
            [0xfe, 0xff] | [0, 1..=0x7f] => Box::new(from_utf16(bytes, u16::from_be_bytes)),
            _ => Box::new(bytes),
        };
        Ok(Self { bytes: bytes.peekable(), line: 1, is_in_array: false })
    }

    /// The next item, cut to [`OBJECT_BYTES_MAX`], with the number of its first line.
    pub(crate) fn next(&mut self) -> io::Result<Option<(u64, Vec<u8>)>> {
        let first = loop {
            match self.byte()? {
                None => return Ok(std::mem::take(&mut self.is_in_array).then(|| (self.line, Vec::new()))),
                Some(bracket @ (b'[' | b']')) => self.is_in_array = bracket == b'[',
                // The last three make a byte order mark.
                Some(b' ' | b'\t' | b'\n' | b',' | 0xef | 0xbb | 0xbf) => {}
                Some(first) => break first,
            }
        };
        let (line, mut text) = (self.line, vec![first]);
        let (mut depth, mut is_quoted, mut is_escaped) = (1_u64, false, false);
        while 0 < depth
            && let Some(byte) = self.byte()?
        {
            match byte {
                b'\n' if first != b'{' || is_quoted || matches!(self.bytes.peek(), Some(Ok(b'{'))) => break,
                _ if first != b'{' || is_escaped => is_escaped = false,
                b'\\' => is_escaped = true,
                b'"' => is_quoted = !is_quoted,
                b'{' if !is_quoted => depth += 1,
                b'}' if !is_quoted => depth -= 1,
                _ => {}
            }
            if text.len() < OBJECT_BYTES_MAX {
                text.push(byte);
            }
        }
        Ok(Some((line, text)))
    }

    /// The next byte, with LF for each kind of line end.
    fn byte(&mut self) -> io::Result<Option<u8>> {
        let mut byte = self.bytes.next().transpose()?;
        if byte == Some(b'\r') {
            self.bytes.next_if(|next| matches!(next, Ok(b'\n')));
            byte = Some(b'\n');
        }
        self.line += u64::from(byte == Some(b'\n'));
        Ok(byte)
    }
}

fn from_utf16(
    mut bytes: impl Iterator<Item = io::Result<u8>>,
    unit: fn([u8; 2]) -> u16,
) -> impl Iterator<Item = io::Result<u8>> {
    let mut next_unit = move || -> io::Result<Option<u16>> {
        Ok(bytes.next().transpose()?.zip(bytes.next().transpose()?).map(|pair| unit(pair.into())))
    };
    let mut next_letter = move || -> io::Result<Option<char>> {
        let first = next_unit()?;
        let second = if matches!(first, Some(0xd800..0xdc00)) { next_unit()? } else { None };
        let letter = char::decode_utf16(first.into_iter().chain(second)).next().transpose();
        letter.map_err(|_| io::Error::new(ErrorKind::InvalidData, "the input is not UTF-8 or UTF-16 text"))
    };
    iter::from_fn(move || next_letter().transpose()).flat_map(|letter| {
        let mut bytes = [0; 4];
        let length = letter.as_ref().map_or(0, |letter| letter.encode_utf8(&mut bytes).len());
        bytes.into_iter().take(length).map(Ok).chain(letter.err().map(Err))
    })
}

pub(crate) const OBJECT_BYTES_MAX: usize = 256 << 10;
