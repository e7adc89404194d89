//! Parses the pin expiry that a user types, and converts it to a time on the cluster's clock.

use std::time::{Duration, Instant, UNIX_EPOCH};

use blockraft_blocks::Cid;
use blockraft_client::{Client, ClusterTime};
use blockraft_input::{date, duration};

use crate::exit::CommandError;
use crate::span;

/// When a pin or token expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    Never,
    /// Expires at this time, in milliseconds since 1970.
    At(u64),
    After(Duration),
}

/// An expiry time, measured by the cluster's clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpiryDeadline {
    /// The expiry time, in milliseconds since 1970.
    pub(crate) time: u64,
    /// The cluster's clock reading, in milliseconds since 1970, at the local instant `asked`.
    start: u64,
    asked: Instant,
}

impl Expiry {
    /// Converts the expiry to a deadline by the cluster's clock, and refuses a date in the past. `None` means never.
    pub(crate) async fn resolve(self, client: &Client) -> Result<Option<ExpiryDeadline>, CommandError> {
        if self == Self::Never { Ok(None) } else { self.deadline(client.cluster_time().await) }
    }

    fn deadline(self, now: ClusterTime) -> Result<Option<ExpiryDeadline>, CommandError> {
        let time = match self {
            Self::Never => return Ok(None),
            Self::At(time) if time <= now.now() => {
                let now = span::utc(now.now() / 1_000);
                return Err(CommandError::usage(format!("the expiry has passed: the cluster's time is {now}")));
            }
            Self::At(time) => time,
            Self::After(lifetime) => now.expiry_after(lifetime),
        };
        Ok(Some(ExpiryDeadline { time, start: now.now(), asked: Instant::now() }))
    }
}

impl ExpiryDeadline {
    pub(crate) fn left(self) -> Duration {
        Duration::from_millis(self.time.saturating_sub(self.start)).saturating_sub(self.asked.elapsed())
    }
}

/// Parses `never`, a date, or a duration from now.
pub(crate) fn parse(text: &str) -> Result<Expiry, String> {
    parse_at(text, UNIX_EPOCH.elapsed().unwrap_or_default())
}

fn parse_at(text: &str, now: Duration) -> Result<Expiry, String> {
    if text.trim().eq_ignore_ascii_case("never") {
        return Ok(Expiry::Never);
    }
    let (time, lifetime) = match (date::parse(text), duration::parse(text)) {
        (Ok((seconds, nanoseconds)), _) => (Duration::new(u64::try_from(seconds).unwrap_or(0), nanoseconds), None),
        // Require a unit on durations, because a bare number could mean a year, days or a Unix time.
        (_, Ok(span)) if text.trim().ends_with(char::is_alphabetic) => (now.saturating_add(span), Some(span)),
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
        return Err("the expiry is in the past, by this machine's clock; a date without an offset is in UTC".to_owned());
    }
    let time = u64::try_from(time.as_millis()).ok().filter(|time| *time < YEAR_10000);
    time.map(|time| lifetime.map_or(Expiry::At(time), Expiry::After))
        .ok_or_else(|| "the time is beyond the year 9999; write never".to_owned())
}

/// Returns a message that says when a pin expires, so that the user notices a mistyped time unit.
pub(crate) fn told(cid: &Cid, deadline: ExpiryDeadline) -> String {
    let left = deadline.left();
    let time = deadline.time;
    format!("The pin of {cid} expires in {}, at {}.", span::human(left.as_secs()), span::utc(time / 1_000))
}

/// The warning for `--expires` on a pin that already exists.
pub(crate) fn only_extended(cid: &Cid) -> String {
    format!(
        "{cid} was already pinned, and --expires never shortens a pin's lifetime. Use `blockraft pin expire` for that"
    )
}

/// The message that `status`, a restore and a forced recovery print while `pin_expiry_paused` is on.
pub(crate) const PAUSED: &str = "pin expiry is paused. A restored or recovered cluster may lack the latest renewals: \
    list overdue pins with `blockraft pin ls --overdue`, renew them with `blockraft pin expire 30d --overdue`, then \
    resume with `blockraft config set pin_expiry_paused false`, which unpins all that are still overdue";

const YEAR_10000: u64 = 253_402_300_800_000;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;

    use super::{ClusterTime, Duration, Expiry, YEAR_10000, parse_at};

    #[test]
    fn an_expiry_is_a_future_time_with_a_clear_unit() {
        let parse = |text| parse_at(text, Duration::from_secs(10)).ok();
        assert_eq!(parse("2s"), Some(Expiry::After(Duration::from_secs(2))));
        assert_eq!(parse("1970-01-02"), Some(Expiry::At(86_400_000)));
        assert_eq!(parse("Never"), Some(Expiry::Never));
        assert_eq!(["2030", "0s", "1970-01-01", "1969-01-01", "", "9999999d"].map(parse), [None; 6]);
        assert_eq!(parse("1d5m"), Some(Expiry::After(Duration::from_secs(86_700))));
        for (text, advice) in
            [("5m7d", "larger units first"), ("6M", "m for minutes"), ("3 months", "180d"), ("1y", "180d")]
        {
            assert!(parse_at(text, Duration::ZERO).unwrap_err().contains(advice), "{text}");
        }
    }

    #[test]
    fn a_late_client_counts_from_the_time_of_the_cluster() {
        let cluster = ClusterTime::of_clock(Duration::from_hours(48));
        let time = |text| parse_at(text, Duration::ZERO).unwrap().deadline(cluster).ok().flatten().map(|it| it.time);
        assert_eq!(["5m", "1970-01-04", "1970-01-02"].map(time), [Some(173_100_000), Some(259_200_000), None]);
    }

    #[test]
    fn mutated_expiries_lie_between_now_and_the_year_10000() {
        check_parser(&["Never", "1d5m", "1.5h", "9999-12-31T23:59:59.9Z", "1970-01-02 00:00+01"], |bytes| {
            let now = Duration::from_secs(10);
            let Ok(expiry) = parse_at(&String::from_utf8_lossy(bytes), now) else { return false };
            let deadline = expiry.deadline(ClusterTime::of_clock(now)).ok().flatten();
            assert!(deadline.is_none_or(|it| (10_000..YEAR_10000).contains(&it.time)));
            true
        });
    }
}
