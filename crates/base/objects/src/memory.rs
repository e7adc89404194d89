//! An object store in memory.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use parking_lot::Mutex;

use crate::error::{ErrorKind, ObjectError};
use crate::store::{ObjectInfo, ObjectStore};

/// Objects in memory. Clones share the content.
#[derive(Clone, Default)]
pub struct MemoryObjectStore {
    objects: Arc<Mutex<BTreeMap<String, Bytes>>>,
}

impl MemoryObjectStore {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }
}

impl fmt::Debug for MemoryObjectStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryObjectStore").field("objects", &self.objects.lock().len()).finish()
    }
}

#[async_trait]
impl ObjectStore for MemoryObjectStore {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        self.objects.lock().insert(key.to_owned(), bytes);
        Ok(())
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        match self.objects.lock().get(key) {
            None => Err(ObjectError::new(ErrorKind::NotFound, format!("{key} is missing"))),
            Some(bytes) if range.is_empty() || range.end > bytes.len() as u64 => {
                Err(ObjectError::new(ErrorKind::OutOfRange, format!("{key} has no byte range {range:?}")))
            }
            Some(bytes) => Ok(bytes.slice(range.start as usize..range.end as usize)),
        }
    }

    fn list(&self, key_prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let prefix = if key_prefix.is_empty() { String::new() } else { format!("{key_prefix}/") };
        let objects = self.objects.lock();
        // List the keys in descending order, so that tests catch a caller that relies on sorted listings.
        let below = objects.iter().rev().filter(|(key, _)| key.starts_with(&prefix));
        let listed: Vec<_> = below.map(|(key, bytes)| Ok(ObjectInfo::new(key, bytes.len() as u64))).collect();
        stream::iter(listed).boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.objects.lock().remove(key);
        Ok(())
    }
}
