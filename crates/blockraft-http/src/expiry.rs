//! The expiry that a request gives its pins.

use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_input::date;

/// Parses a future time into milliseconds since 1970. The error names the option or key `name`.
pub(crate) fn parse(name: &str, text: &str) -> Result<u64, String> {
    let (seconds, nanoseconds) = date::parse(text).map_err(|error| format!("{name}: {error}"))?;
    let time = u64::try_from(seconds).unwrap_or(0) * 1_000 + u64::from(nanoseconds.div_ceil(1_000_000));
    if u128::from(time) <= SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() {
        return Err(format!("{name}: the time has passed, by this node's clock; send a later one"));
    }
    Ok(time)
}

/// The option of the RPC.
pub(crate) const OPTION: &str = "expire-at";

/// The key in the `meta` of an order.
pub(crate) const META_KEY: &str = "blockraft.expires";
