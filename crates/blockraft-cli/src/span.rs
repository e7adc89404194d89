//! Prints dates and spans of time.

use blockraft_input::date;

/// Formats spans as `17s`, `2m05s`, `3h20m` or `4d07h`.
pub(crate) fn human(seconds: u64) -> String {
    match seconds {
        0..=59 => format!("{seconds}s"),
        60..=3_599 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        3_600..=86_399 => format!("{}h{:02}m", seconds / 3_600, seconds % 3_600 / 60),
        _ => format!("{}d{:02}h", seconds / 86_400, seconds % 86_400 / 3_600),
    }
}

/// Formats seconds since 1970 as RFC 3339.
pub(crate) fn utc(time: u64) -> String {
    date::rfc3339(i128::from(time) * 1_000_000_000).unwrap_or_else(|| "after 9999-12-31".to_owned())
}
