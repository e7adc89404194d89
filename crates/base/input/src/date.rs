//! Parses and formats dates, with or without a time of day.
//!
//! Times are plain offsets from [`EPOCH`], since the range of [`jiff::Timestamp`] ends a day before
//! `9999-12-31T23:59:59Z`, which other programs write for "never".

use jiff::SignedDuration;
use jiff::civil::DateTime;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

use crate::error::ParseError;
use crate::value;

/// Parses `2030-01-31`, `2030-01-31 12:00`, `2030-01-31 12:00:00 +0100` or RFC 3339.
///
/// Returns the seconds since 1970, and the nanoseconds after them. A date without a time means the start of that day.
/// Without an offset the time is UTC, so that a text means the same on every machine.
///
/// # Errors
/// The text has another format, such as the ambiguous `01/02/2030`, or names a day that doesn't exist.
pub fn parse(text: &str) -> Result<(i64, u32), ParseError> {
    let text = value::clean(text).replace(" UTC", "Z").replace(" +", "+").replace(" -", "-");
    let time = nanoseconds(&text, Some(Offset::UTC))
        .ok_or(ParseError("expected a date such as 2030-01-31 or 2030-01-31T12:00:00Z"))?;
    Ok((time.div_euclid(SECOND) as i64, time.rem_euclid(SECOND) as u32))
}

/// Parses a time with an offset, as protocols send it, into nanoseconds since 1970.
#[must_use]
pub fn parse_rfc3339(text: &str) -> Option<i128> {
    nanoseconds(text, None)
}

/// Formats nanoseconds since 1970 as an RFC 3339 time in UTC. Returns `None` unless the year is 0 to 9999, the only
/// years that RFC 3339 can express.
#[must_use]
pub fn rfc3339(nanoseconds: i128) -> Option<String> {
    let time = EPOCH.checked_add(SignedDuration::try_from_nanos_i128(nanoseconds)?).ok()?;
    (time.year() >= 0).then(|| format!("{time}Z"))
}

fn nanoseconds(text: &str, default_offset: Option<Offset>) -> Option<i128> {
    // Refuse a date without dashes, since `20300131` may be meant as a number of seconds. Also refuse a zone such as
    // `[Europe/Paris]`, which needs a time zone database.
    let has_dashes = text.as_bytes().get(4) == Some(&b'-');
    let pieces = Pieces::parse(text).ok().filter(|pieces| has_dashes && pieces.time_zone_annotation().is_none())?;
    let offset = SignedDuration::from(pieces.to_numeric_offset().or(default_offset)?);
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    Some(local.duration_since(EPOCH).as_nanos() - offset.as_nanos())
}

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const SECOND: i128 = 1_000_000_000;
