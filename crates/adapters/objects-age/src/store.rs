//! `EncryptedObjects`, which wraps another object store and encrypts its objects.

use std::collections::HashMap;
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_objects::{ErrorKind, ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future};
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use crate::header::{AgeHeader, HEADER_BYTES_MAX, HeaderError, NAME_BYTES_MAX, encryptor, length_needed};
use crate::key::EncryptionKey;
use crate::payload::{decrypt, encrypt, plain_length, stored_range};

/// Stores each object as an age file, under its name plus [`SUFFIX`]. Objects without the suffix are invisible.
///
/// - A get reads only the 64 KiB chunks of its range. It fails with [`ErrorKind::Damaged`] if one of them or the header
///   is altered or cut off, or if the object was written in the clear, under another name or with another key.
/// - A listing reads the header of each object, for the length of its plaintext. An object of the wrong stored length is
///   listed up to the damage. A damaged object is listed with at least one byte, so that it isn't taken for empty.
/// - The filter of [`remove_unfinished_of`](ObjectStore::remove_unfinished_of) gets names with the suffix.
/// - A name has at most 256 bytes, and an object less than 4 GiB.
#[derive(Clone)]
pub struct EncryptedObjects {
    inner: Arc<dyn ObjectStore>,
    key: EncryptionKey,
    /// A cache of headers, which saves requests. An entry is outdated once its object is replaced.
    headers: Arc<Mutex<HashMap<String, AgeHeader>>>,
}

impl EncryptedObjects {
    /// Wraps `inner`, so that its objects are encrypted with `key`. Sends no request to the store.
    #[must_use]
    pub fn new(inner: Arc<dyn ObjectStore>, key: EncryptionKey) -> Self {
        Self { inner, key, headers: Arc::default() }
    }

    /// Whether the object `name` was encrypted with this key. `None` if it is missing or has no valid header.
    ///
    /// A damaged header can look like that of another key, so check several objects before rejecting a key.
    ///
    /// # Errors
    /// A request failed.
    pub async fn key_matches(&self, name: &str) -> Result<Option<bool>, ObjectError> {
        match self.read_header(name, None).await {
            Ok(Ok(_) | Err(HeaderError::OtherName)) => Ok(Some(true)),
            Ok(Err(HeaderError::OtherKey)) => Ok(Some(false)),
            Ok(Err(HeaderError::Invalid)) => Ok(None),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Fetches and verifies the header of the object `name`, and caches it. `stored` is the object's encrypted length,
    /// if a listing has reported it.
    async fn read_header(
        &self,
        name: &str,
        stored: Option<u64>,
    ) -> Result<Result<AgeHeader, HeaderError>, ObjectError> {
        let guess = stored.unwrap_or(u64::MAX).clamp(1, HEADER_BYTES_MAX as u64);
        let mut start = self.read_stored(name, 0..guess, &|_| ()).await?.unwrap_or_default();
        // If the bytes read so far don't contain the whole header, read more in growing steps. The first read may even
        // have returned nothing: a read past the end of an object fails, and the object's length may be unknown.
        while start.len() < length_needed(&start) && length_needed(&start) <= HEADER_BYTES_MAX {
            let range = 0..length_needed(&start) as u64;
            match self.read_stored(name, range, &|_| ()).await? {
                Some(longer) if start.len() < longer.len() => start = longer,
                _ => break,
            }
        }
        let header = AgeHeader::parse(&self.key, name, &start);
        if let Ok(header) = &header {
            self.remember(name, header.clone());
        }
        Ok(header)
    }

    fn remember(&self, name: &str, header: AgeHeader) {
        let mut headers = self.headers.lock();
        if headers.len() >= HEADERS_MAX {
            headers.clear();
        }
        headers.insert(name.to_owned(), header);
    }

    /// Reads a byte range of the encrypted object. Returns `None` if the range extends past the object's end.
    async fn read_stored(
        &self,
        name: &str,
        range: Range<u64>,
        progress: ProgressCallback<'_>,
    ) -> Result<Option<Bytes>, ObjectError> {
        match self.inner.get_watched(&stored_name(name), range, progress).await {
            Err(error) if error.kind() == ErrorKind::OutOfRange => Ok(None),
            read => read.map(Some),
        }
    }

    async fn read_range(
        &self,
        name: &str,
        header: AgeHeader,
        range: Range<u64>,
        progress: ProgressCallback<'_>,
    ) -> Result<Bytes, ObjectError> {
        if range.is_empty() || header.length < range.end {
            return Err(ObjectError::new(ErrorKind::OutOfRange, format!("{name} has no byte range {range:?}")));
        }
        let stored = stored_range(&header, &range);
        let chunks = self.read_stored(name, stored, progress).await?.ok_or_else(|| damaged(name))?;
        let key = self.key.clone();
        let plain = spawn_blocking(move || decrypt(&key, &header, chunks.into(), &range)).await;
        plain.map_err(|error| failed("decrypt", name, &error))?.map(Bytes::from).ok_or_else(|| damaged(name))
    }

    async fn listed(self, name: String, stored: u64) -> Result<ObjectInfo, ObjectError> {
        let length = match self.read_header(&name, Some(stored)).await {
            Ok(Ok(header)) => plain_length(&header, stored).max(header.length.min(1)),
            Ok(Err(_)) => 1,
            // The object was deleted after the inner store listed it. List it anyway, since it did exist during the
            // listing, which matters for lock objects.
            Err(error) if error.kind() == ErrorKind::NotFound => 1,
            Err(error) => return Err(error),
        };
        Ok(ObjectInfo::new(name, length))
    }
}

#[async_trait]
impl ObjectStore for EncryptedObjects {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), ObjectError> {
        let Some(length) = u32::try_from(bytes.len()).ok().filter(|_| name.len() <= NAME_BYTES_MAX) else {
            let message =
                format!("can't encrypt {name}: the limits are {NAME_BYTES_MAX} bytes per name and 4 GiB per object");
            return Err(ObjectError::new(ErrorKind::Refused, message));
        };
        let key = self.key.clone();
        let label = name.to_owned();
        let encrypting = spawn_blocking(move || {
            let encryptor = encryptor(&key, &label, length)
                .map_err(|_| io::Error::other("the age library rejected the encryption key"))?;
            encrypt(encryptor, bytes.into())
        });
        let stored = encrypting.await.unwrap_or_else(|error| Err(error.into()));
        let stored = stored.map_err(|error| failed("encrypt", name, &error))?;
        let header = Bytes::copy_from_slice(&stored[..length_needed(&stored)]);
        self.inner.put(&stored_name(name), stored.into()).await?;
        self.remember(name, AgeHeader { bytes: header, length: length.into() });
        Ok(())
    }

    async fn get(&self, name: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.get_watched(name, range, &|_| ()).await
    }

    async fn get_watched(
        &self,
        name: &str,
        range: Range<u64>,
        progress: &(dyn Fn(usize) + Send + Sync),
    ) -> Result<Bytes, ObjectError> {
        let known = self.headers.lock().get(name).cloned();
        let mut header = match known {
            Some(header) => header,
            None => self.read_header(name, None).await?.map_err(|_| damaged(name))?,
        };
        for _ in 0..ATTEMPTS_MAX {
            let error = match self.read_range(name, header.clone(), range.clone(), progress).await {
                Err(error) if matches!(error.kind(), ErrorKind::Damaged | ErrorKind::OutOfRange) => error,
                read => return read,
            };
            // The object may have been replaced since its header was read. Fetch the header again, and retry if it has
            // changed.
            let current = self.read_header(name, None).await?.map_err(|_| damaged(name))?;
            if current == header {
                return Err(error);
            }
            header = current;
        }
        Err(ObjectError::outage(format!("the object {name} was overwritten during every attempt to read it")))
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let store = self.clone();
        let encrypted = self.inner.list(prefix).try_filter_map(|ObjectInfo { key, len, .. }| {
            future::ok(key.strip_suffix(SUFFIX).map(|name| (name.to_owned(), len)))
        });
        encrypted.map_ok(move |(name, len)| store.clone().listed(name, len)).try_buffer_unordered(READS_MAX).boxed()
    }

    async fn delete(&self, name: &str) -> Result<(), ObjectError> {
        self.headers.lock().remove(name);
        self.inner.delete(&stored_name(name)).await
    }

    async fn remove_unfinished(&self, prefix: &str) -> Result<(), ObjectError> {
        self.inner.remove_unfinished(prefix).await
    }

    async fn remove_unfinished_of(&self, prefix: &str, is_own: for<'k> fn(&'k str) -> bool) -> Result<(), ObjectError> {
        self.inner.remove_unfinished_of(prefix, is_own).await
    }
}

impl fmt::Debug for EncryptedObjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EncryptedObjects").field("inner", &self.inner).finish_non_exhaustive()
    }
}

type ProgressCallback<'a> = &'a (dyn Fn(usize) + Send + Sync);

fn stored_name(name: &str) -> String {
    format!("{name}{SUFFIX}")
}

fn damaged(name: &str) -> ObjectError {
    ObjectError::new(ErrorKind::Damaged, format!("{name}{SUFFIX} is damaged, or was replaced by another object"))
}

fn failed(verb: &str, name: &str, error: &dyn fmt::Display) -> ObjectError {
    ObjectError::new(ErrorKind::Unavailable, format!("can't {verb} {name}: {error}"))
}

/// The suffix added to the name of every stored object.
pub const SUFFIX: &str = ".age";

/// The maximum number of cached headers. That many take about 10 MiB, and cover the packs and indexes for 256 GiB of
/// data.
const HEADERS_MAX: usize = 16_384;

/// The maximum number of object headers that a listing fetches concurrently.
const READS_MAX: usize = 32;

const ATTEMPTS_MAX: usize = 4;
