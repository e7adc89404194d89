//! Runs the suite against correct and broken stores, and tests the failures that `FaultyObjectStore` injects.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt};

use crate::error::{ErrorKind, ObjectError};
use crate::faulty::FaultyObjectStore;
use crate::memory::MemoryObjectStore;
use crate::store::{ObjectInfo, ObjectStore};
use crate::suite;

#[tokio::test]
async fn correct_stores_pass_the_suite_if_empty() {
    suite::run(&MemoryObjectStore::new()).await.unwrap();
    let faulty = FaultyObjectStore::new(Arc::new(MemoryObjectStore::new()));
    suite::run(&faulty).await.unwrap();
    assert_eq!(suite::run(&faulty).await.unwrap_err().claim, "the_store_begins_empty");
}

#[tokio::test]
async fn a_cut_fails_its_request_and_all_later_requests() {
    for lands in [false, true] {
        let memory = MemoryObjectStore::new();
        let faulty = FaultyObjectStore::new(Arc::new(memory.clone()));
        faulty.cut_at(1, lands);
        faulty.put("a", "1".into()).await.unwrap();
        assert_eq!(faulty.put("b", "22".into()).await.unwrap_err().kind(), ErrorKind::Unavailable);
        faulty.delete("a").await.unwrap_err();
        faulty.get("a", 0..1).await.unwrap_err();
        faulty.list("").next().await.unwrap().unwrap_err();
        faulty.remove_unfinished("").await.unwrap_err();
        memory.get("a", 0..1).await.unwrap();
        assert_eq!(memory.get("b", 0..2).await.is_ok(), lands);
        assert_eq!((faulty.requests(), faulty.bytes_put()), (6, if lands { 3 } else { 1 }));
    }
}

#[tokio::test]
async fn the_suite_finds_each_flaw() {
    for (flaw, claim) in [
        (Flaw::IgnoresPrefix, "a_listing_shows_exactly_its_folder"),
        (Flaw::ShortensRange, "a_get_returns_exactly_its_range"),
        (Flaw::WritesInPlace, "a_put_replaces_atomically"),
        (Flaw::KeepsDeleted, "a_deleted_object_is_absent"),
        (Flaw::CleansTooMuch, "finished_objects_outlast_cleaning"),
        (Flaw::ListsOnePage, "a_long_listing_is_complete"),
    ] {
        assert_eq!(suite::run(&Broken(MemoryObjectStore::new(), flaw)).await.unwrap_err().claim, claim);
    }
}

#[derive(Debug, PartialEq)]
enum Flaw {
    IgnoresPrefix,
    ShortensRange,
    WritesInPlace,
    KeepsDeleted,
    CleansTooMuch,
    ListsOnePage,
}

#[derive(Debug)]
struct Broken(MemoryObjectStore, Flaw);

#[async_trait]
impl ObjectStore for Broken {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        if self.1 == Flaw::WritesInPlace {
            self.0.put(key, vec![0; bytes.len()].into()).await?;
            tokio::task::yield_now().await;
        }
        self.0.put(key, bytes).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.0.get(key, if self.1 == Flaw::ShortensRange { range.start..range.end.min(10) } else { range }).await
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let all = self.0.list(if self.1 == Flaw::IgnoresPrefix { "" } else { prefix });
        if self.1 == Flaw::ListsOnePage { all.take(1000).boxed() } else { all }
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        if self.1 == Flaw::KeepsDeleted { Ok(()) } else { self.0.delete(key).await }
    }

    async fn remove_unfinished(&self, prefix: &str) -> Result<(), ObjectError> {
        if self.1 == Flaw::CleansTooMuch { self.0.delete(&format!("{prefix}/x")).await } else { Ok(()) }
    }
}
