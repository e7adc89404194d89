//! Prints dates and spans of time.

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
    let (mut year, mut month, mut days) = (1970_u32, 1, time / 86_400);
    loop {
        let length = match month {
            2 => 28 + u64::from(year.is_multiple_of(if year.is_multiple_of(100) { 400 } else { 4 })),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
        if days < length || 9999 < year {
            let (day, hour, minute, second) = (days + 1, time / 3_600 % 24, time / 60 % 60, time % 60);
            return format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z");
        }
        (year, month, days) = (year + month / 12, month % 12 + 1, days - length);
    }
}
