//! The same values, bytes and CIDs as the JavaScript packages of IPLD, from a file of theirs.

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use serde_json::Value as Json;

use crate::dag::car::{CarDecoder, CarEncoder, CarItem, CarOptions, verify_sections};
use crate::dag::dag_pb::PbNode;
use crate::dag::links::{LinksLimits, links};
use crate::dag::{dag_cbor, dag_json};

fn fixtures(kind: &str) -> Vec<Json> {
    let fixtures: Json = serde_json::from_str(include_str!("../../../golden/javascript.json")).unwrap();
    fixtures[kind].as_array().unwrap().clone()
}

fn text<'f>(fixture: &'f Json, name: &str) -> &'f str {
    fixture[name].as_str().unwrap()
}

fn bytes(fixture: &Json, name: &str) -> Vec<u8> {
    multibase::Base::Base16Lower.decode(text(fixture, name)).unwrap()
}

fn cids(fixture: &Json, name: &str) -> Vec<Cid> {
    fixture[name].as_array().unwrap().iter().map(|cid| cid.as_str().unwrap().parse().unwrap()).collect()
}

fn cid_of(codec: Codec, bytes: &[u8]) -> String {
    Block::hash(HashCode::Sha2_256, bytes.to_vec()).cid(codec).to_string()
}

#[test]
fn values_have_the_same_bytes_and_cids() {
    for fixture in fixtures("values") {
        let value = dag_cbor::decode(&bytes(&fixture, "cbor")).unwrap();
        let json = dag_json::encode(&value).unwrap();
        assert_eq!(core::str::from_utf8(&json).unwrap(), text(&fixture, "json"));
        assert_eq!(cid_of(Codec::DAG_JSON, &json), text(&fixture, "jsonCid"));

        assert_eq!(dag_json::decode(&json).unwrap(), value);
        let cbor = dag_cbor::encode(&value).unwrap();
        assert_eq!(cbor, bytes(&fixture, "cbor"));
        assert_eq!(cid_of(Codec::DAG_CBOR, &cbor), text(&fixture, "cborCid"));
    }
}

#[test]
fn nodes_have_the_same_bytes_and_links() {
    for fixture in fixtures("nodes") {
        let pb = bytes(&fixture, "pb");
        assert_eq!(links(Codec::DAG_PB, &pb, LinksLimits::default()).unwrap(), cids(&fixture, "links"));
        assert_eq!(PbNode::decode(&pb).unwrap().encode(), pb);
        assert_eq!(cid_of(Codec::DAG_PB, &pb), text(&fixture, "cid"));
    }
}

#[test]
fn car_files_have_the_same_bytes() {
    for fixture in fixtures("cars") {
        let file = bytes(&fixture, "car");
        let mut decoder = CarDecoder::new(CarOptions::default());
        decoder.push(file.clone());
        let Some(CarItem::Header(header)) = decoder.next_item().unwrap() else { panic!("no header") };
        assert_eq!(header.roots, cids(&fixture, "roots"));
        let (mut encoder, start) = CarEncoder::begin(&header.roots);
        let mut written = start.to_vec();
        let mut sections = Vec::new();
        while let Some(CarItem::Section(section)) = decoder.next_item().unwrap() {
            written.extend(encoder.section(&section.cid, section.bytes.clone()).concat());
            sections.push(section);
        }
        decoder.finish().unwrap();
        assert_eq!(written, file);

        let blocks = verify_sections(sections).unwrap();
        let blocks: Vec<_> =
            blocks.into_iter().map(|(cid, block)| (cid.to_string(), block.into_bytes().to_vec())).collect();
        let said = fixture["blocks"].as_array().unwrap().iter();
        let said: Vec<_> = said.map(|block| (text(block, "cid").to_owned(), bytes(block, "bytes"))).collect();
        assert_eq!(blocks, said);
    }
}
