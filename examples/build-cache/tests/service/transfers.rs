//! Runs transfers and the cleanup on three members in virtual time.

use std::convert::Infallible;
use std::time::Duration;

use blockraft_raft_blocks::Bytes;
use build_cache::cache::CHUNK_BYTES;
use build_cache::command::Command;
use build_cache::error::Error;
use build_cache::records::{cost, usage};
use futures::stream::{self, StreamExt, TryStreamExt};
use tokio::time::sleep;

use crate::members::{Member, get, put, start, store, until};

#[tokio::test(start_paused = true)]
async fn the_least_recently_used_entry_is_evicted_and_a_shared_block_stays() {
    let [first, second, _] = start(3 * cost(1)).await;
    for (name, byte) in [("ac/a", 1), ("ac/b", 1), ("ac/c", 2)] {
        store(&first, name, &[byte]).await;
    }
    assert_eq!(get(&second, "ac/a").await.unwrap(), [1]);
    until(&first, |usage| usage.leased == 0).await;
    put(&first, "ac/d", &[3]).await.unwrap();
    assert!(matches!(get(&second, "ac/b").await, Err(Error::NotFound)));
    for (name, byte) in [("ac/a", 1), ("ac/c", 2), ("ac/d", 3)] {
        assert_eq!(get(&second, name).await.unwrap(), [byte]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_download_survives_evictions_and_the_deletion_of_its_entry() {
    let content = Vec::from_iter((0..4).flat_map(|byte| vec![byte; CHUNK_BYTES]));
    let [first, second, _] = start(cost(content.len() as u64) + cost(1)).await;
    put(&first, "ac/large", &content).await.unwrap();
    let (_, mut chunks) = second.get("ac/large").await.unwrap();
    assert!(matches!(put(&first, "ac/other", &content).await, Err(Error::Full)));
    let mut received = Vec::new();
    while let Some(chunk) = chunks.next().await {
        received.extend_from_slice(&chunk.unwrap());
        put(&first, &format!("ac/{}", received.len()), &[9]).await.unwrap();
        if received.len() == CHUNK_BYTES {
            first.delete("ac/large").await.unwrap();
        }
        sleep(Duration::from_secs(40)).await;
    }
    assert!(received == content);
    until(&first, |usage| usage.used <= 4 * cost(1)).await;
}

#[tokio::test(start_paused = true)]
async fn a_slow_upload_outlives_the_lease_timeout() {
    let [first, second, _] = start(cost(3)).await;
    let body = stream::iter(1..=3).then(async |byte| {
        sleep(Duration::from_secs(30)).await;
        Ok::<_, Infallible>(Bytes::from(vec![byte]))
    });
    first.put("ac/slow", 3, Box::pin(body)).await.unwrap();
    assert_eq!(get(&second, "ac/slow").await.unwrap(), [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn stalled_clients_and_a_stopped_member_leave_nothing_behind() {
    let [first, second, third] = start(1 << 30).await;
    put(&first, "ac/unread", &vec![0; 3 * CHUNK_BYTES]).await.unwrap();
    let (_, unread) = first.get("ac/unread").await.unwrap();
    first.delete("ac/unread").await.unwrap();
    let stalled_upload = |member: Member, byte| async move {
        let body = stream::iter([Ok::<_, Infallible>(Bytes::from(vec![byte; CHUNK_BYTES]))]).chain(stream::pending());
        member.put("ac/stalled", 2 * CHUNK_BYTES as u64, body).await
    };
    let stalled = tokio::spawn(stalled_upload(second, 1));
    tokio::spawn(stalled_upload(third.clone(), 2));
    first.node.wait_for(|app| (app.blocks().count() == 3).then_some(())).await.unwrap();
    third.node.shutdown().await;

    assert!(matches!(stalled.await.unwrap(), Err(Error::Stalled)));
    until(&first, |usage| usage.used == 0).await;
    assert_eq!(first.node.read(|app| (app.blocks().count(), app.state().scan("").count())).await.unwrap(), (0, 1));
    assert!(matches!(unread.try_collect::<Vec<_>>().await, Err(Error::Stalled)));
}

#[tokio::test(start_paused = true)]
async fn the_leader_restores_its_limit_and_evicts_down_to_it() {
    let [first, ..] = start(cost(1)).await;
    first.execute(Command::SetLimit { bytes: 2 * cost(1) }, None).await.unwrap();
    put(&first, "ac/a", &[1]).await.unwrap();
    put(&first, "ac/b", &[2]).await.unwrap();
    assert_eq!(first.read(usage).await.unwrap().used, 2 * cost(1));
    until(&first, |usage| usage.used == cost(1) && usage.limit == cost(1)).await;
    assert_eq!(get(&first, "ac/b").await.unwrap(), [2]);
}
