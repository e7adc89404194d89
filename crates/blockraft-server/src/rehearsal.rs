//! A copy of a data directory on which a forced recovery is rehearsed, marked by the empty file `rehearsal`.
//!
//! The copy has the real cluster's keys and bucket. So a node that runs on the copy treats the bucket as read-only, and
//! doesn't join the IPFS network. It also connects to no other node, because it would fence the real members, and a
//! member that joined it would not have the `rehearsal` file.

use std::ops::Range;
use std::sync::Arc;

use anyhow::Context;
use async_trait::async_trait;
use blockraft_node::BucketOpener;
use blockraft_objects::{ErrorKind, ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::BoxStream;

use crate::data_dir::DataDir;
use crate::durable_file;

pub(crate) fn mark(directory: &DataDir) -> Result<(), anyhow::Error> {
    let path = directory.path().join(NAME);
    durable_file::replace(&path, &[]).with_context(|| format!("writing {}", path.display()))
}

pub(crate) fn is_marked(directory: &DataDir) -> Result<bool, anyhow::Error> {
    let path = directory.path().join(NAME);
    path.try_exists().with_context(|| format!("looking for {}", path.display()))
}

/// Wraps a bucket opener or an object store, and refuses every write to the bucket.
#[derive(Debug)]
pub(crate) struct ReadOnlyBucketWrapper<T>(pub(crate) T);

#[async_trait]
impl BucketOpener for ReadOnlyBucketWrapper<Arc<dyn BucketOpener>> {
    async fn open(&self, address: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        Ok(Arc::new(ReadOnlyBucketWrapper(self.0.open(address).await?)))
    }
}

#[async_trait]
impl ObjectStore for ReadOnlyBucketWrapper<Arc<dyn ObjectStore>> {
    async fn put(&self, _key: &str, _bytes: Bytes) -> Result<(), ObjectError> {
        Err(refusal())
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.0.get(key, range).await
    }

    async fn get_watched(
        &self,
        key: &str,
        range: Range<u64>,
        progress: &(dyn Fn(usize) + Send + Sync),
    ) -> Result<Bytes, ObjectError> {
        self.0.get_watched(key, range, progress).await
    }

    fn list(&self, dir: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        self.0.list(dir)
    }

    async fn delete(&self, _key: &str) -> Result<(), ObjectError> {
        Err(refusal())
    }
}

fn refusal() -> ObjectError {
    ObjectError::new(ErrorKind::Refused, "this node is a rehearsal, and only reads the bucket; there is nothing to fix")
}

const NAME: &str = "rehearsal";
