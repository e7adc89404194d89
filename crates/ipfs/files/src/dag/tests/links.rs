use blockraft_blocks::{Block, Codec, HashCode};
use proptest::prelude::*;

use super::values::{cid, values};
use crate::dag::dag_pb::{PbLink, PbNode};
use crate::dag::links::{LinksLimits, ReadLinksError, links, stored};
use crate::dag::value::{DecodeValueError, Value};
use crate::dag::{dag_cbor, dag_json};

/// The links of `value`, by a way of its own: through the value instead of the bytes.
fn within(value: &Value, found: &mut Vec<blockraft_blocks::Cid>) {
    match value {
        Value::Link(cid) => found.push((**cid).clone()),
        Value::List(list) => list.iter().for_each(|value| within(value, found)),
        Value::Map(map) => map.entries().iter().for_each(|(_, value)| within(value, found)),
        _ => {}
    }
}

proptest! {
    #[test]
    fn both_value_codecs_tell_all_links(value in values()) {
        let mut expected = Vec::new();
        within(&value, &mut expected);
        let json = links(Codec::DAG_JSON, &dag_json::encode(&value).unwrap(), LinksLimits::default());
        prop_assert_eq!(json.as_ref(), Ok(&expected));
        // The order of names differs between the codecs.
        let mut cbor = links(Codec::DAG_CBOR, &dag_cbor::encode(&value).unwrap(), LinksLimits::default()).unwrap();
        cbor.sort();
        expected.sort();
        prop_assert_eq!(cbor, expected);
    }
}

#[test]
fn links_of_dag_pb_come_in_the_order_of_the_block() {
    let link = |seed| PbLink { name: Some("same".into()), cid: cid(seed), size: None };
    let node = PbNode { links: vec![link(5), link(2), link(5)], data: None };
    assert_eq!(links(Codec::DAG_PB, &node.encode(), LinksLimits::default()), Ok(vec![cid(5), cid(2), cid(5)]));
    assert!(matches!(links(Codec::DAG_PB, b"\xff", LinksLimits::default()), Err(ReadLinksError::DagPb(_))));
}

#[test]
fn plain_codecs_have_no_links_and_unknown_ones_an_error() {
    for codec in [Codec::RAW, Codec::CBOR, Codec::JSON] {
        assert_eq!(links(codec, b"anything \xff", LinksLimits::default()), Ok(Vec::new()));
    }
    let codec = Codec(0x78);
    let error = links(codec, b"", LinksLimits::default()).unwrap_err();
    assert_eq!(error, ReadLinksError::UnknownCodec { codec });
    assert!(error.to_string().contains("can't be pinned recursively"));
}

#[test]
fn different_links_are_limited_in_number_and_length() {
    let list =
        |seeds: &[u8]| dag_cbor::encode(&Value::List(seeds.iter().map(|seed| cid(*seed).into()).collect())).unwrap();
    let limits = LinksLimits { links_max: 2, bytes_max: 72 };
    assert_eq!(links(Codec::DAG_CBOR, &list(&[1, 3, 1, 3, 3]), limits).unwrap().len(), 5);
    assert_eq!(links(Codec::DAG_CBOR, &list(&[1, 3, 5]), limits), Err(ReadLinksError::TooMany { links_max: 2 }));
    let limits = LinksLimits { links_max: 2, bytes_max: 71 };
    assert_eq!(links(Codec::DAG_CBOR, &list(&[1, 3]), limits), Err(ReadLinksError::TooLong { bytes_max: 71 }));
}

#[test]
fn a_block_full_of_lists_has_no_links_and_a_deep_one_an_error() {
    let many = [b"\x9a\x00\x20\x00\x00".to_vec(), vec![0x80; 0x20_0000]].concat();
    assert_eq!(links(Codec::DAG_CBOR, &many, LinksLimits::default()), Ok(Vec::new()));
    let deep = Block::hash(HashCode::default(), vec![0x81; 2 << 20]);
    let error = links(Codec::DAG_CBOR, deep.bytes(), LinksLimits::default()).unwrap_err();
    assert!(matches!(error, ReadLinksError::DagCbor(DecodeValueError::TooDeep { .. })));
}

#[test]
fn links_that_no_store_can_follow_are_shown_and_have_an_error() {
    // A git commit, named by SHA-1.
    let json = br#"{"/":"baf4bcfar62wy5rjkfgckxkx5pq5vczidpboca4q"}"#;
    let value = dag_json::decode(json).unwrap();
    assert!(matches!(value, Value::ForeignLink(_)));
    assert_eq!(dag_json::encode(&value).unwrap(), json);
    let cbor = dag_cbor::encode(&value).unwrap();
    assert_eq!(dag_cbor::decode(&cbor).unwrap(), value);
    assert!(matches!(links(Codec::DAG_CBOR, &cbor, LinksLimits::default()), Err(ReadLinksError::Foreign { .. })));
    // A digest with a missing byte is no CID at all.
    let cut = [b"\xd8\x2a\x58\x18", &cbor[4..cbor.len() - 1]].concat();
    assert!(matches!(dag_cbor::decode(&cut), Err(DecodeValueError::Link { .. })));
}

#[test]
fn identity_cids_give_way_to_their_links_unless_the_codec_is_unknown() {
    let [first, second] = ["1", "2"].map(|bytes| Block::hash(HashCode::Sha2_256, bytes).cid(Codec::RAW));
    let around = |codec: u8, link: Vec<u8>| {
        let length = u8::try_from(link.len()).unwrap();
        let bytes = [vec![1, codec, 0, length + 5, 0xd8, 42, 0x58, length + 1, 0], link].concat();
        blockraft_blocks::Cid::from_bytes(&bytes).unwrap()
    };
    let limits = LinksLimits::default();
    let unknown = around(0x78, first.to_bytes());
    assert!(matches!(stored(vec![unknown], limits), Err(ReadLinksError::UnknownCodec { .. })));
    let nested = around(0x71, around(0x71, first.to_bytes()).to_bytes());
    let raw = around(0x55, first.to_bytes());
    assert_eq!(stored(vec![nested, raw, second.clone()], limits), Ok(vec![first, second]));
}
