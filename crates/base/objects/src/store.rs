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

    /// Reads exactly the bytes of `range`, which must not be empty. The range limits the memory that a read uses.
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

    /// Lists all objects below `prefix`, in any order. The prefix has no trailing slash; an empty prefix lists the
    /// whole store.
    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>>;

    /// Removes an object. An absent object is no error.
    async fn delete(&self, key: &str) -> Result<(), ObjectError>;

    /// Removes the leftovers of interrupted puts below the prefix, which listings don't show. No put below the prefix
    /// may be in progress.
    async fn remove_unfinished(&self, _prefix: &str) -> Result<(), ObjectError> {
        Ok(())
    }

    /// Like [`remove_unfinished`](Self::remove_unfinished), for a prefix that may also hold other programs' files.
    ///
    /// A store that recognizes leftovers only by their names must remove only those directly in `prefix` whose key
    /// `is_own` accepts. A store that wraps another must pass the call on.
    async fn remove_unfinished_of(
        &self,
        prefix: &str,
        _is_own: for<'k> fn(&'k str) -> bool,
    ) -> Result<(), ObjectError> {
        self.remove_unfinished(prefix).await
    }
}
