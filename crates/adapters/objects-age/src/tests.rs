//! Tests of the encrypting store, around a store in memory.

use std::sync::Arc;

use age::secrecy::ExposeSecret;
use blockraft_objects::{ErrorKind, MemoryObjectStore, ObjectInfo, ObjectStore, suite};
use blockraft_test_inputs::check_parser;
use bytes::Bytes;
use futures::TryStreamExt;

use crate::header::AgeHeader;
use crate::key::EncryptionKey;
use crate::store::EncryptedObjects;

/// A store that knows no header yet.
fn opened(inner: &MemoryObjectStore) -> EncryptedObjects {
    EncryptedObjects::new(Arc::new(inner.clone()), KEY_FILE.parse().unwrap())
}

async fn only_object(store: &dyn ObjectStore) -> ObjectInfo {
    let mut objects: Vec<ObjectInfo> = store.list("").try_collect().await.unwrap();
    assert_eq!(objects.len(), 1);
    objects.remove(0)
}

async fn stored_bytes(inner: &MemoryObjectStore) -> Bytes {
    let object = only_object(inner).await;
    inner.get(&object.key, 0..object.len).await.unwrap()
}

fn content(length: u64) -> Bytes {
    (0..length).map(|at| (at % 251) as u8).collect()
}

#[tokio::test]
async fn the_store_passes_the_conformance_suite() {
    suite::run(&opened(&MemoryObjectStore::new())).await.unwrap();
}

#[tokio::test]
async fn lengths_and_ranges_are_exact_at_the_ends_of_chunks() {
    for length in [1, 700, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK, 2 * CHUNK + 9] {
        let inner = MemoryObjectStore::new();
        let content = content(length);
        opened(&inner).put("x", content.clone()).await.unwrap();
        assert_eq!(only_object(&opened(&inner)).await, ObjectInfo::new("x", length));
        for range in [0..length, length - 1..length, CHUNK - 1..CHUNK + 1, CHUNK..2 * CHUNK] {
            let expected = content.get(range.start as usize..range.end as usize).ok_or(ErrorKind::OutOfRange);
            let found = opened(&inner).get("x", range.clone()).await.map_err(|error| error.kind());
            assert!(found == expected.map(Bytes::copy_from_slice), "{range:?} of {length}");
        }
    }
}

#[tokio::test]
async fn damage_affects_only_its_chunk() {
    let inner = MemoryObjectStore::new();
    let content = content(2 * CHUNK + 9);
    opened(&inner).put("x", content.clone()).await.unwrap();
    let stored = stored_bytes(&inner).await;
    let mut flipped = stored.to_vec();
    *flipped.last_mut().unwrap() ^= 1;
    for (bytes, listed) in [(Bytes::from(flipped), 2 * CHUNK + 9), (stored.slice(..stored.len() - 1), 2 * CHUNK)] {
        inner.put("x.age", bytes).await.unwrap();
        let store = opened(&inner);
        assert_eq!(only_object(&store).await.len, listed);
        assert!(store.get("x", CHUNK..2 * CHUNK).await.unwrap() == content[CHUNK as usize..2 * CHUNK as usize]);
        assert_eq!(store.get("x", CHUNK..2 * CHUNK + 1).await.unwrap_err().kind(), ErrorKind::Damaged);
    }
    inner.put("x.age", [&stored[..], &[0]].concat().into()).await.unwrap();
    assert_eq!(only_object(&opened(&inner)).await.len, 2 * CHUNK);
}

#[tokio::test]
async fn an_object_that_another_writer_replaced_is_not_damaged() {
    let inner = MemoryObjectStore::new();
    let reader = opened(&inner);
    reader.put("x", "old".into()).await.unwrap();
    for text in ["new", "much longer", "1"] {
        opened(&inner).put("x", text.into()).await.unwrap();
        assert_eq!(reader.get("x", 0..text.len() as u64).await.unwrap(), text);
    }
}

#[tokio::test]
async fn only_an_object_with_the_right_key_and_name_is_read() {
    let inner = MemoryObjectStore::new();
    let other = MemoryObjectStore::new();
    inner.put("packs/golden.age", LABELLED.into()).await.unwrap();
    assert_eq!(opened(&inner).get("packs/golden", 0..15).await.unwrap(), "golden content\n");

    let foreign = EncryptedObjects::new(Arc::new(other.clone()), EncryptionKey::generate());
    foreign.put("x", "1".into()).await.unwrap();
    let cases = [
        (Bytes::from(LABELLED), Some(true)),
        (Bytes::from(UNLABELLED), Some(true)),
        (stored_bytes(&other).await, Some(false)),
        (content(2_000), None),
        (Bytes::new(), None),
    ];
    for (bytes, key_matches) in cases {
        other.put("x.age", bytes).await.unwrap();
        let store = opened(&other);
        assert_eq!(store.key_matches("x").await.unwrap(), key_matches);
        assert_eq!(store.get("x", 0..1).await.unwrap_err().kind(), ErrorKind::Damaged);
        assert_eq!(only_object(&store).await, ObjectInfo::new("x", 1));
    }
}

#[test]
fn mutated_headers_are_rejected() {
    let key: EncryptionKey = KEY_FILE.parse().unwrap();
    let golden = AgeHeader::parse(&key, "packs/golden", LABELLED).unwrap();
    // The chunks authenticate the nonce.
    let nonce_start = golden.bytes.len() - 16;
    check_parser(&[LABELLED], |bytes| {
        let Ok(header) = AgeHeader::parse(&key, "packs/golden", bytes) else { return false };
        assert_eq!((header.length, &header.bytes[..nonce_start]), (15, &golden.bytes[..nonce_start]));
        true
    });
}

#[test]
fn mutated_key_files_give_the_key_of_age_keygen_or_none() {
    assert!(KEY_FILE.repeat(2).parse::<EncryptionKey>().is_err());
    check_parser(&[KEY_FILE], |bytes| {
        let Ok(key) = String::from_utf8_lossy(bytes).parse::<EncryptionKey>() else { return false };
        assert_eq!(key.to_key_file(), KEY_FILE);
        true
    });
}

#[test]
fn a_post_quantum_key_is_refused_with_the_reason() {
    let key = age::pq::Identity::generate().to_string();
    let error = key.expose_secret().parse::<EncryptionKey>().unwrap_err();
    assert!(error.to_string().contains("post-quantum keys aren't supported"), "{error}");
}

const CHUNK: u64 = 64 << 10;

/// From `age-keygen` 1.1.1, without the comment with the date. It protects only the two objects below.
const KEY_FILE: &str = include_str!("tests/golden.key");

/// From `age` 1.1.1.
const UNLABELLED: &[u8] = include_bytes!("tests/unlabelled.age");

/// The object `packs/golden`, which `age` 1.1.1 decrypts.
const LABELLED: &[u8] = include_bytes!("tests/labelled.age");
