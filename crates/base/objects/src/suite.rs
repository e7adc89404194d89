//! A conformance suite for implementations of [`ObjectStore`].
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), blockraft_objects::suite::ObjectStoreViolation> {
//! blockraft_objects::suite::run(&blockraft_objects::MemoryObjectStore::new()).await
//! # }
//! ```
//!
//! The suite can't test durability or killed processes.

use std::fmt::Debug;
use std::ops::Range;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, future, stream};

use crate::error::{ErrorKind, ObjectError};
use crate::store::{ObjectInfo, ObjectStore};

/// A requirement of the [`ObjectStore`] trait that a store violates.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the object store breaks the claim `{claim}`: {what}")]
#[non_exhaustive]
pub struct ObjectStoreViolation {
    /// The name of the violated requirement.
    pub claim: &'static str,
    /// The observed and the expected result.
    pub what: String,
}

/// Checks all requirements on an empty store, and leaves about a thousand small objects there.
///
/// # Errors
/// The first [`ObjectStoreViolation`].
pub async fn run(store: &dyn ObjectStore) -> Result<(), ObjectStoreViolation> {
    let broken = |claim| move |CheckFailure(what)| ObjectStoreViolation { claim, what };
    listed(store, "", &[]).await.map_err(broken("the_store_begins_empty"))?;
    listings(store).await.map_err(broken("a_listing_shows_exactly_its_folder"))?;
    ranges(store).await.map_err(broken("a_get_returns_exactly_its_range"))?;
    replacement(store).await.map_err(broken("a_put_replaces_atomically"))?;
    deletes(store).await.map_err(broken("a_deleted_object_is_absent"))?;
    cleaning(store).await.map_err(broken("finished_objects_outlast_cleaning"))?;
    pages(store).await.map_err(broken("a_long_listing_is_complete"))
}

async fn listings(store: &dyn ObjectStore) -> Result<(), CheckFailure> {
    let all = [("a/b/deep", 3), ("a/empty", 0), ("ab/x 1+%41.car", 2), ("top", 1)];
    for (key, len) in all {
        store.put(key, vec![7; len as usize].into()).await?;
    }
    listed(store, "", &all).await?;
    listed(store, "a", &all[..2]).await?;
    listed(store, "a/b", &all[..1]).await?;
    listed(store, "top", &[]).await?;
    listed(store, "absent", &[]).await
}

async fn ranges(store: &dyn ObjectStore) -> Result<(), CheckFailure> {
    let bytes = Bytes::from_static(b"0123456789");
    store.put("digits", bytes.clone()).await?;
    for range in [0..10, 0..1, 3..7, 9..10] {
        same(store.get("digits", range.start as u64..range.end as u64).await?, bytes.slice(range))?;
    }
    for range in [0..11, 10..11, 20..30, 0..u64::MAX] {
        fails(store, "digits", range, ErrorKind::OutOfRange).await?;
    }
    store.put("empty", Bytes::new()).await?;
    fails(store, "empty", 0..1, ErrorKind::OutOfRange).await
}

async fn replacement(store: &dyn ObjectStore) -> Result<(), CheckFailure> {
    let [old, new] = [1, 2].map(|byte| Bytes::from(vec![byte; 1 << 20]));
    store.put("put/x", old.clone()).await?;
    let ((), read) = future::try_join(store.put("put/x", new.clone()), store.get("put/x", 0..1 << 20)).await?;
    if read != old && read != new {
        return Err(CheckFailure("a read during a put returned neither the old nor the new bytes".to_owned()));
    }
    store.put("put/x", "short".into()).await?;
    same(store.get("put/x", 0..5).await?, "short".into())?;
    listed(store, "put", &[("put/x", 5)]).await
}

async fn deletes(store: &dyn ObjectStore) -> Result<(), CheckFailure> {
    store.put("delete/x", "1".into()).await?;
    store.put("delete/xy", "1".into()).await?;
    for key in ["delete/x", "delete/x", "absent/x"] {
        store.delete(key).await?;
        fails(store, key, 0..1, ErrorKind::NotFound).await?;
    }
    listed(store, "delete", &[("delete/xy", 1)]).await
}

async fn cleaning(store: &dyn ObjectStore) -> Result<(), CheckFailure> {
    store.put("clean/x", "1".into()).await?;
    for prefix in ["clean", "absent", ""] {
        store.remove_unfinished(prefix).await?;
    }
    listed(store, "clean", &[("clean/x", 1)]).await
}

async fn pages(store: &dyn ObjectStore) -> Result<(), CheckFailure> {
    let put = |number| async move { store.put(&format!("pages/{number}"), Bytes::new()).await };
    stream::iter(0..=PAGE).map(Ok).try_for_each_concurrent(32, put).await?;
    same(store.list("pages").try_collect::<Vec<_>>().await?.len(), PAGE + 1)
}

async fn listed(store: &dyn ObjectStore, prefix: &str, expected: &[(&str, u64)]) -> Result<(), CheckFailure> {
    let mut found: Vec<_> = store.list(prefix).try_collect().await?;
    found.sort();
    same(found, expected.iter().map(|&(key, len)| ObjectInfo::new(key, len)).collect())
}

async fn fails(store: &dyn ObjectStore, key: &str, range: Range<u64>, kind: ErrorKind) -> Result<(), CheckFailure> {
    match store.get(key, range.clone()).await {
        Err(error) if error.kind() == kind => Ok(()),
        other => Err(CheckFailure(format!("bytes {range:?} of {key}: found {other:?}, expected {kind:?}"))),
    }
}

fn same<T: Debug + PartialEq>(found: T, expected: T) -> Result<(), CheckFailure> {
    if found == expected { Ok(()) } else { Err(CheckFailure(format!("found {found:?}, expected {expected:?}"))) }
}

struct CheckFailure(String);

impl From<ObjectError> for CheckFailure {
    fn from(error: ObjectError) -> Self {
        Self(error.to_string())
    }
}

/// The maximum number of objects in one S3 list response.
const PAGE: usize = 1000;
