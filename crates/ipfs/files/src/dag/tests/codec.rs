use blockraft_blocks::{Cid, Codec};

use super::values::cid;
use crate::dag::codec::{DecodeBlockError, EncodeBlockError, decode, encode};
use crate::dag::dag_json;
use crate::dag::dag_pb::{PbLink, PbNode};
use crate::dag::value::Value;

#[test]
fn dag_pb_nodes_come_back_with_everything_that_is_there() {
    let link = |name: Option<&'static str>, size| PbLink { name: name.map(Into::into), cid: cid(2), size };
    for data in [None, Some("".into()), Some("data".into())] {
        let links = vec![link(None, None), link(Some(""), Some(0)), link(Some("é"), Some(u64::MAX))];
        let node = PbNode { links, data }.encode();
        let value = decode(Codec::DAG_PB, &node).unwrap();
        assert_eq!(encode(Codec::DAG_PB, &value).unwrap(), node);
    }
    let name = PbNode {
        links: vec![link(None, None), PbLink { name: Some(b"\xff"[..].into()), ..link(None, None) }],
        data: None,
    };
    assert_eq!(decode(Codec::DAG_PB, &name.encode()), Err(DecodeBlockError::LinkName { index: 1 }));
}

#[test]
fn values_that_are_no_dag_pb_are_refused_by_part() {
    let link = cid(2);
    let cases = [
        ("[]".to_owned(), "the value"),
        ("{}".to_owned(), "Links"),
        (r#"{"Links":[],"Data":"text"}"#.to_owned(), "Data"),
        (r#"{"Links":[],"More":1}"#.to_owned(), "another name"),
        (r#"{"Links":[1]}"#.to_owned(), "a link"),
        (r#"{"Links":[{}]}"#.to_owned(), "Hash"),
        (format!(r#"{{"Links":[{{"Hash":{{"/":"{link}"}},"Name":1}}]}}"#), "Name"),
        (format!(r#"{{"Links":[{{"Hash":{{"/":"{link}"}},"Tsize":-1}}]}}"#), "Tsize"),
        (format!(r#"{{"Links":[{{"Hash":{{"/":"{link}"}},"more":1}}]}}"#), "another name in a link"),
    ];
    for (json, wrong) in cases {
        let value = dag_json::decode(json.as_bytes()).unwrap();
        assert_eq!(encode(Codec::DAG_PB, &value), Err(EncodeBlockError::DagPb { wrong }), "{json}");
    }
}

#[test]
fn plain_codecs_have_neither_links_nor_bytes() {
    let link = format!(r#"{{"/":"{}"}}"#, cid(2));
    assert!(matches!(decode(Codec::DAG_JSON, link.as_bytes()), Ok(Value::Link(_))));
    assert!(matches!(decode(Codec::JSON, link.as_bytes()), Ok(Value::Map(_))));
    let link = encode(Codec::DAG_CBOR, &cid(2).into()).unwrap();
    assert!(matches!(decode(Codec::CBOR, &link), Err(DecodeBlockError::Value { codec: Codec::CBOR, .. })));
    assert_eq!(decode(Codec::CBOR, b"\x01"), Ok(Value::Integer(1)));
}

#[test]
fn raw_blocks_are_bytes_and_unknown_codecs_an_error() {
    let bytes = Value::Bytes(vec![0xff, 1]);
    assert_eq!(decode(Codec::RAW, &[0xff, 1]), Ok(bytes.clone()));
    assert_eq!(encode(Codec::RAW, &bytes), Ok(vec![0xff, 1]));
    assert_eq!(encode(Codec::RAW, &Value::Null), Err(EncodeBlockError::Raw));
    let codec = Codec(0x78);
    assert_eq!(decode(codec, b""), Err(DecodeBlockError::UnknownCodec { codec }));
    assert_eq!(encode(codec, &bytes), Err(EncodeBlockError::UnknownCodec { codec }));
}

/// Each fixture is a value with its blocks in several codecs. Go, JavaScript, Rust and Python agree about all of them.
#[test]
fn every_codec_gives_the_blocks_of_the_shared_fixtures() {
    let fixtures: Vec<serde_json::Value> =
        serde_json::from_str(include_str!("../../../golden/codec-fixtures.json")).unwrap();
    for fixture in fixtures {
        let blocks = fixture["blocks"].as_object().unwrap().iter();
        let blocks = blocks.map(|(cid, hex)| {
            let bytes = multibase::Base::Base16Lower.decode(hex.as_str().unwrap()).unwrap();
            (cid.parse::<Cid>().unwrap(), bytes)
        });
        let blocks: Vec<_> = blocks.collect();
        for (from, bytes) in &blocks {
            let value = decode(from.codec(), bytes).unwrap();
            for (to, expected) in &blocks {
                let found = encode(to.codec(), &value).unwrap();
                assert_eq!(&found, expected, "{}: {} to {}", fixture["name"], from.codec(), to.codec());
            }
        }
    }
}
