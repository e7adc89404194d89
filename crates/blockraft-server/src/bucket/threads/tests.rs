//! Tests of the threads for a bucket.

use std::sync::Arc;
use std::{future, thread};

use blockraft_objects::{MemoryObjectStore, ObjectStore};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use tokio::sync::oneshot;

use super::{BucketThreads, BucketThreadsState, PAGE_OBJECTS_MAX, ThreadedObjectStore};

#[tokio::test]
async fn the_threads_begin_with_the_first_work_and_a_dropped_request_ends() {
    let aside = BucketThreads::default();
    assert!(matches!(*aside.state.lock(), BucketThreadsState::Unused));
    let (begin, begun) = oneshot::channel();
    let (alive, ended) = oneshot::channel::<()>();
    let endless = aside.run::<()>(async move {
        let _alive = alive;
        begin.send(thread::current().name().map(str::to_owned)).unwrap();
        future::pending().await
    });
    tokio::select! {
        _ = endless => unreachable!(),
        name = begun => assert_eq!(name.unwrap().as_deref(), Some("bucket")),
    }
    assert!(ended.await.is_err());
}

#[tokio::test]
async fn bytes_are_shared_and_a_stop_fails_a_listing_instead_of_cutting_it() {
    let store = ThreadedObjectStore { store: Arc::new(MemoryObjectStore::new()), threads: BucketThreads::default() };
    let bytes = Bytes::from(vec![7; 100]);
    for number in 0..=PAGE_OBJECTS_MAX {
        store.put(&format!("a/{number}"), bytes.clone()).await.unwrap();
    }
    assert_eq!(store.get("a/0", 0..100).await.unwrap().as_ptr(), bytes.as_ptr());
    assert_eq!(store.list("a").try_collect::<Vec<_>>().await.unwrap().len(), PAGE_OBJECTS_MAX + 1);
    let mut listing = store.list("a");
    assert!(listing.next().await.unwrap().is_ok());
    store.threads.stop().await;
    assert!(listing.try_collect::<Vec<_>>().await.is_err());
    assert!(store.delete("a/0").await.is_err());
}
