//! dag-jose, with the CIDs and values of Kubo 0.40.1.

use blockraft_blocks::{Block, HashCode};

use crate::dag::codec::{EncodeBlockError, decode, encode};
use crate::dag::dag_jose::CODEC;
use crate::dag::links::{LinksLimits, links};
use crate::dag::value::Value;
use crate::dag::{dag_cbor, dag_json};

fn value(fields: &str) -> Value {
    let fields = fields
        .replace("PAYLOAD", r#""payload":"AXESIPuP2g5Ml9EAsgzNHeQPBYOmo5l7ABSpDuQVGj_wZUal""#)
        .replace("SIGNATURE", r#""protected":"eyJhbGciOiJFZERTQSJ9","signature":"AAAA""#)
        .replace("LINK", &format!(r#""link":{{"/":"{SIGNED}"}}"#));
    dag_json::decode(format!("{{{fields}}}").as_bytes()).unwrap()
}

#[test]
fn objects_get_the_cids_and_values_of_kubo() {
    let jws = r#"LINK,PAYLOAD,"signatures":[{SIGNATURE}]"#;
    let jwe = r#""aad":"BA","ciphertext":"AQ","iv":"Ag","protected":"e30","tag":"Aw","unprotected":{"a":"b"},
        "recipients":[{"encrypted_key":"_w","header":{"a":"b"}}]"#;
    for (given, shown, cid) in [
        ("PAYLOAD,SIGNATURE", jws, "bagcqcera4qp2hnitlvpomdqxg75nz4bsjkcchowebzedd7afyhsncp5y7hsa"),
        (jwe, jwe, "bagcqceravhexx5crch35umyunciwv2bkj6zuvczvtb3hhzbzmqmujncgu4rq"),
        (
            r#""ciphertext":"AQ","encrypted_key":"_w""#,
            r#""ciphertext":"AQ","recipients":[{"encrypted_key":"_w"}]"#,
            "bagcqcerak7cnepxogik6g4agr5vlpyzmicwyxeeebry3zyywar6jil5zcjda",
        ),
        (
            r#""ciphertext":"AQ","recipients":[{}]"#,
            r#""ciphertext":"AQ""#,
            "bagcqcerahfcenicyod3wx3dtsugx6qhjnbju34t2u7nulkgtklf2eymk6wya",
        ),
    ] {
        let bytes = encode(CODEC, &value(given)).unwrap();
        assert_eq!(decode(CODEC, &bytes).unwrap(), value(shown));
        assert_eq!(encode(CODEC, &value(shown)).unwrap(), bytes);
        assert_eq!(Block::hash(HashCode::Sha2_256, bytes).cid(CODEC).to_string(), cid);
    }
}

#[test]
fn only_the_outer_payload_is_a_link() {
    let of = |bytes: &[u8]| links(CODEC, bytes, LinksLimits::NONE);
    let signed = encode(CODEC, &value("PAYLOAD,SIGNATURE")).unwrap();
    assert_eq!(of(&signed).unwrap(), [SIGNED.parse().unwrap()]);
    assert!((0..signed.len()).all(|end| of(&signed[..end]).is_err()));
    for (fields, count) in [(r#""a":[{}],PAYLOAD"#, 1), (r#""unprotected":{PAYLOAD}"#, 0), (r#""payload":"e30""#, 0)] {
        assert_eq!(of(&dag_cbor::encode(&value(fields)).unwrap()).unwrap().len(), count, "{fields}");
    }
}

#[test]
fn a_field_that_does_not_fit_is_named() {
    for (fields, field) in [
        ("", "payload"),
        ("PAYLOAD", "signature"),
        (r#""payload":"e30",SIGNATURE"#, "payload"),
        (r#"PAYLOAD,SIGNATURE,"x":1"#, "x"),
        (r#"PAYLOAD,SIGNATURE,"link":{"/":"bafkqaaa"}"#, "link"),
        (r#""ciphertext":"AQ==""#, "ciphertext"),
    ] {
        assert_eq!(encode(CODEC, &value(fields)), Err(EncodeBlockError::DagJose { field: field.to_owned() }));
    }
}

const SIGNED: &str = "bafyreih3r7na4tex2ealedgndxsa6bmdu2rzs6yacsuq5zavdi77azkguu";
