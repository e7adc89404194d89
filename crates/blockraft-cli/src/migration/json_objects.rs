//! Splits a text of any length into JSON objects, so that a malformed object doesn't affect the others.

use std::io::{self, BufReader, Read};
use std::iter::Peekable;

use blockraft_input::text;
use encoding_rs::Encoding;
use encoding_rs_io::DecodeReaderBytesBuilder;

/// Reads JSON objects from a text. They may follow each other or be in an array, and each may span one or many lines.
///
/// The text is UTF-8, or UTF-16 with a byte order mark.
///
/// A line that isn't an object is returned as an item too, and so is a missing closing bracket of the array. The
/// caller's parser rejects those items.
pub(crate) struct JsonObjectReader<'a> {
    bytes: Peekable<io::Bytes<BufReader<Box<dyn Read + 'a>>>>,
    is_utf16: bool,
    line: u64,
    is_in_array: bool,
}

impl<'a> JsonObjectReader<'a> {
    pub(crate) fn new(mut source: impl Read + 'a) -> io::Result<Self> {
        let mut start = Vec::new();
        source.by_ref().take(2).read_to_end(&mut start)?;
        let is_utf16 = Encoding::for_bom(&start).is_some();
        let source = io::Cursor::new(start).chain(source);
        let decoded: Box<dyn Read + 'a> =
            Box::new(DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(source));
        Ok(Self { bytes: BufReader::new(decoded).bytes().peekable(), is_utf16, line: 1, is_in_array: false })
    }

    /// Returns the text of the next JSON object, truncated to [`OBJECT_BYTES_MAX`], and the number of the line on which
    /// it starts.
    pub(crate) fn next(&mut self) -> io::Result<Option<(u64, Vec<u8>)>> {
        let first = loop {
            match self.byte()? {
                None => return Ok(std::mem::take(&mut self.is_in_array).then(|| (self.line, Vec::new()))),
                Some(bracket @ (b'[' | b']')) => self.is_in_array = bracket == b'[',
                Some(b' ' | b'\t' | b'\n' | b',') => {}
                Some(first) => break first,
            }
        };
        let line = self.line;
        let mut text = vec![first];
        let mut depth = 1_u64;
        let mut is_quoted = false;
        let mut is_escaped = false;
        while depth > 0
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
        // Reject invalid UTF-16, which the decoder has turned into replacement characters. Invalid UTF-8 needs no check
        // here: it passes through unchanged, and the caller's parser refuses it.
        if self.is_utf16 && String::from_utf8_lossy(&text).contains(char::REPLACEMENT_CHARACTER) {
            return Err(text::undecodable(line));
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

pub(crate) const OBJECT_BYTES_MAX: usize = 256 << 10;
