use blockraft_blocks::{Block, Cid, Codec, HashCode};
use bytes::Bytes;
use proptest::prelude::*;

use crate::dag::dag_pb::{DecodePbError, PbLink, PbNode};

fn link(name: Option<&'static str>, size: Option<u64>) -> PbLink {
    let cid = Block::hash(HashCode::Sha2_256, name.unwrap_or("none")).cid(Codec::RAW);
    PbLink { name: name.map(Bytes::from), cid, size }
}

fn cid_of(bytes: &[u8]) -> Cid {
    Block::hash(HashCode::Sha2_256, Bytes::copy_from_slice(bytes)).cid(Codec::DAG_PB)
}

#[test]
fn the_node_without_anything_has_the_cid_of_the_specification() {
    let empty = PbNode::default();
    assert_eq!(empty.encode(), b"");
    assert_eq!(cid_of(b"").to_string(), "bafybeihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku");
    assert_eq!(PbNode::decode(b""), Ok(empty));
}

#[test]
fn links_are_written_by_name_and_read_as_they_are() {
    let given = [Some("b"), None, Some("a"), Some(""), Some("a\u{0}")].map(|name| link(name, Some(1)));
    let [b, none, a, empty, a0] = given.clone();
    let node = PbNode { links: given.to_vec(), data: Some(Bytes::new()) };
    let read = PbNode::decode(&node.encode()).unwrap();
    assert_eq!(read.links, [none, empty, a, a0, b]);
    assert_eq!(read.data, Some(Bytes::new()));
}

#[test]
fn data_in_front_of_links_is_read_but_not_amid_them() {
    let links = PbNode { links: vec![link(Some("a"), None)], data: None }.encode();
    let data = [0x0a, 1, 7];
    let front = [&data[..], &links, &links].concat();
    assert_eq!(PbNode::decode(&front).unwrap().links.len(), 2);
    let amid = [&links[..], &data, &links].concat();
    assert_eq!(PbNode::decode(&amid), Err(DecodePbError::Order { offset: links.len() + 3 }));
    assert_eq!(PbNode::decode(&[data, data].concat()), Err(DecodePbError::Order { offset: 3 }));
}

#[test]
fn faults_are_named_with_their_offset() {
    let hash = [&[0x0a, 36][..], &cid_of(b"x").to_bytes()].concat();
    let with = |fields: &[&[u8]]| {
        let message = fields.concat();
        PbNode::decode(&[&[0x12, message.len() as u8][..], &message].concat())
    };
    assert!(with(&[&hash, &[0x12, 0], &[0x18, 0]]).is_ok());
    assert_eq!(with(&[&[0x12, 0], &hash]), Err(DecodePbError::Order { offset: 4 }));
    assert_eq!(with(&[&hash, &hash]), Err(DecodePbError::Order { offset: 40 }));
    assert_eq!(with(&[&hash, &[0x18, 0], &[0x12, 0]]), Err(DecodePbError::Order { offset: 42 }));
    assert_eq!(with(&[&hash, &[0x20, 0]]), Err(DecodePbError::UnknownField { offset: 40 }));
    assert_eq!(with(&[&[0x12, 0]]), Err(DecodePbError::NoCid { offset: 2 }));
    assert!(matches!(with(&[&[0x0a, 1, 5]]), Err(DecodePbError::Cid { offset: 4, .. })));
    assert_eq!(PbNode::decode(&[0x1a, 0]), Err(DecodePbError::UnknownField { offset: 0 }));
    assert_eq!(PbNode::decode(&[0x08, 0]), Err(DecodePbError::UnknownField { offset: 0 }));
    assert_eq!(PbNode::decode(&[0x0a, 5, 1]), Err(DecodePbError::CutOff { offset: 2 }));
    assert_eq!(PbNode::decode(&[0xff; 11]), Err(DecodePbError::Varint { offset: 0 }));
}

proptest! {
    #[test]
    fn whatever_is_written_is_read(
        names in prop::collection::vec(prop::option::of(prop::collection::vec(any::<u8>(), 0..9)), 0..9),
        data in prop::option::of(prop::collection::vec(any::<u8>(), 0..300)),
        size in prop::option::of(any::<u64>()),
    ) {
        let links = names.into_iter().map(|name| PbLink { name: name.map(Bytes::from), ..link(None, size) });
        let mut node = PbNode { links: links.collect(), data: data.map(Bytes::from) };
        let bytes = node.encode();
        node.links.sort_by_key(|link| link.name.clone().unwrap_or_default());
        prop_assert_eq!(PbNode::decode(&bytes), Ok(node));
    }

    #[test]
    fn no_bytes_make_the_decoder_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = PbNode::decode(&bytes);
    }
}
