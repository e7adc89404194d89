//! Sizes in bytes.

use bytesize::{ByteSize, ParseOptions, UnitSystem};

use crate::error::ParseError;
use crate::value;

/// Parses sizes such as `262144`, `256KiB`, `100Gi` and `1.5 TB`, in any case.
///
/// `K`, `Ki` and `KiB` are 1,024 bytes, `KB` is 1,000, and so on up to `E`. A fraction of a byte is dropped.
///
/// # Errors
/// The text has another format, or the size doesn't fit into 64 bits.
pub fn parse(text: &str) -> Result<u64, ParseError> {
    let text = value::clean(text);
    let size = ParseOptions::default().short_units(UnitSystem::Iec).parse(text).map_err(|_| FORM)?;
    let has_prefix = text.contains(|letter: char| letter.is_alphabetic() && !matches!(letter, 'b' | 'B'));
    match size.as_u64() {
        // Refuse a decimal point without a unit prefix: in some locales, `1.000` means a thousand.
        _ if text.contains('.') && !has_prefix => Err(FORM),
        // Reject a nonzero size that would be rounded down to zero bytes, because zero often means "off".
        0 if text.contains(|digit| matches!(digit, '1'..='9')) => Err(FORM),
        // Detect an overflow: the parsing library saturates instead of reporting it.
        u64::MAX if text.parse::<u64>().is_err() => {
            Err(ParseError("the size is too large for a 64-bit number of bytes"))
        }
        bytes => Ok(bytes),
    }
}

/// Formats sizes as `17 B`, `2.5 KiB` or `1.2 GiB`.
#[must_use]
pub fn human(bytes: u64) -> String {
    ByteSize::b(bytes).display().iec().to_string()
}

const FORM: ParseError = ParseError("expected a number of bytes, such as 262144, 256KiB or 1.5GB");
