//! Checks in virtual time what an upload may evict.

use std::convert::Infallible;
use std::time::Duration;

use blockraft_raft_blocks::Bytes;
use build_cache::cache::CHUNK_BYTES;
use build_cache::error::Error;
use build_cache::records::{cost, usage};
use futures::future::join_all;
use futures::stream::{self, StreamExt};
use tokio::time::sleep;

use crate::members::{Member, get, name_of, names, put, start, store, until};

#[tokio::test(start_paused = true)]
async fn an_upload_evicts_only_for_the_chunks_that_have_arrived() {
    let member = full_cache(&[]).await;
    for (sent, left) in [(0, 4), (CHUNK_BYTES - 1, 4), (CHUNK_BYTES + 1, 3)] {
        let body = stream::iter([Ok::<_, Infallible>(Bytes::from(vec![9; sent]))]).chain(stream::pending());
        assert!(matches!(member.put("ac/stalled", 4 * CHUNK, body).await, Err(Error::Stalled)));
        assert_eq!(names(&member).await.len(), left, "after {sent} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_uploads_evict_nothing() {
    let member = full_cache(b"right").await;
    let before = names(&member).await;
    assert!(matches!(put(&member, "ac/large", &vec![9; 5 * CHUNK_BYTES]).await, Err(Error::TooLarge(_))));
    for name in [name_of(b"right"), name_of(b"absent")] {
        assert!(matches!(put(&member, &name, b"wrong").await, Err(Error::WrongHash(_))));
        assert!(matches!(put(&member, &name, b"").await, Err(Error::WrongHash(_))));
    }
    for size in [0, 4, 6] {
        let body = stream::iter([Ok::<_, Infallible>(Bytes::from("12345"))]);
        assert!(matches!(member.put("ac/other", size, body).await, Err(Error::BadBody)));
    }
    assert_eq!(names(&member).await, before);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_upload_evicts_nothing_and_counts_as_a_use() {
    let blob = vec![9; CHUNK_BYTES + 1];
    let member = full_cache(&blob).await;
    let before = names(&member).await;
    assert!(matches!(put(&member, &name_of(&blob), &vec![9; CHUNK_BYTES + 2]).await, Err(Error::WrongHash(_))));
    store(&member, "ac/2", &vec![2; CHUNK_BYTES]).await;
    store(&member, "ac/3", &vec![8; CHUNK_BYTES]).await;
    store(&member, &name_of(&blob), &blob).await;
    assert_eq!(names(&member).await, before);
    assert!(get(&member, "ac/3").await.unwrap() == vec![8; CHUNK_BYTES]);

    store(&member, "ac/new", &vec![7; 3 * CHUNK_BYTES]).await;
    assert_eq!(names(&member).await, ["ac/3", "ac/new", &name_of(&blob)]);
}

#[tokio::test(start_paused = true)]
async fn simultaneous_uploads_of_one_blob_need_its_space_once() {
    let member = full_cache(&[]).await;
    let blob = vec![9; 2 * CHUNK_BYTES];
    let name = name_of(&blob);
    for result in join_all([(); 3].map(|()| put_slowly(&member, &name, &blob))).await {
        result.unwrap();
    }
    assert_eq!(names(&member).await, ["ac/2", "ac/3", &name]);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_upload_does_not_block_another_of_the_same_blob() {
    let [member, ..] = start(1 << 30).await;
    let blob = vec![9; CHUNK_BYTES + 1];
    let name = name_of(&blob);
    let body = stream::iter([Ok::<_, Infallible>(Bytes::from(vec![9; CHUNK_BYTES]))]).chain(stream::pending());
    let second = async {
        until(&member, |usage| usage.leased > 0).await;
        put(&member, &name, &blob).await.unwrap();
    };
    tokio::select! {
        result = member.put(&name, CHUNK + 1, body) => panic!("the stalled upload has ended first: {result:?}"),
        () = second => {}
    }
    assert!(get(&member, &name).await.unwrap() == blob);
}

#[tokio::test(start_paused = true)]
async fn one_of_two_uploads_succeeds_if_they_do_not_fit_together() {
    let [member, ..] = start(4 * cost(CHUNK)).await;
    let content = vec![9; 3 * CHUNK_BYTES];
    let results = join_all(["ac/a", "ac/b"].map(|name| put_slowly(&member, name, &content))).await;
    assert!(matches!(results[..], [Ok(()), Err(Error::Full)] | [Err(Error::Full), Ok(())]), "{results:?}");
}

/// Has `blob`, unless it is empty, and then `ac/0` to `ac/3` with a chunk each. Not a byte is free.
async fn full_cache(blob: &[u8]) -> Member {
    let limit = 4 * cost(CHUNK) + if blob.is_empty() { 0 } else { cost(blob.len() as u64) };
    let [member, ..] = start(limit).await;
    if !blob.is_empty() {
        store(&member, &name_of(blob), blob).await;
    }
    for byte in 0..4 {
        store(&member, &format!("ac/{byte}"), &vec![byte; CHUNK_BYTES]).await;
    }
    assert_eq!(member.read(usage).await.unwrap().used, limit);
    member
}

/// Sends a chunk per second.
async fn put_slowly(member: &Member, name: &str, content: &[u8]) -> Result<(), Error> {
    let body = stream::iter(content.chunks(CHUNK_BYTES)).then(async |chunk| {
        sleep(Duration::from_secs(1)).await;
        Ok::<_, Infallible>(Bytes::copy_from_slice(chunk))
    });
    member.put(name, content.len() as u64, Box::pin(body)).await
}

const CHUNK: u64 = CHUNK_BYTES as u64;
