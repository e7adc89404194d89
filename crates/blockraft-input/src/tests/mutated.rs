//! Mutated sizes, durations, dates, values and text files.

use std::time::Duration;

use blockraft_test_inputs::check_parser;
use time::OffsetDateTime;

use crate::{date, duration, shown, size, text, value};

#[test]
fn mutated_sizes_equal_their_number_of_bytes() {
    check_parser(&["262144", "1_000 bytes", "+1.5GB", "'100Gi'\r", ".1k", "16383 PiB"], |bytes| {
        let Ok(size) = size::parse(&String::from_utf8_lossy(bytes)) else { return false };
        assert_eq!(size::parse(&size.to_string()), Ok(size));
        assert!(size == 0 || bytes.iter().any(|byte| (b'1'..=b'9').contains(byte)));
        true
    });
}

#[test]
fn mutated_durations_mean_the_same_to_every_parser() {
    check_parser(&["0", "90s", "1h30m", "\"1.5 days\"", "2w 3d 4hrs", "1_500ms", "7\u{b5}s1ns"], |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let (lifetime, seconds) = (duration::parse_lifetime(&text), duration::parse_in(&text, Duration::from_secs(1)));
        let Ok(span) = duration::parse(&text) else {
            assert!(lifetime.is_err());
            return false;
        };
        assert_eq!(duration::parse(&format!("{}ns", span.as_nanos())), Ok(span));
        assert_eq!(lifetime.unwrap_or(span), span);
        assert_eq!(seconds.ok(), (span.subsec_nanos() == 0).then_some(span.as_secs()));
        true
    });
}

#[test]
fn mutated_dates_equal_their_time_in_utc() {
    let samples = ["2030-01-31", "2030-01-31T12:00:00Z", "'2028-02-29 23:59 utc'", "1999-12-31t01:02:03.456-0730"];
    check_parser(&samples, |bytes| {
        let Ok((seconds, nanoseconds)) = date::parse(&String::from_utf8_lossy(bytes)) else { return false };
        // An offset can move a date out of the years that have four digits.
        if let Some(utc) = OffsetDateTime::from_unix_timestamp(seconds).ok().filter(|utc| 0 <= utc.year()) {
            let (hour, minute, second) = utc.to_hms();
            let text = format!("{}T{hour:02}:{minute:02}:{second:02}.{nanoseconds:09}Z", utc.date());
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
        let Ok(path) = value::path(&*text, |_| false) else { return false };
        let path = path.to_str().unwrap();
        assert!(!path.is_empty() && text.contains(path) && !path.contains(['\r', '\n']));
        true
    });
}

#[test]
fn mutated_text_files_stay_within_the_limit_and_have_plain_line_ends() {
    let content = "\u{feff}a = \"\\\"é\" # 🦀\r\nb\rc\n";
    let utf16 = |unit: fn(u16) -> [u8; 2]| content.encode_utf16().flat_map(unit).collect::<Vec<_>>();
    let latin1 = b"a = '#' # caf\xe9\n".to_vec();
    check_parser(&[content.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), latin1], |bytes| {
        let Ok(text) = text::read(bytes, 100) else { return false };
        assert!(bytes.len() <= 100 && !text.contains(['\0', '\r']));
        true
    });
}

#[test]
fn mutated_names_are_shown_without_control_characters() {
    let flag = "🏴\u{e0067}\u{e0062}\u{e0065}\u{e006e}\u{e0067}\u{e007f}";
    check_parser(&[" a\x1b[2J\u{202e}b\n", "👩\u{200d}🚀 ❤\u{fe0f}", flag], |bytes| {
        let shown = shown::escaped(String::from_utf8_lossy(bytes)).to_string();
        assert!(shown == shown.trim() && !shown.contains(|letter: char| letter.is_control() || letter == '\u{202e}'));
        true
    });
}
