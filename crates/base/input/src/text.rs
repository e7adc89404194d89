//! Reads text files in the encodings and line endings that editors and shells produce.

use std::borrow::Cow;
use std::io::{self, ErrorKind, Read};

use encoding_rs::UTF_8;

/// Reads a text as [`decode`] does, and turns CRLF and CR into LF.
///
/// A byte order mark at the start of a later line is dropped too: in concatenated certificate files, a PEM parser would
/// otherwise skip the certificate that follows it.
///
/// # Errors
/// Those of `source` and [`decode`]; [`ErrorKind::FileTooLarge`] beyond `bytes_max`.
pub fn read(source: impl Read, bytes_max: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    if bytes_max < source.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)? as u64 {
        return Err(io::Error::new(ErrorKind::FileTooLarge, format!("too long: more than {bytes_max} bytes")));
    }
    Ok(decode(&bytes)?.replace("\r\n", "\n").replace('\r', "\n").replace("\n\u{feff}", "\n"))
}

/// Decodes UTF-8, or UTF-16 that begins with a byte order mark, and drops the mark.
///
/// # Errors
/// [`ErrorKind::InvalidData`] for invalid bytes, and for NUL, which UTF-16 without a mark is full of.
pub fn decode(bytes: &[u8]) -> io::Result<Cow<'_, str>> {
    let (text, _, has_errors) = UTF_8.decode(bytes);
    let Some(offset) = text.find(if has_errors { char::REPLACEMENT_CHARACTER } else { '\0' }) else { return Ok(text) };
    Err(undecodable(text.bytes().take(offset).filter(|byte| *byte == b'\n').count() as u64 + 1))
}

/// The error for a line with invalid bytes.
#[must_use]
pub fn undecodable(line: u64) -> io::Error {
    let advice = "is neither UTF-8 nor UTF-16 with a byte order mark: save the file as UTF-8";
    io::Error::new(ErrorKind::InvalidData, format!("line {line} {advice}"))
}

/// A maximum size in bytes for reading a text file, ample for keys, certificate bundles and settings.
pub const BYTES_MAX: u64 = 16 << 20;
