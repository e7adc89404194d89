//! Mutated manifests, packs, indexes, catalog chunks and object names.

use std::time::Duration;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_node_core::packs::chunk;
use blockraft_node_core::packs::forks::{adoption_key, fork_key, parse_fork};
use blockraft_node_core::packs::index::Index;
use blockraft_node_core::packs::layout::PackId;
use blockraft_node_core::packs::manifest::{self, BackupManifest};
use blockraft_node_core::packs::pack::{self, OpenPack};
use blockraft_objects::{MemoryObjectStore, ObjectStore};
use blockraft_test_inputs::check_parser;
use blockraft_types::Position;
use bytes::Bytes;

use crate::backup::repository::BackupError;
use crate::backup::repository::lock::require_unlocked;
use crate::backup::repository::tests::cluster::repository;

#[test]
fn mutated_manifests_round_trip() {
    let mut dump = BackupManifest::new(ID.to_owned(), "cluster".to_owned(), 300, Position::ZERO, (2, 9));
    dump.chunks = vec![(7, manifest::digest(b"chunk"))];
    let mut point = dump.clone();
    point.formation = Some(5);
    point.is_checkpoint = true;
    point.lost_blocks = 1;
    point.build_on(&dump);
    let line = |backup: BackupManifest| str::from_utf8(&backup.encode()).unwrap().lines().next().unwrap().to_owned();
    check_parser(&[dump, point].map(line), |line| {
        let object = [line, b"\n", manifest::digest(line).as_bytes(), b"\n"].concat();
        let Ok(backup) = BackupManifest::decode(ID, &object) else { return false };
        assert_eq!(
            backup.needed_chunks().count(),
            backup.layers().iter().map(|layer| layer.chunks.len()).sum::<usize>()
        );
        assert_eq!(BackupManifest::decode(ID, &backup.encode()), Ok(backup));
        true
    });
}

#[test]
fn mutated_indexes_round_trip() {
    let index = sample_pack().1.encode();
    check_parser(&[&index[..index.len() - 32]], |body| {
        let object = [body, Multihash::of(HashCode::Sha2_256, body).digest()].concat();
        let Ok(index) = Index::decode(&object) else { return false };
        assert_eq!(Index::decode(&index.encode()), Ok(index));
        true
    });
}

#[test]
fn mutated_packs_yield_only_intact_blocks() {
    let (sample, index) = sample_pack();
    check_parser(&[sample], |bytes| {
        let found = pack::scan(bytes);
        for (name, offset, length) in &found.blocks {
            assert!(name.names(&bytes[*offset as usize..][..*length as usize]));
        }
        found == index
    });
}

#[test]
fn mutated_catalog_chunks_yield_the_pages_that_they_begin_with() {
    check_parser(&[[&b"first"[..], b"", &[7; 300]].map(chunk::frame).concat()], |bytes| {
        let mut rest = Bytes::copy_from_slice(bytes);
        let pages = std::iter::from_fn(|| chunk::take_page(&mut rest));
        let framed: Vec<u8> = pages.flat_map(|page| chunk::frame(&page)).collect();
        assert!(bytes.starts_with(&framed) && rest.is_empty());
        framed == bytes
    });
}

#[test]
fn mutated_ids_of_packs_and_backups_name_one_object() {
    check_parser(&[ID, "000102030405060708090a0b0c0d0e0f"], |bytes| {
        let name = String::from_utf8_lossy(bytes);
        let pack = PackId::parse(&name).inspect(|id| assert_eq!(id.index_key(), format!("indexes/{name}")));
        let backup = manifest::parse_id(&name).inspect(|id| assert!(id.len() == ID.len() && !id.contains(['/', '.'])));
        pack.is_some() || backup.is_some()
    });
}

#[test]
fn mutated_names_of_fork_notices_name_a_state() {
    assert_eq!(
        [fork_key(ID, 0xbeef), adoption_key(0xbeef)],
        [format!("forks/{ID}-0000beef"), "adoptions/0000beef".to_owned()]
    );
    check_parser(&[format!("{ID}-0000beef")], |bytes| {
        let name = String::from_utf8_lossy(bytes);
        parse_fork(&name).inspect(|(_, id)| assert!(id.len() == ID.len() && name.starts_with(id))).is_some()
    });
}

#[test]
fn mutated_keys_of_locks_and_checkpoints_are_reported_as_they_are_stored() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let samples = ["locks/prune-300-0123456789abcdef".to_owned(), format!("ab-0123456789abcdef/points/{ID}")];
    check_parser(&samples, |bytes| {
        let store = MemoryObjectStore::new();
        let key = String::from_utf8_lossy(bytes);
        runtime.block_on(async {
            if store.put(&key, "\n".into()).await.is_err() {
                return false;
            }
            let prefixes = repository(&store).cluster_prefixes().await.unwrap();
            assert!(prefixes.iter().all(|(prefix, id)| key.starts_with(prefix) && key.ends_with(id)));
            let lock = require_unlocked(&store, Duration::MAX).await.err();
            assert!(lock.iter().all(|lock| matches!(lock, BackupError::Locked { key: found, .. } if *found == key)));
            lock.is_some() || !prefixes.is_empty()
        })
    });
}

fn sample_pack() -> (Bytes, Index) {
    let mut pack = OpenPack::new(Block::hash(HashCode::Sha2_256, "first"), 1 << 10);
    pack.push(Block::hash(HashCode::Blake3, vec![7; 200]));
    pack.push(Block::hash(HashCode::Sha2_256, ""));
    pack.close()
}

const ID: &str = "20300131T120000Z-0123abcd";
