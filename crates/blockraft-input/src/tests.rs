mod mutated;

use std::io::{self, ErrorKind};
use std::time::Duration;

use crate::{date, duration, size, text, value};

#[test]
fn a_size_takes_units_and_fractions() {
    let plain = [("0", 0), ("7b", 7), ("1_000", 1_000), ("+5", 5), ("18446744073709551615", u64::MAX)];
    let units = [("1 MiB", 1 << 20), ("2mb", 2_000_000), ("1g", 1 << 30), ("'100Gi'\r", 100 << 30)];
    for (text, bytes) in [&plain[..], &units, &[("1.5TB", 1_500_000_000_000), (".1k", 102)]].concat() {
        assert_eq!(size::parse(text), Ok(bytes), "{text}");
    }
    for text in ["", "MiB", ".k", "-1", "1.000", "1,5GB", "1.2.3k", "0.0001k", "1 parsec", "99999p", &"9".repeat(99)] {
        assert!(size::parse(text).is_err(), "{text}");
    }
}

#[test]
fn a_duration_needs_a_unit_for_each_number() {
    for text in ["5400s", "1h30m", "1H 30M", "1.5h", "+90m", "\"90 minutes\"\n", "5400000ms", "0d5400000000µs"] {
        assert_eq!(duration::parse(text), Ok(Duration::from_secs(5_400)), "{text}");
    }
    for text in ["", "5", "h", "1h30", "-1s", "3M", "1y", "1,5h", "1:30", "999999999999999d"] {
        assert!(duration::parse(text).is_err(), "{text}");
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
    for text in ["", "2030", "01/02/2030", "2030-02-30", "2030-01-01 01:00 PM", "2030-01-01 01:00 CET"] {
        assert!(date::parse(text).is_err(), "{text}");
    }
}

#[test]
fn a_text_is_the_same_however_it_was_saved() {
    for saved in ["a\n\né\n", "\u{feff}a\r\n\r\n\u{feff}é\r\n", "a\r\ré\r"] {
        let utf16 = |order: fn(u16) -> [u8; 2]| saved.encode_utf16().flat_map(order).collect();
        for bytes in [saved.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            assert_eq!(text::read(&bytes[..], bytes.len() as u64).unwrap(), "a\n\né\n");
        }
    }
}

#[test]
fn only_comments_may_have_another_encoding() {
    assert_eq!(text::read(&b"# \xe9\na='b' #\xe9"[..], 99).unwrap(), "# \u{fffd}\na='b' #\u{fffd}");
    for bytes in [&b"#\r\na=\xe9"[..], b"#\ra=' #\xe9'", b"#\na=b#\xe9", b"#\na\0"] {
        assert!(text::read(bytes, 99).unwrap_err().to_string().starts_with("line 2 "));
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
fn a_path_is_cleaned_or_refused_unless_it_exists() {
    let cleaned = ["/a b ", "/a b\r\n", "\"/a b\"", "\u{feff}'/a b'"].map(|text| (text, Some("/a b".into())));
    let refused = [" ", "a\nb", "\"/a", "/a\"", "\"/a\"/b", "~/a"].map(|text| (text, None));
    for (text, path) in cleaned.into_iter().chain(refused) {
        assert_eq!(value::path(text, |_| false).ok(), path);
        assert_eq!(value::path(text, |_| true), Ok(text.into()));
    }
}
