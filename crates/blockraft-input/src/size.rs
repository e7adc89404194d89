//! Sizes in bytes.

use crate::error::ParseError;
use crate::{decimal, value};

/// Parses sizes such as `262144`, `256KiB`, `100Gi` and `1.5 TB`, in any case.
///
/// `K`, `Ki` and `KiB` are 1,024 bytes, `KB` is 1,000, and so on up to `P`. A part of a byte is dropped.
///
/// # Errors
/// Another form, or more than 64 bits hold.
pub fn parse(text: &str) -> Result<u64, ParseError> {
    let (number, unit) = decimal::split(value::clean(text));
    let unit = match unit.to_ascii_lowercase().as_str() {
        // `1.000` may mean a thousand.
        "" | "b" | "byte" | "bytes" => (!number.contains('.')).then_some(1),
        unit => (1..).zip("kmgtp".chars()).find_map(|(power, prefix)| match unit.strip_prefix(prefix)? {
            "" | "i" | "ib" => Some(1_024_u128.pow(power)),
            "b" => Some(1_000_u128.pow(power)),
            _ => None,
        }),
    };
    let bytes = unit.and_then(|unit| decimal::times(number, unit));
    // Zero often means "off", so nothing is rounded to it.
    let bytes = bytes.filter(|bytes| 0 < *bytes || number.trim_matches(['0', '_', '.']).is_empty());
    let bytes = bytes.ok_or(ParseError("expected a number of bytes, such as 262144, 256KiB or 1.5GB"))?;
    bytes.try_into().map_err(|_| ParseError("more bytes than fit into 64 bits"))
}

/// Formats sizes as `17 B`, `2.5 KiB` or `1.2 GiB`.
#[must_use]
pub fn human(bytes: u64) -> String {
    let mut amount = bytes as f64;
    let mut unit = "B";
    for next in ["KiB", "MiB", "GiB", "TiB"] {
        if amount < 1_024.0 {
            break;
        }
        amount /= 1_024.0;
        unit = next;
    }
    if unit == "B" { format!("{bytes} B") } else { format!("{amount:.1} {unit}") }
}
