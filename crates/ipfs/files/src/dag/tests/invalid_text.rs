use blockraft_blocks::Codec;

use super::values::cid;
use crate::dag::links::{LinksLimits, links};
use crate::dag::{codec, dag_cbor};

#[test]
fn links_are_found_behind_text_that_no_value_can_hold() {
    let cbor = |front: &[u8]| (Codec::DAG_CBOR, [front, &dag_cbor::encode(&cid(3).into()).unwrap()].concat());
    let link = format!(r#"":{{"/":"{}"}}}}"#, cid(3));
    let json = |name: &[u8]| (Codec::DAG_JSON, [b"{\"", name, link.as_bytes()].concat());
    for (codec, bytes) in
        [cbor(b"\x82\x61\xff"), cbor(b"\xa1\x61\xff"), json(b"\xe9"), json(br"\udc00"), json(br"\ud800\u0041")]
    {
        assert_eq!(links(codec, &bytes, LinksLimits::default()), Ok(vec![cid(3)]), "{bytes:x?}");
        assert!(codec::decode(codec, &bytes).is_err(), "{bytes:x?}");
    }
}

#[test]
fn broken_links_and_escapes_are_still_refused() {
    for bytes in [b"{\"/\":\"b\xff\"}".as_slice(), br#"["\ud800\u",""]"#] {
        assert!(links(Codec::DAG_JSON, bytes, LinksLimits::default()).is_err(), "{bytes:x?}");
    }
}
