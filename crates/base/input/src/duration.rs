//! Parses durations.

use std::time::Duration;

use jiff::SpanRelativeTo;
use jiff::fmt::friendly::SpanParser;

use crate::error::ParseError;
use crate::value;

/// Parses durations such as `250ms`, `1h30m`, `1.5h`, `7d` and `2 weeks`. Only `0` needs no unit.
///
/// # Errors
/// The text has another format, such as months, or `5m7d`, whose minutes may be meant as months.
pub fn parse(text: &str) -> Result<Duration, ParseError> {
    match value::clean(text) {
        "0" => Ok(Duration::ZERO),
        // Refuse commas and colons: `1,500s` and `12:00:00` are ambiguous.
        text if text.contains([',', ':']) => Err(FORM),
        text => {
            let span = SpanParser::new().parse_span(text).map_err(|_| FORM)?;
            let length = span.to_duration(SpanRelativeTo::days_are_24_hours()).map_err(|_| CALENDAR)?;
            length.try_into().map_err(|_| FORM)
        }
    }
}

/// Parses a duration as a number of `unit`s, which is also the unit of a bare number: with seconds, both `120` and `2m`
/// give 120.
///
/// # Errors
/// As [`parse`], or the duration is no whole number of `unit`.
pub fn parse_in(text: &str, unit: Duration) -> Result<u64, ParseError> {
    if let Ok(count) = value::clean(text).parse() {
        return Ok(count);
    }
    let span = parse(text)?.as_nanos();
    if span.checked_rem(unit.as_nanos()) != Some(0) {
        return Err(too_fine(unit));
    }
    (span / unit.as_nanos()).try_into().map_err(|_| ParseError("the duration is too long"))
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

const FORM: ParseError =
    ParseError("expected a duration such as 90s, 1h30m or 7d: lower case, larger units first, m for minutes");
const CALENDAR: ParseError = ParseError("months and years vary in length: write days, such as 180d");
