//! Implements the object store trait on top of the `object_store` crate.

use std::fmt;
use std::ops::Range;

use async_trait::async_trait;
use blockraft_objects::{ErrorKind, ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt, future};
use object_store::client::HttpError;
use object_store::path::Path;
use object_store::{Attribute, GetOptions, GetResult, GetResultPayload, ObjectStoreExt, PutOptions, RetryError};

use crate::failure::{StoreLocation, cause, refused};

/// Wraps a store of the `object_store` crate, and rewrites its errors for operators.
pub(crate) struct ObjectStoreAdapter {
    inner: Box<dyn object_store::ObjectStore>,
    site: StoreLocation,
    storage_class: Option<String>,
}

impl ObjectStoreAdapter {
    pub(crate) fn new(inner: impl object_store::ObjectStore, site: StoreLocation) -> Self {
        Self { inner: Box::new(inner), site, storage_class: None }
    }

    pub(crate) fn in_class(self, storage_class: Option<String>) -> Self {
        Self { storage_class, ..self }
    }

    /// Reads `range` of an object. Returns `None` if the range is empty or extends past the end of the object.
    async fn read(
        &self,
        path: &Path,
        range: Range<u64>,
        progress: &(dyn Fn(usize) + Send + Sync),
    ) -> object_store::Result<Option<Bytes>> {
        // Don't request an empty range, or an offset that overflows the signed integers that servers parse it into.
        if range.is_empty() || i64::try_from(range.end).is_err() {
            return Ok(None);
        }
        let options = GetOptions { range: Some(range.clone().into()), ..GetOptions::default() };
        let error = match self.inner.get_opts(path, options).await {
            Ok(found) if found.range != range => return Ok(None),
            Ok(found) => {
                let bytes = body(found, progress).await?;
                return Ok((bytes.len() as u64 == range.end - range.start).then_some(bytes));
            }
            Err(error) => error,
        };
        let too_short = match cause::<RetryError>(&error) {
            Some(response) => response.status() == Some(reqwest::StatusCode::RANGE_NOT_SATISFIABLE),
            None if cause::<HttpError>(&error).is_some() || cause::<ObjectError>(&error).is_some() => false,
            // The cause may be a range past the object's end, for which `object_store` has no public error type. To
            // find out, fetch the object's size.
            None => self.inner.head(path).await.is_ok_and(|object| object.size < range.end),
        };
        if too_short { Ok(None) } else { Err(error) }
    }
}

impl fmt::Debug for ObjectStoreAdapter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.site.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for ObjectStoreAdapter {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        let mut options = PutOptions::default();
        if let Some(class) = self.storage_class.clone().filter(|_| bytes.len() >= CLASS_BYTES_MIN) {
            options.attributes.insert(Attribute::StorageClass, class.into());
        }
        let put = self.inner.put_opts(&key_path(key)?, bytes.into(), options).await;
        put.map(drop).map_err(|error| self.site.explain("write", key, &error))
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.get_watched(key, range, &|_| ()).await
    }

    async fn get_watched(
        &self,
        key: &str,
        range: Range<u64>,
        progress: &(dyn Fn(usize) + Send + Sync),
    ) -> Result<Bytes, ObjectError> {
        let read = self.read(&key_path(key)?, range.clone(), progress).await;
        read.map_err(|error| self.site.explain("read", key, &error))?.ok_or_else(|| {
            ObjectError::new(ErrorKind::OutOfRange, format!("{} has no byte range {range:?}", self.site.name(key)))
        })
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let path = match prefix_path(prefix) {
            Ok(path) => path,
            Err(error) => return stream::iter([Err(error)]).boxed(),
        };
        let site = self.site.clone();
        let prefix = prefix.to_owned();
        self.inner
            .list(Some(&path))
            // Skip the empty object, named like the prefix, that web consoles create to mark a directory.
            .try_filter(move |object| future::ready(object.location != path))
            .map_ok(|object| ObjectInfo::new(object.location, object.size))
            .map_err(move |error| site.explain("list", &prefix, &error))
            .boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        match self.inner.delete(&key_path(key)?).await.map_err(|error| self.site.explain("delete", key, &error)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }
}

/// Collects the response body, reporting each chunk to `progress`. Stops early if the server sends more than the
/// requested range.
async fn body(found: GetResult, progress: &(dyn Fn(usize) + Send + Sync)) -> object_store::Result<Bytes> {
    let GetResultPayload::Stream(mut pieces) = found.payload else { return found.bytes().await };
    let length = (found.range.end - found.range.start) as usize;
    let mut bytes = Vec::with_capacity(length);
    while bytes.len() <= length
        && let Some(piece) = pieces.try_next().await?
    {
        bytes.extend_from_slice(&piece);
        progress(piece.len());
    }
    Ok(bytes.into())
}

pub(crate) fn prefix_path(prefix: &str) -> Result<Path, ObjectError> {
    if prefix.is_empty() { Ok(Path::default()) } else { key_path(prefix) }
}

/// Refuses keys that would escape the store's root, that a listing would return in a changed form, or that look like a
/// staging file.
fn key_path(key: &str) -> Result<Path, ObjectError> {
    Path::parse(key).ok().filter(|path| !key.is_empty() && path.as_ref() == key && !key.contains('#')).ok_or_else(
        || refused(format!("invalid key {key:?}: use names between single slashes, without `.`, `..` and `#`")),
    )
}

/// Minimum size of an object that uses the configured storage class. Cheap classes bill for a minimum size and
/// duration, which suits neither locks nor manifests.
const CLASS_BYTES_MIN: usize = 128 << 10;
