//! The expiry of pins, as users type it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use blockraft_blocks::Cid;
use blockraft_input::{date, duration};

use crate::span;

/// Milliseconds since 1970; `None` for never.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expiry(pub(crate) Option<u64>);

/// Parses `never`, a date, or a duration from now.
pub(crate) fn parse(text: &str) -> Result<Expiry, String> {
    parse_at(text, SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn parse_at(text: &str, now: Duration) -> Result<Expiry, String> {
    if text.trim().eq_ignore_ascii_case("never") {
        return Ok(Expiry(None));
    }
    let time = match (date::parse(text), duration::parse_lifetime(text)) {
        (Ok((seconds, nanoseconds)), _) => Duration::new(u64::try_from(seconds).unwrap_or(0), nanoseconds),
        // A number alone may mean a year, days or a Unix time.
        (_, Ok(span)) if text.trim().ends_with(char::is_alphabetic) => now.saturating_add(span),
        (_, Err(error))
            if text.trim().starts_with(char::is_numeric)
                && text.contains(char::is_alphabetic)
                && !text.contains(['-', ':']) =>
        {
            return Err(error.to_string());
        }
        _ => return Err("expected a duration such as 30d, a date such as 2030-01-31T12:00:00Z, or never".to_owned()),
    };
    if time <= now {
        return Err("the time has passed, by this machine's clock; a date without an offset is in UTC".to_owned());
    }
    let time = u64::try_from(time.as_millis()).ok().filter(|time| *time < YEAR_10000);
    time.map(|time| Expiry(Some(time))).ok_or_else(|| "the time is beyond the year 9999; write never".to_owned())
}

/// Says when a pin expires, so that a mistaken unit is noticed.
pub(crate) fn told(cid: &Cid, time: u64) -> String {
    let left = Duration::from_millis(time).saturating_sub(UNIX_EPOCH.elapsed().unwrap_or_default());
    format!("The pin of {cid} expires in {}, at {}.", span::human(left.as_secs()), span::utc(time / 1_000))
}

/// The warning for `--expires` on a pin that already exists.
pub(crate) fn only_extended(cid: &Cid) -> String {
    format!(
        "{cid} was already pinned, and --expires never shortens a pin's lifetime. Use `blockraft pin expire` for that"
    )
}

/// What `status`, a restore and a forced recovery say while `pin_expiry_paused` is on.
pub(crate) const PAUSED: &str = "pin expiry is paused. A restored or recovered cluster may lack the latest renewals: \
    list overdue pins with `blockraft pin ls --overdue`, renew them with `blockraft pin expire 30d --overdue`, then \
    resume with `blockraft config set pin_expiry_paused false`, which unpins all that are still overdue";

const YEAR_10000: u64 = 253_402_300_800_000;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;

    use super::{Duration, Expiry, YEAR_10000, parse_at};

    #[test]
    fn an_expiry_is_a_future_time_with_a_clear_unit() {
        let parse = |text| parse_at(text, Duration::from_secs(10)).ok();
        assert_eq!(parse("2s"), Some(Expiry(Some(12_000))));
        assert_eq!(parse("1970-01-02"), Some(Expiry(Some(86_400_000))));
        assert_eq!(parse("Never"), Some(Expiry(None)));
        assert_eq!(["2030", "0s", "1970-01-01", "1969-01-01", "", "9999999d"].map(parse), [None; 6]);
        assert_eq!(parse("1d5m"), Some(Expiry(Some(86_710_000))));
        for (text, advice) in
            [("5m7d", "larger units first"), ("6M", "minutes or months"), ("3 months", "180d"), ("1y", "180d")]
        {
            assert!(parse_at(text, Duration::ZERO).unwrap_err().contains(advice), "{text}");
        }
    }

    #[test]
    fn mutated_expiries_lie_between_now_and_the_year_10000() {
        check_parser(&["Never", "1d5m", "1.5h", "9999-12-31T23:59:59.9Z", "1970-01-02 00:00+01"], |bytes| {
            let expiry = parse_at(&String::from_utf8_lossy(bytes), Duration::from_secs(10));
            expiry.inspect(|Expiry(time)| assert!(time.is_none_or(|time| (10_000..YEAR_10000).contains(&time)))).is_ok()
        });
    }
}
