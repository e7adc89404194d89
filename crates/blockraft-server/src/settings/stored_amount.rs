//! The format of the durations and sizes that a cluster stores among its settings.
//!
//! A cluster stores a value as it was typed, and members of every release must read the same number from it. So this
//! format is fixed, and is independent of the libraries that parse files and flags. Unlike them, it also accepts
//! `1.5d`, `30m1H` and `1_000k`.

use blockraft_input::value;

/// Converts a stored duration or size to a plain number of seconds or bytes. Other settings are returned unchanged.
///
/// An invalid duration or size becomes the empty string, which the setting's parser then rejects with its usual
/// message.
pub(super) fn plain(key: &str, text: &str) -> String {
    let amount = if key.ends_with("_seconds") {
        seconds(value::clean(text))
    } else if key.ends_with("_bytes_per_second") {
        bytes(value::clean(text))
    } else {
        return text.to_owned();
    };
    amount.map(|amount| amount.to_string()).unwrap_or_default()
}

fn seconds(mut text: &str) -> Option<u128> {
    if let (number, "") = split(text) {
        return times(number, 1).filter(|_| !number.contains('.'));
    }
    let mut sum = None;
    while !text.is_empty() {
        let (number, rest) = split(text);
        let (unit, rest) = rest.split_at(rest.find(|c: char| !c.is_alphabetic()).unwrap_or(rest.len()));
        let nanoseconds = match unit.to_ascii_lowercase().as_str() {
            // Reject an upper-case `M` as the first unit, because it may mean months or minutes.
            _ if unit == "M" && sum.is_none() => return None,
            "ns" => 1,
            "us" | "\u{b5}s" | "\u{3bc}s" => 1_000,
            "ms" => 1_000_000,
            "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
            "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3_600 * SECOND,
            "d" | "day" | "days" => 86_400 * SECOND,
            "w" | "week" | "weeks" => 604_800 * SECOND,
            _ => return None,
        };
        sum = Some(times(number, nanoseconds)?.checked_add(sum.unwrap_or(0))?);
        text = rest.trim_start();
    }
    sum.filter(|sum| sum.is_multiple_of(SECOND)).map(|sum| sum / SECOND)
}

fn bytes(text: &str) -> Option<u128> {
    let (number, unit) = split(text);
    let unit = match unit.to_ascii_lowercase().as_str() {
        "" | "b" | "byte" | "bytes" => (!number.contains('.')).then_some(1),
        unit => (1..).zip("kmgtp".chars()).find_map(|(power, prefix)| match unit.strip_prefix(prefix)? {
            "" | "i" | "ib" => Some(1_024_u128.pow(power)),
            "b" => Some(1_000_u128.pow(power)),
            _ => None,
        }),
    };
    times(number, unit?)
}

/// Splits a text after its leading number.
fn split(text: &str) -> (&str, &str) {
    let text = text.strip_prefix('+').unwrap_or(text);
    let (number, rest) = text.split_at(text.find(|c| !matches!(c, '0'..='9' | '_' | '.')).unwrap_or(text.len()));
    (number, rest.trim_start())
}

/// Multiplies the decimal `number` by `unit`, rounding down.
fn times(number: &str, unit: u128) -> Option<u128> {
    let number = number.replace('_', "");
    let (whole, fraction) = number.split_once('.').unwrap_or((&number, ""));
    let digit = |c: char| Some(u128::from(c.to_digit(10)?) * unit);
    let above = whole.chars().try_fold(0_u128, |sum, c| sum.checked_mul(10)?.checked_add(digit(c)?))?;
    let below = fraction.chars().try_rfold(0, |sum, c| Some((sum + digit(c)?) / 10))?;
    above.checked_add(below).filter(|_| number.contains(|c: char| c.is_ascii_digit()))
}

const SECOND: u128 = 1_000_000_000;

#[cfg(test)]
mod tests {
    use crate::settings::shared::{EffectiveSettings, checked};

    /// Applies one cluster-wide setting, and returns the resulting settings as text.
    fn read(key: &str, text: &str) -> Vec<String> {
        let (shared, problems) = EffectiveSettings::default().under(&[(key.to_owned(), text.to_owned())].into());
        assert!(problems.is_empty(), "{text}: {problems:?}");
        shared.unusual().into_values().collect()
    }

    #[test]
    fn a_stored_value_keeps_its_meaning() {
        for text in ["129_600", "36h", "1.5d", "12h1d", "1D 12H", "0.5 days 24hrs", "'+2_160m'", "35.5h30M"] {
            assert_eq!(read("bucket_scrub_period_seconds", text), ["129600"]);
        }
        for text in ["1536000", "1_500KiB", "+1500k", "1.536 MB", "1536000 bytes"] {
            assert_eq!(read("bucket_scrub_bytes_per_second", text), ["1536000"]);
        }
    }

    #[test]
    fn nothing_is_stored_that_another_release_would_refuse() {
        for text in ["2wk", "5000 millis", "3M", "1.5", "1500ms", ""] {
            assert!(checked("collect_after_seconds", text).unwrap_err().contains("whole number of seconds"), "{text}");
        }
        for text in ["1EiB", "0.0001k", "1.000"] {
            assert!(checked("bucket_scrub_bytes_per_second", text).unwrap_err().contains("number of bytes"), "{text}");
        }
    }
}
