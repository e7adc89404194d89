//! Spans of time.

use std::time::Duration;

use crate::error::ParseError;
use crate::{decimal, value};

/// Parses durations such as `250ms`, `1h30m`, `1.5h`, `7d` and `2 weeks`. Only `0` needs no unit.
///
/// # Errors
/// Another form, or more seconds than 64 bits hold.
pub fn parse(text: &str) -> Result<Duration, ParseError> {
    let mut rest = value::clean(text);
    if rest == "0" {
        return Ok(Duration::ZERO);
    }
    let mut sum = None;
    while !rest.is_empty() {
        let (number, tail) = decimal::split(rest);
        let (unit, tail) = tail.split_at(tail.find(|c: char| !c.is_alphabetic()).unwrap_or(tail.len()));
        if unit == "M" && sum.is_none() {
            return Err(ParseError("M may mean minutes or months: write m for minutes, or d for days"));
        }
        let part = nanoseconds(unit).and_then(|unit| decimal::times(number, unit)).ok_or(FORM)?;
        (sum, rest) = (Some(part.saturating_add(sum.unwrap_or(0))), tail.trim_start());
    }
    let sum = sum.ok_or(FORM)?;
    Ok(Duration::new((sum / SECOND).try_into().map_err(|_| TOO_LONG)?, (sum % SECOND) as u32))
}

/// Parses the time until an expiry, where minutes must not be mistaken for months.
///
/// # Errors
/// As [`parse`], or a smaller unit comes before a larger one, as in `5m7d`.
pub fn parse_lifetime(text: &str) -> Result<Duration, ParseError> {
    let units = text.split(|c: char| !c.is_alphabetic());
    let is_calendar =
        |unit: &str| matches!(unit.to_ascii_lowercase().trim_end_matches('s'), "mo" | "month" | "y" | "year");
    if units.clone().any(is_calendar) {
        return Err(ParseError("months and years vary in length: write days, such as 180d"));
    }
    let span = parse(text)?;
    if !units.filter_map(nanoseconds).is_sorted_by(|first, second| second <= first) {
        return Err(ParseError("write larger units first, as in 7d5m, where m means minutes"));
    }
    Ok(span)
}

/// Parses a duration for an option that counts in `unit`: with seconds, both `120` and `2m` give 120.
///
/// # Errors
/// As [`parse`], or the duration is no whole number of `unit`.
pub fn parse_in(text: &str, unit: Duration) -> Result<u64, ParseError> {
    let count = match decimal::split(value::clean(text)) {
        (number, "") if !number.contains('.') => decimal::times(number, 1).ok_or(FORM)?,
        _ => match parse(text)?.as_nanos() {
            span if span.checked_rem(unit.as_nanos()) == Some(0) => span / unit.as_nanos(),
            _ => return Err(too_fine(unit)),
        },
    };
    count.try_into().map_err(|_| TOO_LONG)
}

fn too_fine(unit: Duration) -> ParseError {
    ParseError(match unit.as_millis() {
        1 => "expected whole milliseconds",
        1_000 => "expected whole seconds",
        3_600_000 => "expected whole hours",
        86_400_000 => "expected whole days",
        _ => "expected a whole number of the option's unit",
    })
}

fn nanoseconds(unit: &str) -> Option<u128> {
    Some(match unit.to_ascii_lowercase().as_str() {
        "ns" => 1,
        "us" | "\u{b5}s" | "\u{3bc}s" => 1_000,
        "ms" => 1_000_000,
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600 * SECOND,
        "d" | "day" | "days" => 86_400 * SECOND,
        "w" | "week" | "weeks" => 604_800 * SECOND,
        _ => return None,
    })
}

const SECOND: u128 = 1_000_000_000;
const FORM: ParseError = ParseError("expected a time such as 90s, 5m, 1h30m or 7d");
const TOO_LONG: ParseError = ParseError("the time is too long");
