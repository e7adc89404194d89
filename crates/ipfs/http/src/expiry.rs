//! Parses the expiry time that a request sets for its pins.

use blockraft_input::{date, duration};
use blockraft_node::{ClusterTime, PinRequest};

/// Computes a pin's expiry time from the values of the RPC's [`OPTIONS`].
pub(crate) fn of_options(at: Option<&str>, within: Option<&str>, now: ClusterTime) -> Result<Option<u64>, String> {
    let [at_name, in_name] = OPTIONS;
    match (at, within) {
        (None, None) => Ok(None),
        (Some(_), Some(_)) => Err(format!("send either {at_name} or {in_name}")),
        // Restore the `+` of a time zone offset: in a query string, an unescaped `+` decodes to a space.
        (Some(text), None) => match text.rsplit_once(' ').filter(|_| date::parse(text).is_err()) {
            Some((time, offset)) => parse(at_name, &format!("{time}+{offset}"), now).map(Some),
            None => parse(at_name, text, now).map(Some),
        },
        (None, Some(text)) => {
            let span = duration::parse(text).map_err(|error| format!("{in_name}: {error}"))?;
            let time = Some(now.expiry_after(span)).filter(|time| !span.is_zero() && *time < YEAR_10000);
            time.map(Some).ok_or_else(|| format!("{in_name}: the duration must be above 0 and end by the year 9999"))
        }
    }
}

/// Parses a future time into milliseconds since 1970. The error names the option or key `name`.
pub(crate) fn parse(name: &str, text: &str, now: ClusterTime) -> Result<u64, String> {
    let (seconds, nanoseconds) = date::parse(text).map_err(|error| format!("{name}: {error}"))?;
    let time = u64::try_from(seconds).unwrap_or(0) * 1_000 + u64::from(nanoseconds.div_ceil(1_000_000));
    if time <= now.now() {
        return Err(format!("{name}: the time has passed, by the cluster's clocks; send a later one"));
    }
    Ok(time)
}

/// The RPC options that set a pin's expiry.
pub(crate) const OPTIONS: [&str; 2] = ["expire-at", "expire-in"];

/// The key in a pin request's `meta` that sets the expiry.
pub(crate) const META_KEY: &str = PinRequest::EXPIRY_KEY;

const YEAR_10000: u64 = 253_402_300_800_000;
