use proptest::prelude::*;

use super::values::{cid, values};
use crate::dag::dag_json::{decode, encode};
use crate::dag::value::{DEPTH_MAX, DecodeValueError as Error, EncodeValueError, Map, Value};

proptest! {
    #[test]
    fn values_come_back(value in values()) {
        let text = encode(&value).unwrap();
        prop_assert_eq!(decode(&text).unwrap(), value);
    }

    #[test]
    fn any_text_gives_a_value_or_an_error(text in r#"[\[\]{}",:0-9eE.+\-\\u/ntrue bys]{0,60}"#) {
        if let Ok(value) = decode(text.as_bytes()) {
            prop_assert_eq!(decode(&encode(&value).unwrap()), Ok(value));
        }
    }
}

#[test]
fn spaces_escapes_and_padding_are_read() {
    let value = |text: &str| decode(text.as_bytes());
    assert_eq!(value(" [ 1 , \"\\ud83e\\udd80\\u0041\\/\" ] ").unwrap().step("1").unwrap().as_text(), Some("🦀A/"));
    assert_eq!(value(r#"{ "/" : { "bytes" : "AQ==" } }"#), Ok(Value::Bytes(vec![1])));
    assert_eq!(value(&format!(r#"{{ "/" : "{}" }}"#, cid(2))), Ok(cid(2).into()));
    assert_eq!(value("18446744073709551615"), Ok(Value::Integer((1 << 64) - 1)));
    assert_eq!(value("1e2"), Ok(Value::Float(100.0)));
    // Maps that merely resemble links and bytes stay maps.
    assert!(matches!(value(r#"{"/":1}"#), Ok(Value::Map(_))));
    assert!(matches!(value(r#"{"a":1,"/":"x"}"#), Ok(Value::Map(_))));
    assert!(matches!(value(r#"{"/":{"bytes":1}}"#), Ok(Value::Map(_))));
}

#[test]
fn the_names_of_links_and_bytes_may_have_escapes() {
    assert_eq!(decode(format!(r#"{{"\/":"{}"}}"#, cid(2)).as_bytes()), Ok(cid(2).into()));
    assert_eq!(decode(br#"{"\u002f":{"b\u0079tes":"AQ"}}"#), Ok(Value::Bytes(vec![1])));
}

#[test]
fn a_map_with_escaped_names_that_is_no_link_stays_a_map() {
    let with_more = format!(r#"{{"\/":"{}","b":1}}"#, cid(2));
    let maps = [r#"{"\/a":"x"}"#, r#"{"\/":"home"}"#, r#"{"/":{"b\u0079tes":"?"}}"#, &with_more];
    for map in maps {
        assert!(matches!(decode(map.as_bytes()), Ok(Value::Map(_))), "{map}");
    }
    assert!(decode(br#"{"/":"ho\u006de"}"#).is_err());
}

#[test]
fn floats_look_as_in_javascript() {
    let floats = [(1.0, "1.0"), (-0.5, "-0.5"), (1e20, "100000000000000000000.0"), (1e21, "1e+21"), (1.5e-7, "1.5e-7")];
    for (float, text) in floats {
        assert_eq!(encode(&Value::Float(float)), Ok(text.into()));
        assert_eq!(decode(text.as_bytes()), Ok(Value::Float(float)));
    }
}

#[test]
fn everything_else_is_refused_with_its_position() {
    let comma = "a comma, or the end of the list or map";
    let unexpected = |at, expected| Error::Unexpected { at, expected };
    let cases = [
        ("", Error::Truncated { at: 0 }),
        ("[1", Error::Truncated { at: 2 }),
        ("\"a", Error::Truncated { at: 2 }),
        ("[1,]", unexpected(3, "a JSON value")),
        ("[1 2]", unexpected(3, comma)),
        ("{\"a\":1,}", unexpected(7, "text in quotes")),
        ("{\"a\" 1}", unexpected(5, "a colon after the key")),
        ("[1}", unexpected(2, comma)),
        ("1 1", Error::Trailing { at: 2 }),
        ("[01]", unexpected(1, "a JSON number")),
        ("[1.]", unexpected(1, "a JSON number")),
        ("1e999", Error::Forbidden { at: 0, found: "a float beyond 64 bits" }),
        ("18446744073709551616", Error::Forbidden { at: 0, found: "a whole number beyond 64 bits" }),
        ("\"\n\"", unexpected(1, "no control characters in text")),
        ("\"\\x\"", unexpected(2, "a JSON escape")),
        ("\"\\u12\"", unexpected(2, "four hexadecimal digits")),
        ("\"\\ud800\"", Error::Text { at: 2 }),
        ("\"\\ud800\\u0041\"", Error::Text { at: 2 }),
        ("{\"a\":1,\"a\":2}", Error::RepeatedName { name: "a".to_owned() }),
        ("{\"/\":{\"bytes\":\"*\"}}", unexpected(14, "bytes in base64")),
        ("{\"/\":\"x\",\"a\":1}", unexpected(8, "the end of a link")),
    ];
    for (text, error) in cases {
        assert_eq!(decode(text.as_bytes()), Err(error), "{text}");
    }
    assert!(matches!(decode(b"{\"/\":\"x\"}"), Err(Error::Link { at: 5, .. })));
    assert_eq!(decode(b"\"\xff\""), Err(Error::Text { at: 1 }));
}

#[test]
fn depth_is_bounded() {
    for open in ["[", "{\"a\":", "{\"/\":"] {
        let nested = open.repeat(1_000_000);
        assert_eq!(decode(nested.as_bytes()), Err(Error::TooDeep { at: DEPTH_MAX * open.len() }));
    }
}

#[test]
fn maps_that_would_read_as_links_or_bytes_are_refused() {
    let map = |name: &str, value| Value::Map(Map::new(vec![(name.to_owned(), value)]).unwrap());
    let text = || Value::Text("x".to_owned());
    assert_eq!(encode(&map("/", text())), Err(EncodeValueError::Reserved));
    assert_eq!(encode(&map("/", map("bytes", text()))), Err(EncodeValueError::Reserved));
    assert_eq!(encode(&map("/", map("a", text()))), Ok(br#"{"/":{"a":"x"}}"#.to_vec()));
}

#[test]
fn every_power_of_two_and_its_neighbours_come_back() {
    for power in (1..2047_u64).map(|exponent| exponent << 52).chain((0..52).map(|bit| 1_u64 << bit)) {
        for float in [power - 1, power, power + 1].map(f64::from_bits) {
            for value in [Value::Float(float), Value::Float(-float)] {
                assert_eq!(decode(&encode(&value).unwrap()).unwrap(), value);
            }
        }
    }
    assert_eq!(encode(&Value::Float(1.0 / 16_777_216.0)).unwrap(), b"5.960464477539063e-8");
}
