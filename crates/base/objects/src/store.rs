//! The trait that an object store implements.

use std::fmt::Debug;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;

use crate::error::ObjectError;

/// One object of a listing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ObjectInfo {
    /// The whole key.
    pub key: String,
    /// The length in bytes.
    pub len: u64,
}

impl ObjectInfo {
    /// The object `key` of `len` bytes.
    pub fn new(key: impl Into<String>, len: u64) -> Self {
        Self { key: key.into(), len }
    }
}

/// Objects under keys such as `packs/0a1b.car`.
///
/// Reads and listings see every put and delete that returned before they began. Conditional writes aren't needed.
#[async_trait]
pub trait ObjectStore: Debug + Send + Sync + 'static {
    /// Stores or replaces an object atomically. The object is durable when the call returns.
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError>;

    /// Exactly the bytes of `range`, which isn't empty. The caller's range bounds the memory of a read.
    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError>;

    /// Like [`get`](Self::get), and calls `progress` with the length of each part that arrives.
    ///
    /// A store without a network needn't report. A store that wraps another should pass the call on.
    async fn get_watched(
        &self,
        key: &str,
        range: Range<u64>,
        _progress: &(dyn Fn(usize) + Send + Sync),
    ) -> Result<Bytes, ObjectError> {
        self.get(key, range).await
    }

    /// All objects below `prefix`, in any order. The folder has no slash at its end; the empty folder is the whole store.
    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>>;

    /// Removes an object. An absent object is no error.
    async fn delete(&self, key: &str) -> Result<(), ObjectError>;

    /// Frees what interrupted puts left below `folder` and listings don't show. No put there may be under way.
    async fn remove_unfinished(&self, _prefix: &str) -> Result<(), ObjectError> {
        Ok(())
    }

    /// Like [`remove_unfinished`](Self::remove_unfinished), for a folder that may hold the files of others.
    ///
    /// A store that knows leftovers only by their names must free just those directly in `prefix` whose key `is_own`
    /// accepts. A store that wraps another must pass the call on.
    async fn remove_unfinished_of(
        &self,
        prefix: &str,
        _is_own: for<'k> fn(&'k str) -> bool,
    ) -> Result<(), ObjectError> {
        self.remove_unfinished(prefix).await
    }
}
