//! Mutated sizes, durations, dates, values and text files.

use std::time::Duration;

use blockraft_test_inputs::check_parser;

use crate::{date, duration, escape, size, text, value};

#[test]
fn mutated_sizes_equal_their_number_of_bytes() {
    check_parser(&["262144", "1000 B", "1.5GB", "'100Gi'\r", ".1k", "16383 PiB"], |bytes| {
        let Ok(size) = size::parse(&String::from_utf8_lossy(bytes)) else { return false };
        assert_eq!(size::parse(&size.to_string()), Ok(size));
        assert!(size == 0 || bytes.iter().any(|byte| (b'1'..=b'9').contains(byte)));
        true
    });
}

#[test]
fn mutated_durations_mean_the_same_in_seconds() {
    check_parser(&["0", "90s", "1h30m", "\"1.5 hours\"", "2w 3d 4hrs", "1500ms", "7\u{b5}s1ns"], |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let Ok(span) = duration::parse(&text) else { return false };
        let seconds = duration::parse_in(&text, Duration::from_secs(1));
        assert_eq!(seconds.ok(), (span.subsec_nanos() == 0).then_some(span.as_secs()));
        true
    });
}

#[test]
fn mutated_dates_equal_their_time_in_utc() {
    let samples = ["2030-01-31", "2030-01-31T12:00:00Z", "'2028-02-29 23:59 UTC'", "1999-12-31t01:02:03.456-0730"];
    check_parser(&samples, |bytes| {
        let Ok((seconds, nanoseconds)) = date::parse(&String::from_utf8_lossy(bytes)) else { return false };
        // An offset can move a date out of the years that have four digits.
        if let Some(text) = date::rfc3339(i128::from(seconds) * 1_000_000_000 + i128::from(nanoseconds)) {
            assert_eq!(date::parse(&text), Ok((seconds, nanoseconds)));
        }
        true
    });
}

#[test]
fn mutated_values_give_trimmed_items_and_paths_on_one_line() {
    check_parser(&["\u{feff} 'Yes' ", "\"a\", 'b',, c", "“/srv/my data”", "./it's"], |bytes| {
        let text = String::from_utf8_lossy(bytes);
        for item in value::list(&text) {
            assert!(!item.is_empty() && item == item.trim() && !item.contains([',', '\r', '\n']), "{item:?}");
        }
        assert!(value::flag(&text).is_err() || value::clean(&text).len() <= "false".len());
        let Ok(path) = value::path(&text) else { return false };
        let path = path.to_str().unwrap();
        assert!(!path.is_empty() && text.contains(path) && !path.contains(['\r', '\n']));
        true
    });
}

#[test]
fn mutated_text_files_stay_within_the_limit_and_have_plain_line_ends() {
    let content = "\u{feff}a = \"\\\"é\" # 🦀\r\nb\rc\n";
    let utf16 = |unit: fn(u16) -> [u8; 2]| content.encode_utf16().flat_map(unit).collect::<Vec<_>>();
    check_parser(&[content.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)], |bytes| {
        let Ok(text) = text::read(bytes, 100) else { return false };
        assert!(bytes.len() <= 100 && !text.contains(['\0', '\r']));
        true
    });
}

#[test]
fn mutated_names_are_shown_without_control_characters() {
    let flag = "🏴\u{e0067}\u{e0062}\u{e0065}\u{e006e}\u{e0067}\u{e007f}";
    check_parser(&[" a\x1b[2J\u{202e}b\n", "👩\u{200d}🚀 ❤\u{fe0f}", flag], |bytes| {
        let shown = escape::escaped(String::from_utf8_lossy(bytes)).to_string();
        assert!(shown == shown.trim() && !shown.contains(|letter: char| letter.is_control() || letter == '\u{202e}'));
        true
    });
}
