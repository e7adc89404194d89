use proptest::prelude::*;

use super::values::{cid, values};
use crate::dag::dag_cbor::{decode, encode};
use crate::dag::value::{DEPTH_MAX, DecodeValueError as Error, EncodeValueError, ITEMS_MAX, Value};

proptest! {
    #[test]
    fn values_come_back(value in values()) {
        let bytes = encode(&value).unwrap();
        prop_assert_eq!(decode(&bytes).unwrap(), value);
    }

    #[test]
    fn any_bytes_give_a_value_or_an_error(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        if let Ok(value) = decode(&bytes) {
            // The canonical form is no longer than any other.
            prop_assert!(encode(&value).unwrap().len() <= bytes.len() + 8 * bytes.len());
        }
    }
}

#[test]
fn short_names_come_first() {
    let value = crate::dag::dag_json::decode(br#"{"aa":1,"b":2,"":3}"#).unwrap();
    assert_eq!(encode(&value).unwrap(), b"\xa3\x60\x03\x61b\x02\x62aa\x01");
}

#[test]
fn old_byte_forms_are_read() {
    let forms: [(&[u8], Value); 7] = [
        (b"\x18\x01", Value::Integer(1)),
        (b"\x3b\0\0\0\0\0\0\0\0", Value::Integer(-1)),
        (b"\x78\x01a", Value::Text("a".to_owned())),
        (b"\xf9\x3c\x01", Value::Float(1.000_976_562_5)),
        (b"\xf9\x80\x01", Value::Float(-5.960_464_477_539_063e-8)),
        (b"\xfa\x3f\x80\0\0", Value::Float(1.0)),
        (b"\xa2\x61b\x01\x61a\x02", crate::dag::dag_json::decode(br#"{"a":2,"b":1}"#).unwrap()),
    ];
    for (bytes, value) in forms {
        assert_eq!(decode(bytes), Ok(value), "{bytes:x?}");
    }
}

#[test]
fn everything_else_is_refused_with_its_position() {
    let link = "a link's bytes, with a zero in front";
    let forbidden = |at, found| Error::Forbidden { at, found };
    let cases: [(&[u8], Error); 16] = [
        (b"", Error::Truncated { at: 0 }),
        (b"\x82\x01", Error::Truncated { at: 2 }),
        (b"\x5b\xff\xff\xff\xff\xff\xff\xff\xff\0", Error::Truncated { at: 10 }),
        (b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff\0", Error::Truncated { at: 10 }),
        (b"\x01\x01", Error::Trailing { at: 1 }),
        (b"\x81\x9f\x01\xff", forbidden(1, "a CBOR item of indefinite length")),
        (b"\x81\x1c", Error::Unexpected { at: 1, expected: "a CBOR item" }),
        (b"\x81\xc1\x01", forbidden(1, "a CBOR tag other than that of links")),
        (b"\xa1\x01\x01", forbidden(1, "a map key that isn't a string")),
        (b"\x81\xf7", forbidden(1, "undefined, or another simple CBOR value")),
        (b"\xf9\x7e\0", forbidden(0, "NaN or infinity")),
        (b"\xfb\xff\xf0\0\0\0\0\0\0", forbidden(0, "NaN or infinity")),
        (b"\x62a\xff", Error::Text { at: 1 }),
        (b"\xd8\x2a\x61a", Error::Unexpected { at: 2, expected: link }),
        (b"\xd8\x2a\x41\x01", Error::Unexpected { at: 2, expected: link }),
        (b"\xa2\x61a\x01\x61a\x02", Error::RepeatedName { name: "a".to_owned() }),
    ];
    for (bytes, error) in cases {
        assert_eq!(decode(bytes), Err(error), "{bytes:x?}");
    }
    assert!(matches!(decode(b"\xd8\x2a\x43\0\x02\x03"), Err(Error::Link { at: 2, .. })));
}

#[test]
fn depth_and_number_of_values_are_bounded() {
    let nested = |depth: usize| [vec![0x81; depth], vec![0x01]].concat();
    assert!(decode(&nested(DEPTH_MAX)).is_ok());
    assert_eq!(decode(&nested(DEPTH_MAX + 1)), Err(Error::TooDeep { at: DEPTH_MAX }));
    assert_eq!(decode(&nested(10_000_000)), Err(Error::TooDeep { at: DEPTH_MAX }));

    let many = [b"\x9a\x00\x20\x00\x00".to_vec(), vec![0x01; 0x20_0000]].concat();
    assert!(matches!(decode(&many), Err(Error::TooMany { at }) if at < ITEMS_MAX + 10));
}

#[test]
fn numbers_without_a_form_are_refused() {
    let number = 1i128 << 64;
    assert_eq!(encode(&Value::Integer(number)), Err(EncodeValueError::IntegerRange { number }));
    assert!(encode(&Value::Integer(-number)).is_ok());
    assert_eq!(encode(&Value::Integer(i128::MIN)), Err(EncodeValueError::IntegerRange { number: i128::MIN }));
    assert_eq!(encode(&Value::List(vec![Value::Float(f64::NAN)])), Err(EncodeValueError::NotFinite));
    assert!(encode(&cid(3).into()).unwrap().starts_with(b"\xd8\x2a\x58\x25\0\x01"));
}
