//! Random values, and steps through values.

use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::dag::value::{DEPTH_MAX, Map, NoSuchPathSegment, ResolvedValue, Value};
use crate::dag::{dag_cbor, dag_json};

pub(super) fn cid(seed: u8) -> Cid {
    let multihash = Multihash::of(HashCode::Sha2_256, &[seed]);
    if seed.is_multiple_of(2) { Cid::v0(multihash).unwrap() } else { Cid::v1(Codec(u64::from(seed)), multihash) }
}

/// Values that both codecs have a form for.
pub(super) fn values() -> impl Strategy<Value = Value> {
    let integers = -(1i128 << 64)..1 << 64;
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Bool),
        integers.prop_map(Value::Integer),
        (-1000i128..1000).prop_map(Value::Integer),
        any::<f64>().prop_filter("finite", |float| float.is_finite()).prop_map(Value::Float),
        ".*".prop_map(Value::Text),
        vec(any::<u8>(), 0..40).prop_map(Value::Bytes),
        any::<u8>().prop_map(|seed| cid(seed).into()),
    ];
    scalar.prop_recursive(6, 60, 8, |inner| {
        let entries = vec(("[^/]{0,30}", inner.clone()), 0..8);
        prop_oneof![
            vec(inner, 0..8).prop_map(Value::List),
            entries.prop_filter_map("names once", |entries| Map::new(entries).ok().map(Value::Map)),
        ]
    })
}

#[test]
fn steps_lead_through_names_and_indexes_up_to_a_link() {
    let link = cid(1);
    let value = dag_json::decode(format!(r#"{{"a":[0,{{"b":{{"/":"{link}"}}}}]}}"#).as_bytes()).unwrap();
    let resolved = value.resolve(&["a", "1", "b", "beyond", "x"]).unwrap();
    assert_eq!(resolved, ResolvedValue { value: &link.clone().into(), rest: &["beyond", "x"] });
    assert_eq!(value.resolve(&[]).unwrap().value, &value);
    assert_eq!(value.resolve(&["a", "0"]).unwrap().value, &Value::Integer(0));

    let missing = |steps: &[&str]| value.resolve(steps).unwrap_err();
    assert_eq!(missing(&["a", "2"]), NoSuchPathSegment { step: "2".to_owned(), taken: 1 });
    assert_eq!(missing(&["a", "01"]), NoSuchPathSegment { step: "01".to_owned(), taken: 1 });
    assert_eq!(missing(&["a", "0", "x"]).to_string(), r#"no "x" after 2 steps of the path"#);
}

#[test]
fn the_deepest_value_can_be_used_on_a_small_stack() {
    let deepest = [vec![0x81; DEPTH_MAX], vec![0x01]].concat();
    let value = dag_cbor::decode(&deepest).unwrap();
    assert_eq!(value.clone(), value);
    assert!(format!("{value:?}").len() > DEPTH_MAX);
    assert_eq!(dag_json::encode(&value).unwrap().len(), 2 * DEPTH_MAX + 1);
}
