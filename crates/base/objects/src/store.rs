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
    /// The object's full key, including the prefix that was listed.
    pub key: String,
    /// The length in bytes.
    pub len: u64,
}

impl ObjectInfo {
    /// Creates the listing entry for an object with this `key` and a length of `len` bytes.
    pub fn new(key: impl Into<String>, len: u64) -> Self {
        Self { key: key.into(), len }
    }
}

/// A store of objects, addressed by keys such as `packs/0a1b.car`.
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
    /// A store that doesn't use the network needn't call `progress`. A store that wraps another should forward this
    /// call.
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
    /// If a store can recognize leftovers only by their names, it must remove only those that are directly in `prefix`
    /// and whose key `is_own` accepts. A store that wraps another must forward this call.
    async fn remove_unfinished_of(
        &self,
        prefix: &str,
        _is_own: for<'k> fn(&'k str) -> bool,
    ) -> Result<(), ObjectError> {
        self.remove_unfinished(prefix).await
    }
}
