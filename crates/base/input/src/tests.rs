mod mutated;

use std::io::{self, ErrorKind};
use std::time::Duration;

use crate::{date, duration, size, text, value};

#[test]
fn every_size_unit_of_the_manual_has_its_value() {
    for (power, prefix) in (1..).zip(["K", "M", "G", "T", "P"]) {
        for (suffix, base) in [("", 1_024_u64), ("i", 1_024), ("iB", 1_024), ("B", 1_000)] {
            for text in [format!("3{prefix}{suffix}"), format!("3 {prefix}{suffix}").to_lowercase()] {
                assert_eq!(size::parse(&text), Ok(3 * base.pow(power)), "{text}");
            }
        }
    }
}

#[test]
fn a_size_takes_fractions_but_is_never_ambiguous_or_cut() {
    let plain = [("0", 0), ("0.0k", 0), ("7b", 7), ("1048576", 1 << 20), ("18446744073709551615", u64::MAX)];
    let units = [("'100Gi'\r", 100 << 30), ("1.5TB", 1_500_000_000_000), (".1k", 102)];
    for (text, bytes) in [&plain[..], &units].concat() {
        assert_eq!(size::parse(text), Ok(bytes), "{text}");
    }
    let huge = "9".repeat(99);
    for text in ["", "MiB", ".k", "-1", "1.000", "1.5B", "1,5GB", "1.2.3k", "0.0001k", "1 parsec", "99999p", &huge] {
        assert!(size::parse(text).is_err(), "{text}");
    }
}

#[test]
fn every_duration_of_the_manual_has_its_value() {
    const HOUR: u64 = 3_600_000;
    let units = [("250ms", 250), ("90s", 90_000), ("5m", 300_000), ("72h", 72 * HOUR), ("30d", 720 * HOUR)];
    let others = [("2w", 336 * HOUR), ("1h30m", 5_400_000), ("6d23h", 167 * HOUR), ("1.5s", 1_500), ("0", 0)];
    let printed = [("2m05s", 125_000), ("4d07h", 103 * HOUR), ("1h0m0s", HOUR), ("1m0.5s", 60_500), ("0s", 0)];
    for (text, milliseconds) in [units, others, printed].concat() {
        assert_eq!(duration::parse(text), Ok(Duration::from_millis(milliseconds)), "{text}");
    }
}

#[test]
fn a_duration_needs_a_clear_unit_for_each_number() {
    for text in ["1h 30m", "1.5h", "+90m", "90min", "\"90 minutes\"\n", "5400000ms", "0d5400000000µs"] {
        assert_eq!(duration::parse(text), Ok(Duration::from_secs(5_400)), "{text}");
    }
    let ambiguous = ["5", "1h30", "3M", "5m7d", "1mo", "1y", "1,5h", "12:00:00"];
    for text in ambiguous.into_iter().chain(["", "h", "-1s", "1h ago", "PT1H", "999999999999999d"]) {
        assert!(duration::parse(text).is_err(), "{text}");
    }
}

#[test]
fn no_error_quotes_the_input() {
    for text in ["hush", "1hush", "2030-hush"] {
        for error in [size::parse(text).err(), duration::parse(text).err(), date::parse(text).err()] {
            assert!(!error.unwrap().to_string().contains("hus"));
        }
    }
}

#[test]
fn a_bare_number_has_the_unit_of_its_option_and_nothing_is_rounded() {
    let hours = ["48", "2d", "0", "90m", "1.5", ""].map(|text| duration::parse_in(text, Duration::from_hours(1)).ok());
    assert_eq!(hours, [Some(48), Some(48), Some(0), None, None, None]);
}

#[test]
fn a_date_is_utc_unless_it_has_an_offset() {
    for rest in ["", " 00:00", "t00:00:00z", " 00:00:00 UTC", "T01:00+01:00", " 01:30:00 +0130", " 02:00+02"] {
        assert_eq!(date::parse(&format!("1970-01-02{rest}")), Ok((86_400, 0)), "{rest}");
    }
    assert_eq!(date::parse("1969-12-31T23:59:59.25Z"), Ok((-1, 250_000_000)));
    for text in [
        "",
        "2030",
        "20300131",
        "2030-01-01T01:00[Europe/Paris]",
        "01/02/2030",
        "2030-02-30",
        "2030-01-01 01:00 PM",
        "2030-01-01 01:00 CET",
    ] {
        assert!(date::parse(text).is_err(), "{text}");
    }
}

#[test]
fn a_time_of_a_protocol_has_an_offset_and_a_year_of_four_digits() {
    for (text, nanoseconds) in [
        ("0000-01-01T00:00:00Z", -62_167_219_200_000_000_000),
        ("1969-12-31T23:59:59.25Z", -750_000_000),
        ("1970-01-01T00:00:00Z", 0),
        ("9999-12-31T23:59:59.999999999Z", 253_402_300_799_999_999_999),
    ] {
        assert_eq!(date::parse_rfc3339(text), Some(nanoseconds));
        assert_eq!(date::rfc3339(nanoseconds).unwrap(), text);
    }
    assert_eq!(["1970-01-01", "1970-01-01T00:00:00"].map(date::parse_rfc3339), [None; 2]);
    for nanoseconds in [i128::MIN, -62_167_219_200_000_000_001, 253_402_300_800_000_000_000, i128::MAX] {
        assert_eq!(date::rfc3339(nanoseconds), None);
    }
}

#[test]
fn a_text_is_the_same_however_it_was_saved() {
    for plain in ["a\n\né\u{fffd}\n", "a\r\n\r\né\u{fffd}\r\n", "a\r\ré\u{fffd}\r"] {
        let marked = format!("\u{feff}{plain}");
        let utf16 = |order: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(order).collect::<Vec<_>>();
        for bytes in [plain.as_bytes(), marked.as_bytes(), &utf16(u16::to_le_bytes), &utf16(u16::to_be_bytes)] {
            assert_eq!(text::read(bytes, bytes.len() as u64).unwrap(), "a\n\né\u{fffd}\n");
        }
    }
}

#[test]
fn joined_files_lose_every_byte_order_mark() {
    let joined = "\u{feff}-----BEGIN\r\n".repeat(2);
    assert_eq!(text::read(joined.as_bytes(), text::BYTES_MAX).unwrap(), "-----BEGIN\n-----BEGIN\n");
}

#[test]
fn another_encoding_is_refused_by_its_line() {
    let unpaired_surrogate = b"\xff\xfe\n\0\0\xd8a\0";
    for (bytes, line) in [(&b"#\r\na=\xe9"[..], 2), (b"\n\n# \xe9", 3), (b"a\0\n\0", 1), (unpaired_surrogate, 2)] {
        let error = text::read(bytes, 99).unwrap_err().to_string();
        assert!(error.starts_with(&format!("line {line} ")) && error.ends_with("save the file as UTF-8"), "{error}");
    }
}

#[test]
fn an_endless_or_broken_text_is_refused() {
    assert_eq!(text::read(io::repeat(b'a'), 99).unwrap_err().kind(), ErrorKind::FileTooLarge);
    assert_eq!(text::read(&b"\xff\xfea"[..], 99).unwrap_err().kind(), ErrorKind::InvalidData);
}

#[test]
fn lists_and_flags_lose_their_quotes() {
    for text in ["a,b", " 'a, b,'\r\n", "\"a\",\"b\"", "a\nb\n"] {
        assert_eq!(value::list(text).collect::<Vec<_>>(), ["a", "b"]);
    }
    assert_eq!(["'true'", "OFF\r", ""].map(|text| value::flag(text).ok()), [Some(true), Some(false), None]);
}

#[test]
fn a_secret_is_cleaned_as_in_every_release() {
    for text in ["a b", "\u{feff} a b\r\n", "\"a b\"", "' a b '", "“a b”", "‘a b’"] {
        assert_eq!(value::clean(text), "a b");
    }
}

#[test]
fn a_path_is_cleaned_or_refused() {
    for text in ["/a b ", "/a b\r\n", "\"/a b\"", "'/a b'"] {
        assert_eq!(value::path(text).unwrap().to_str(), Some("/a b"));
    }
    for text in [" ", "a\nb", "\"/a", "/a\"", "\"/a\"/b", "~/a"] {
        assert!(value::path(text).is_err(), "{text}");
    }
}
