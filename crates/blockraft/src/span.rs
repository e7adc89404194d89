//! Prints and parses spans of time.

use std::time::Duration;

/// Parses spans such as `90s`, `5m`, `1h30m` or `7d`.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    let seconds = |part: &str| {
        let (number, unit) = UNITS.iter().find_map(|(letter, unit)| Some((part.strip_suffix(*letter)?, unit)))?;
        u64::from(number.parse::<u32>().ok()?).checked_mul(*unit)
    };
    let mut parts = text.split_inclusive(char::is_alphabetic);
    let sum = parts.try_fold(0_u64, |sum, part| sum.checked_add(seconds(part)?)).filter(|_| !text.is_empty());
    sum.map(Duration::from_secs).ok_or_else(|| "expected a time such as 90s, 5m, 1h30m or 7d".to_owned())
}

/// Formats spans as `17s`, `2m05s`, `3h20m` or `4d07h`.
pub(crate) fn human(seconds: u64) -> String {
    match seconds {
        0..=59 => format!("{seconds}s"),
        60..=3_599 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        3_600..=86_399 => format!("{}h{:02}m", seconds / 3_600, seconds % 3_600 / 60),
        _ => format!("{}d{:02}h", seconds / 86_400, seconds % 86_400 / 3_600),
    }
}

const UNITS: [(char, u64); 4] = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400)];

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_span_needs_a_unit_for_each_number() {
        for (text, seconds) in [("0s", 0), ("5m", 300), ("1h30m", 5_400), ("4d07h", 370_800)] {
            assert_eq!(parse(text).map(|span| span.as_secs()), Ok(seconds));
        }
        for text in ["", "5", "h", "1h30", "-1s", "1.5h", "5ms", "99999999999d"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
