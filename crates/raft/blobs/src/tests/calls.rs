//! What the calls of `Blobs` return.

use core::ops::Bound;
use core::sync::atomic::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

use blockraft_raft_blocks::StateNode;
use blockraft_test_inputs::{replay_hint, seeds};
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::{RngExt, SeedableRng};
use bytes::Bytes;
use futures::future::try_join_all;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use crate::blobs::Blobs;
use crate::command::BlobCommand;
use crate::error::{BlobError, BlobRefusal};
use crate::info::{BlobInfo, BlobUsage};
use crate::logic::BlobState;
use crate::options::Condition::{Always, IfAbsent, IfVersion};
use crate::options::{ByteRange, METADATA_BYTES_MAX, NAME_BYTES_MAX, PutOptions};
use crate::records::{NameRecord, Record};
use crate::tests::group::{Group, TestCommand, in_pieces, random_bytes, read};

#[tokio::test(start_paused = true)]
async fn every_way_to_write_gives_the_same_version_and_every_range_the_right_bytes() {
    let group = Group::with_tiny_chunks().await;
    for seed in seeds(0..1) {
        println!("{}", replay_hint(seed));
        let mut rng = StdRng::seed_from_u64(seed);
        let mut versions = BTreeSet::new();
        for size in [0, 1, 4, 5, 31, 32, 33, 64, 65, rng.random_range(66..300)] {
            let bytes = random_bytes(rng.random(), size);
            let version = group[1].put("0", bytes.clone(), Always).await.unwrap().version;
            assert!(versions.insert(version));
            for length in [1, 32, rng.random_range(2..70)] {
                assert_eq!(group[2].put_stream("1", in_pieces(&bytes, length), Always).await.unwrap().version, version);
            }
            let mut writer = group[3].writer().await.unwrap();
            let writes =
                Vec::from_iter(bytes.chunks(rng.random_range(1..70)).map(|it| writer.write(bytes.slice_ref(it))));
            for write in writes.into_iter().rev() {
                write.await.unwrap();
            }
            assert_eq!(writer.finish().await.unwrap().commit("2", Always).await.unwrap().version, version);

            let size = size as u64;
            for _ in 0..12 {
                let [start, end] = [(); 2].map(|()| rng.random_range(0..size + 3));
                let (range, expected) = match rng.random_range(0..3) {
                    0 => (ByteRange::Bounded(start..end), (start < size && start <= end).then(|| start..end.min(size))),
                    1 => (ByteRange::From(start), (start < size.max(1)).then_some(start..size)),
                    _ => (ByteRange::Suffix(end), Some(size - end.min(size)..size)),
                };
                let download =
                    group[rng.random_range(1..=3)].get_range(&rng.random_range(0..3).to_string(), range).await;
                let Some(expected) = expected else {
                    assert!(matches!(download, Err(BlobError::InvalidRange { .. })));
                    continue;
                };
                let download = download.unwrap();
                assert_eq!(download.range(), expected);
                assert_eq!(download.bytes().await.unwrap(), bytes[expected.start as usize..expected.end as usize]);
            }
            assert_eq!(
                group[1].get_range("2", ByteRange::Suffix(u64::MAX)).await.unwrap().bytes().await.unwrap(),
                bytes
            );
        }
    }
    group.settle().await;
}

#[tokio::test(start_paused = true)]
async fn a_read_of_4_kib_reads_at_most_256_kib_and_writes_nothing() {
    let group = Group::planned(0).started().await;
    let bytes = random_bytes(0, (1 << 20) + 200_000);
    group[1].put("large", bytes.clone(), Always).await.unwrap();
    group.settle().await;
    let applied = group.nodes[&2].stats().last_applied;
    let read_bytes = &group.machines[&2].store.read_bytes;
    for (start, chunks) in [(0, 1), ((128 << 10) - 1, 2), ((1 << 20) - 2048, 2)] {
        read_bytes.store(0, Ordering::Relaxed);
        let download = group[2].get_range("large", start as u64..start as u64 + 4096).await.unwrap();
        assert_eq!(download.bytes().await.unwrap(), bytes[start..start + 4096]);
        assert_eq!(read_bytes.load(Ordering::Relaxed), chunks * (128 << 10));
    }
    assert_eq!(group.nodes[&2].stats().last_applied, applied);
    assert_eq!(read(&group[3], "large").await, bytes);
}

#[tokio::test(start_paused = true)]
async fn names_and_metadata_work_up_to_their_limits() {
    let group = Group::with_tiny_chunks().await;
    let options = |bytes: usize| PutOptions {
        condition: Always,
        metadata: BTreeMap::from([("k".into(), "v".repeat(bytes - 1))]),
    };
    for name in ["\0", "/", "../a//b", "\u{10ffff}", &"é".repeat(NAME_BYTES_MAX / 2)] {
        let info = group[1].put(name, "bytes", options(METADATA_BYTES_MAX)).await.unwrap();
        assert_eq!(group[2].head(name).await.unwrap(), info);
        assert_eq!(group[3].list(name).try_collect::<Vec<_>>().await.unwrap(), [info]);
    }
    for name in ["", &"a".repeat(NAME_BYTES_MAX + 1)] {
        let results = [
            group[1].put(name, "bytes", Always).await.map(drop),
            group[1].put(name, vec![0; 100], Always).await.map(drop),
            group[1].get(name).await.map(drop),
            group[1].head(name).await.map(drop),
            group[1].delete(name, Always).await,
            group[1].copy("/", name, Always).await.map(drop),
            group[1].rename(name, "/", Always).await.map(drop),
        ];
        assert!(results.iter().all(|it| matches!(it, Err(BlobError::InvalidName { bytes }) if *bytes == name.len())));
    }
    let refused = group[1].put("a", "bytes", options(METADATA_BYTES_MAX + 1)).await;
    assert!(matches!(refused, Err(BlobError::MetadataTooLarge { .. })));
}

#[tokio::test(start_paused = true)]
async fn conditions_copies_and_renames_work_and_equal_chunks_are_stored_once() {
    let group = Group::with_tiny_chunks().await;
    let blobs = &group[2];
    for size in [20, 100] {
        let bytes = random_bytes(1, size);
        let first = blobs.put("a", bytes.clone(), IfAbsent).await.unwrap();
        let other = blobs.put("b", bytes.slice(..8), Always).await.unwrap().version;
        let name_in = |result: Result<BlobInfo, BlobError>| match result.unwrap_err() {
            BlobError::NotFound { name } => format!("no {name}"),
            BlobError::AlreadyExists { name } => format!("existing {name}"),
            BlobError::VersionMismatch { name } => format!("changed {name}"),
            error => panic!("{error}"),
        };
        assert_eq!(name_in(blobs.put("a", random_bytes(2, size), IfAbsent).await), "existing a");
        assert_eq!(name_in(blobs.put("a", random_bytes(3, size), IfVersion(other)).await), "changed a");
        assert_eq!(name_in(blobs.put("c", "", IfVersion(other)).await), "changed c");
        assert_eq!(name_in(blobs.copy("c", "a", Always).await), "no c");
        assert_eq!(name_in(blobs.rename("a", "b", IfAbsent).await), "existing b");
        assert!(matches!(blobs.delete("a", IfVersion(other)).await, Err(BlobError::VersionMismatch { .. })));
        assert_eq!(blobs.rename("a", "a", Always).await.unwrap(), first);
        blobs.copy("a", "a", Always).await.unwrap();
        blobs.copy("a", "c", IfAbsent).await.unwrap();
        blobs.put("d", bytes.clone(), IfAbsent).await.unwrap();
        assert_eq!(blobs.rename("a", "b", IfVersion(other)).await.unwrap().version, first.version);
        assert_eq!(name_in(blobs.head("a").await), "no a");
        group.settle().await;
        let usage = blobs.usage().await.unwrap();
        assert_eq!([usage.blobs, usage.chunks, usage.chunk_bytes], [3, size as u64 / 4, size as u64]);
        for name in ["b", "c", "d"] {
            assert_eq!(read(&group[3], name).await, bytes);
            blobs.delete(name, IfVersion(first.version)).await.unwrap();
        }
        group.settle().await;
        assert_eq!(group.machines[&1].store.cids(), []);
    }
}

#[tokio::test(start_paused = true)]
async fn listings_are_sorted_and_paged_and_fail_at_a_damaged_record() {
    let group = Group::with_tiny_chunks().await;
    let names = Vec::from_iter((0..1001).map(|number| format!("b/{number:04}")));
    let puts = names.iter().map(String::as_str).chain(["b", "b0"]).map(|name| BlobCommand::put(name, "").0);
    try_join_all(puts.map(|put| group.nodes[&1].execute(TestCommand::Blobs(put)))).await.unwrap();
    let listed: Vec<_> = group[2].list("b/").map_ok(|info| info.name).try_collect().await.unwrap();
    assert_eq!(listed, names);
    let page = async |first, limit| {
        Vec::from_iter(group[2].list_page("b/", first, limit).await.unwrap().into_iter().map(|info| info.name))
    };
    assert_eq!(page(Bound::Included("a"), usize::MAX).await, names[..1000]);
    assert_eq!(page(Bound::Included("b/0007"), 2).await, names[7..9]);
    assert_eq!(page(Bound::Excluded("b/0999"), 2).await, names[1000..]);
    assert_eq!(page(Bound::Excluded("b/2"), 2).await, names[..0]);

    group.nodes[&1].execute(TestCommand::Set(NameRecord::key(b"b0"), Some(vec![9]))).await.unwrap().unwrap();
    assert!(matches!(group[2].list("b0").try_collect::<Vec<_>>().await, Err(BlobError::Damaged)));
    assert!(matches!(group[2].head("b0").await, Err(BlobError::Damaged)));
}

#[tokio::test(start_paused = true)]
async fn a_logic_links_an_upload_together_with_its_own_keys() {
    let group = Group::with_tiny_chunks().await;
    let node = &group.nodes[&2];
    let bytes = random_bytes(0, 100);
    let upload = group[1].upload(in_pieces(&bytes, 7)).await.unwrap();
    let id = upload.id();
    let publish = async |name: &str| node.execute(TestCommand::Publish(name.into(), id)).await.unwrap().map(drop);
    assert_eq!(publish("v1").await, Ok(()));
    assert_eq!(publish("v1").await, Err(BlobRefusal::AlreadyExists));
    drop(upload);
    group.settle().await;
    let state = node.read(|app| (app.state().get("latest"), Vec::from_iter(app.state().blobs("v")))).await.unwrap();
    assert_eq!(state, (Some(b"v1".to_vec()), vec![group[3].head("v1").await.unwrap()]));
    node.execute(TestCommand::Retire("v1".into())).await.unwrap().unwrap();
    assert_eq!(read(&group[3], "backup").await, bytes);
    group[3].delete("backup", Always).await.unwrap();
    assert_eq!(publish("v2").await, Err(BlobRefusal::Expired));
    group.settle().await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_body_or_a_dropped_write_leaves_no_name_and_no_chunk() {
    let group = Group::with_tiny_chunks().await;
    let body = stream::iter([Ok(random_bytes(0, 100)), Err(io::Error::other("reset"))]);
    assert!(matches!(group[1].put_stream("a", body, Always).await, Err(BlobError::Body(_))));
    let mut writer = group[1].writer().await.unwrap();
    drop(writer.write(random_bytes(1, 40)));
    writer.write(random_bytes(2, 40)).await.unwrap();
    assert!(matches!(writer.finish().await, Err(BlobError::Incomplete)));
    group.settle().await;
    assert_eq!(group[1].usage().await.unwrap(), BlobUsage::default());
}

#[tokio::test(start_paused = true)]
async fn writes_that_nobody_polls_and_bodies_that_stall_block_no_other_upload() {
    let group = Group::with_tiny_chunks().await;
    let mut writer = group[1].writer().await.unwrap();
    let mut writes = Vec::from_iter((0..20).map(|seed| writer.write(random_bytes(seed, 64))));
    writes.iter_mut().for_each(|write| assert!(write.now_or_never().is_none()));
    let stalled = in_pieces(&random_bytes(20, 1000), 1000).chain(stream::pending());
    tokio::select! {
        _ = group[1].upload(stalled) => panic!("the body has no end"),
        result = group[1].put("a", random_bytes(21, 2000), Always) => drop(result.unwrap()),
    }
    try_join_all(writes).await.unwrap();
    assert_eq!(writer.finish().await.unwrap().size(), 20 * 64);
}

#[tokio::test(start_paused = true)]
async fn the_futures_of_calls_can_be_spawned() {
    async fn work(blobs: Blobs) -> Result<Bytes, BlobError> {
        let body = || stream::iter([Ok::<_, Box<dyn core::error::Error + Send + Sync>>(Bytes::from("bytes"))]).boxed();
        blobs.put("a", "bytes", Always).await?;
        blobs.put_stream("a", body(), Always).await?;
        blobs.upload(body()).await?.commit("a", Always).await?;
        blobs.writer().await?.finish().await?;
        blobs.copy("a", "b", Always).await?;
        blobs.delete("a", Always).await?;
        blobs.list_page("", Bound::Unbounded, blobs.usage().await?.blobs as usize).await?;
        blobs.get(&blobs.head("b").await?.name).await?.bytes().await
    }
    let group = Group::with_tiny_chunks().await;
    assert_eq!(tokio::spawn(work(group[1].clone())).await.unwrap().unwrap(), "bytes");
}
