//! Mutated blocks, UnixFS nodes, paths and chunker names.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_test_inputs::check_parser;
use bytes::Bytes;

use crate::dag::codec::{EncodeBlockError, decode, encode};
use crate::dag::dag_pb::PbNode;
use crate::dag::directory::{DirectoryBuilder, Listing};
use crate::dag::entry::Entry;
use crate::dag::file::{FileBuilder, FileReader};
use crate::dag::links::{LinksLimits, links};
use crate::dag::path::ContentPath;
use crate::dag::step::Step;
use crate::dag::tests::values::cid;
use crate::dag::unixfs::{UnixFs, UnixFsKind, UnixFsTime};
use crate::dag::unixfs_options::UnixFsOptions;
use crate::dag::value::{EncodeValueError, Value};
use crate::dag::{dag_jose, dag_json};

#[test]
fn mutated_dag_cbor_round_trips_and_has_the_links_of_its_value() {
    check_parser(&VALUES.map(|json| block(Codec::DAG_CBOR, json)), |bytes| round_trips(Codec::DAG_CBOR, bytes));
}

#[test]
fn mutated_dag_json_round_trips_and_has_the_links_of_its_value() {
    check_parser(&VALUES, |bytes| round_trips(Codec::DAG_JSON, bytes));
}

#[test]
fn mutated_plain_cbor_and_json_agree_with_the_dag_codecs() {
    let json = r#"{"a":[1,-2,0.5,null,true,"\u00e9"],"b":{}}"#;
    for (plain, dag) in [(Codec::CBOR, Codec::DAG_CBOR), (Codec::JSON, Codec::DAG_JSON)] {
        check_parser(&[block(dag, json)], |bytes| {
            let Ok(value) = decode(plain, bytes) else { return false };
            // Only the DAG codecs give this key a meaning.
            assert!(bytes.contains(&b'/') || decode(dag, bytes).ok().is_none_or(|other| other == value));
            true
        });
    }
}

#[test]
fn mutated_dag_pb_round_trips_but_for_the_order_of_links() {
    let json = r#"{"Data":{"/":{"bytes":"CAE"}},"Links":[{"Hash":{"/":"bafkqaaa"}},
        {"Hash":{"/":"QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn"},"Name":"é","Tsize":300}]}"#;
    check_parser(&[block(Codec::DAG_PB, json)], |bytes| {
        let listed = links(Codec::DAG_PB, bytes, LinksLimits::NONE);
        let Ok(value) = decode(Codec::DAG_PB, bytes) else { return false };
        assert_eq!(listed.ok().map(BTreeSet::from_iter), links_of(&value));
        let written = encode(Codec::DAG_PB, &value).unwrap();
        assert!(written.len() <= bytes.len() && round_trips(Codec::DAG_PB, &written));
        true
    });
}

#[test]
fn mutated_dag_jose_blocks_link_to_their_payload_at_most() {
    check_parser(&JOSE.map(|json| block(dag_jose::CODEC, json)), |bytes| {
        let listed = links(dag_jose::CODEC, bytes, LinksLimits::NONE);
        let Ok(value) = decode(dag_jose::CODEC, bytes) else { return false };
        if let Some(Value::Link(payload)) = value.step("link") {
            assert!(listed.unwrap().contains(payload));
        }
        true
    });
}

#[test]
fn mutated_dag_jose_input_is_stored_as_a_block_that_round_trips() {
    check_parser(&JOSE, |bytes| {
        let stored = dag_json::decode(bytes).ok().and_then(|value| encode(dag_jose::CODEC, &value).ok());
        let Some(stored) = stored else { return false };
        assert_eq!(encode(dag_jose::CODEC, &decode(dag_jose::CODEC, &stored).unwrap()), Ok(stored));
        true
    });
}

#[test]
fn mutated_unixfs_messages_round_trip() {
    let modified = Some(UnixFsTime { seconds: -1, nanoseconds: 5 });
    let file = UnixFs { file_size: Some(303), block_sizes: vec![1, 300], modified, ..UnixFs::new(UnixFsKind::File) };
    let file = UnixFs { data: Some("ab".into()), mode: Some(0o644), ..file };
    let shard = UnixFs { hash_type: Some(0x22), fanout: Some(256), ..UnixFs::new(UnixFsKind::HamtShard) };
    let packed_sizes = vec![0x08, 2, 0x22, 3, 1, 0x80, 1];
    check_parser(&[file.encode(), shard.encode(), packed_sizes], |bytes| {
        let Ok(message) = UnixFs::decode(&Bytes::copy_from_slice(bytes)) else { return false };
        assert_eq!(UnixFs::decode(&message.encode().into()), Ok(message));
        true
    });
}

#[test]
fn mutated_file_roots_yield_as_many_bytes_as_they_claim() {
    let mut unixfs_options = UnixFsOptions::default();
    unixfs_options.set_chunker("size-4", 1 << 20).unwrap();
    unixfs_options.set_file_links(2).unwrap();
    let mut builder = FileBuilder::with_unixfs_options(unixfs_options);
    let mut blocks = builder.push(b"three leaves".to_vec());
    let file = builder.finish();
    blocks.extend(file.blocks);
    let blocks: BTreeMap<_, _> = blocks.into_iter().map(|named| (named.cid, named.block)).collect();
    check_parser(&[blocks[&file.cid].bytes()], |bytes| {
        let reader = |root| FileReader::new(root, 0..u64::MAX);
        let Some(pieces) = read(bytes, &blocks, reader, FileReader::step, FileReader::give) else { return false };
        let message = UnixFs::decode(&PbNode::decode(bytes).unwrap().data.unwrap()).unwrap();
        let length = pieces.concat().len() as u64;
        assert!(message.block_sizes.is_empty() || message.file_size.unwrap_or(length) == length);
        true
    });
}

#[test]
fn mutated_directory_shards_list_no_entry_twice() {
    let mut builder = DirectoryBuilder::with_unixfs_options(UnixFsOptions {
        shard_fanout: 8,
        directory_links_max: Some(1),
        ..UnixFsOptions::default()
    });
    for name in ["a", "b", "c", "d", "e"] {
        builder.add(Entry { name: name.into(), cid: cid(1), total_size: 1 }).unwrap();
    }
    let built = builder.finish().unwrap();
    let blocks: BTreeMap<_, _> = built.blocks.into_iter().map(|named| (named.cid, named.block)).collect();
    check_parser(&[blocks[&built.cid].bytes()], |bytes| {
        let Some(entries) = read(bytes, &blocks, Listing::new, Listing::step, Listing::give) else { return false };
        let names: BTreeSet<_> = entries.iter().map(|entry| &entry.name).collect();
        assert_eq!(names.len(), entries.len());
        true
    });
}

#[test]
fn mutated_paths_stay_below_their_root() {
    let forms =
        ["/ipfs/CID/a b/./x/../é/", "CID", "ipfs://CID/a%2Fb%2e?x#y", "https://CID.ipfs.a:80/a", "http://a/ipfs/CID"];
    check_parser(&forms.map(|form| form.replace("CID", "bafkqaaa")), |bytes| {
        let Ok(path) = String::from_utf8_lossy(bytes).parse::<ContentPath>() else { return false };
        for name in &path.names {
            assert!(!matches!(&name[..], b"" | b"." | b"..") && !name.contains(&b'/') && !name.contains(&0));
        }
        let shown = path.to_string();
        assert_eq!(shown.parse::<ContentPath>().unwrap().to_string(), shown);
        true
    });
}

#[test]
fn mutated_chunker_names_give_chunks_that_fit_a_block() {
    check_parser(&["size-1024", "buzhash", "rabin", "rabin-48", "rabin-min:16-avg:32-max:64"], |bytes| {
        let mut unixfs_options = UnixFsOptions::default();
        if unixfs_options.set_chunker(&String::from_utf8_lossy(bytes), 1 << 20).is_err() {
            assert_eq!(unixfs_options, UnixFsOptions::default());
            return false;
        }
        let lengths = unixfs_options.chunker.lengths(unixfs_options.profile.chunk_bytes);
        assert!(*lengths.start() > 0 && !lengths.is_empty() && *lengths.end() < 1 << 20);
        true
    });
}

fn block(codec: Codec, json: &str) -> Vec<u8> {
    encode(codec, &dag_json::decode(json.as_bytes()).unwrap()).unwrap()
}

/// Also compares the links of the value with those that the separate link reader finds.
fn round_trips(codec: Codec, bytes: &[u8]) -> bool {
    let listed = links(codec, bytes, LinksLimits::NONE);
    let Ok(value) = decode(codec, bytes) else { return false };
    assert_eq!(listed.ok().map(BTreeSet::from_iter), links_of(&value));
    match encode(codec, &value) {
        // In sorted order, a map such as `{"a":1,"/":"x"}` would begin like a link.
        Err(EncodeBlockError::Value(EncodeValueError::Reserved)) => assert_eq!(codec, Codec::DAG_JSON),
        written => assert_eq!(decode(codec, &written.unwrap()), Ok(value)),
    }
    true
}

/// `None` if a link has an unsupported hash function.
fn links_of(value: &Value) -> Option<BTreeSet<Cid>> {
    let inner: Option<Vec<_>> = match value {
        Value::Link(cid) => return Some([(**cid).clone()].into()),
        Value::ForeignLink(_) => None,
        Value::List(items) => items.iter().map(links_of).collect(),
        Value::Map(map) => map.entries().iter().map(|(_, value)| links_of(value)).collect(),
        _ => Some(Vec::new()),
    };
    Some(inner?.into_iter().flatten().collect())
}

/// All items of the DAG with this root block, or `None` after an error or at a link to a missing block.
fn read<M, T, E>(
    root: &[u8],
    blocks: &BTreeMap<Cid, Block>,
    new: impl Fn(Cid) -> M,
    step: impl Fn(&mut M) -> Result<Step<Option<T>>, E>,
    give: impl Fn(&mut M, &Block),
) -> Option<Vec<T>> {
    let root = Block::hash(HashCode::Sha2_256, root.to_vec());
    let root_cid = root.cid(Codec::DAG_PB);
    let mut reader = new(root_cid.clone());
    let mut items = Vec::new();
    loop {
        match step(&mut reader).ok()? {
            Step::Need(cids) => {
                for cid in cids {
                    give(&mut reader, if cid == root_cid { &root } else { blocks.get(&cid)? });
                }
            }
            Step::Ready(Some(item)) => items.push(item),
            Step::Ready(None) => return Some(items),
        }
    }
}

const VALUES: [&str; 3] = [
    r#"{"a":[0,-1,300,18446744073709551615,-1.5e-7,true,null],"bb":{"/":{"bytes":"AQID"}},"é":"\n\ud83e\udd80"}"#,
    r#"[{"/":"QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn"},{"a":{"/":"bafkqaaa"}}]"#,
    r#" [[[], {}], "text"] "#,
];

const JOSE: [&str; 3] = [
    r#"{"payload":"AVUAA2FiYw","protected":"e30","signature":"AAAA","header":{"a":1}}"#,
    r#"{"link":{"/":"bafkqaaa"},"payload":"AVUAAA","signatures":[{"signature":"AA"},{"signature":"AQ"}]}"#,
    r#"{"aad":"BA","ciphertext":"AQ","iv":"Ag","tag":"Aw","unprotected":{},"recipients":[{"encrypted_key":"_w"}]}"#,
];
