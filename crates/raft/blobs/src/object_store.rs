//! Implements the `ObjectStore` trait of the crate `object_store` for [`Blobs`].

mod attributes;
mod listing;
mod multipart;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use async_trait::async_trait;
use blockraft_raft::ErrorKind;
use blockraft_raft_blocks::BlockError;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyMode, CopyOptions, Error, Extensions, GetOptions, GetRange, GetResult, GetResultPayload, ListResult,
    MultipartUpload, ObjectMeta, ObjectStore, PutMode, PutMultipartOptions, PutPayload, PutResult, RenameOptions,
    RenameTargetMode, Result,
};

use crate::blobs::Blobs;
use crate::error::BlobError;
use crate::info::BlobInfo;
use crate::object_store::multipart::MultipartBlob;
use crate::options::{ByteRange, Condition, PutOptions};

/// Serves SlateDB, DataFusion and other users of the crate `object_store`. It needs the feature `object_store`.
///
/// Several methods of `Blobs` have the same names as the trait's, so call it through an `Arc<dyn ObjectStore>`.
///
/// - A path is a blob's name, and an ETag is its version. Earlier versions aren't kept, so `ObjectMeta::version` is
///   `None`.
/// - Custom attributes are the blob's metadata. The standard ones are stored under keys such as `:content-type`. Tags
///   are ignored.
/// - Deleting an absent object succeeds, as in S3.
/// - No `Path` can address a name such as `/a`, `a/`, `a//b` or `a/../b`, or one with an ASCII control character.
///   Listings skip such blobs, and log the warning `skipped_blob_name`.
/// - An error that a retry can fix, such as the loss of the majority, is `Generic`. Errors that it can't fix are
///   `NotSupported`, unless they have their own variant: an invalid name or range, too much metadata, a request for an
///   earlier version, damaged records, and a member that has stopped.
#[async_trait]
impl ObjectStore for Blobs {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: object_store::PutOptions,
    ) -> Result<PutResult> {
        let condition = put_condition(location, options.mode)?;
        let options = PutOptions { condition, metadata: attributes::to_metadata(&options.attributes)? };
        let body = stream::iter(payload).map(Ok::<_, Infallible>);
        Ok(put_result(&self.put_stream(location.as_ref(), body, options).await.map_err(convert)?))
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let options =
            PutOptions { condition: Condition::Always, metadata: attributes::to_metadata(&options.attributes)? };
        let writer = self.writer().await.map_err(convert)?;
        Ok(Box::new(MultipartBlob::new(location.clone(), options, writer)))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        if options.version.is_some() {
            return Err(unsupported("only the latest version of a blob is kept; use `if_match` with its ETag"));
        }
        if options.head {
            return head(self, location, &options).await;
        }
        options.range.as_ref().map_or(Ok(()), GetRange::is_valid).map_err(unsupported)?;
        let range = match options.range.clone() {
            None => ByteRange::From(0),
            Some(GetRange::Bounded(range)) => ByteRange::Bounded(range),
            Some(GetRange::Offset(start)) => ByteRange::From(start),
            Some(GetRange::Suffix(length)) => ByteRange::Suffix(length),
        };
        let download = match self.get_range(location.as_ref(), range).await {
            Ok(download) => download,
            Err(error) => {
                // If a shorter blob has replaced the expected one, the caller needs to hear of its precondition.
                if matches!(error, BlobError::InvalidRange { .. }) {
                    head(self, location, &options).await?;
                }
                return Err(convert(error));
            }
        };
        let mut result = checked_result(location, download.info(), &options)?;
        result.range = download.range();
        result.payload = GetResultPayload::Stream(download.map_err(convert).boxed());
        Ok(result)
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let blobs = self.clone();
        locations.map(move |location| delete(blobs.clone(), location)).buffered(CONCURRENT_DELETES).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.list_with_offset(prefix, &Path::ROOT)
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> BoxStream<'static, Result<ObjectMeta>> {
        listing::descendants(self, prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        listing::children(prefix, |prefix, first, limit| async move {
            self.list_page(&prefix, first.as_ref().map(String::as_str), limit).await
        })
        .await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let condition = match options.mode {
            CopyMode::Overwrite => Condition::Always,
            CopyMode::Create => Condition::IfAbsent,
        };
        self.copy(from.as_ref(), to.as_ref(), condition).await.map(drop).map_err(convert)
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        let condition = match options.target_mode {
            RenameTargetMode::Overwrite => Condition::Always,
            RenameTargetMode::Create => Condition::IfAbsent,
        };
        self.rename(from.as_ref(), to.as_ref(), condition).await.map(drop).map_err(convert)
    }
}

/// `ObjectStore` requires it.
impl fmt::Display for Blobs {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(STORE_NAME)
    }
}

fn put_condition(location: &Path, mode: PutMode) -> Result<Condition> {
    match mode {
        PutMode::Overwrite => Ok(Condition::Always),
        PutMode::Create => Ok(Condition::IfAbsent),
        PutMode::Update(expected) => {
            let e_tag = expected.e_tag.ok_or_else(|| unsupported("a conditional update needs the object's ETag"))?;
            let no_match = |_| convert(BlobError::VersionMismatch { name: location.to_string() });
            e_tag.parse().map(Condition::IfVersion).map_err(no_match)
        }
    }
}

fn put_result(info: &BlobInfo) -> PutResult {
    PutResult { e_tag: Some(info.version.to_string()), version: None, extensions: Extensions::new() }
}

async fn head(blobs: &Blobs, location: &Path, options: &GetOptions) -> Result<GetResult> {
    let info = blobs.head(location.as_ref()).await.map_err(convert)?;
    checked_result(location, &info, options)
}

/// Checks the preconditions against `info`, and returns a result without bytes.
fn checked_result(location: &Path, info: &BlobInfo, options: &GetOptions) -> Result<GetResult> {
    let meta = object_meta(location.clone(), info);
    options.check_preconditions(&meta)?;
    Ok(GetResult {
        payload: GetResultPayload::Stream(stream::empty().boxed()),
        meta,
        range: 0..0,
        attributes: attributes::from_metadata(&info.metadata),
        extensions: Extensions::new(),
    })
}

fn object_meta(location: Path, info: &BlobInfo) -> ObjectMeta {
    // The conversion panics for a time that chrono can't represent, and the writer's clock may have been wrong.
    let last_modified = info.modified.min(UNIX_EPOCH + END_OF_YEAR_9999).into();
    ObjectMeta { location, last_modified, size: info.size, e_tag: Some(info.version.to_string()), version: None }
}

async fn delete(blobs: Blobs, location: Result<Path>) -> Result<Path> {
    let location = location?;
    match blobs.delete(location.as_ref(), Condition::Always).await {
        Ok(()) | Err(BlobError::NotFound { .. }) => Ok(location),
        Err(error) => Err(convert(error)),
    }
}

/// Callers such as SlateDB repeat a call for as long as it fails with `Generic`.
fn convert(error: BlobError) -> Error {
    use ErrorKind::{DataLost, Failed, Invalid, Removed, Stopped, TooLarge};
    match &error {
        BlobError::NotFound { name } => Error::NotFound { path: name.clone(), source: error.into() },
        BlobError::AlreadyExists { name } => Error::AlreadyExists { path: name.clone(), source: error.into() },
        BlobError::VersionMismatch { name } => Error::Precondition { path: name.clone(), source: error.into() },
        BlobError::InvalidName { .. }
        | BlobError::InvalidRange { .. }
        | BlobError::MetadataTooLarge { .. }
        | BlobError::Damaged => unsupported(error),
        BlobError::Block(BlockError::Raft(cause))
            if matches!(cause.kind(), DataLost | Failed | Invalid | Removed | Stopped | TooLarge) =>
        {
            unsupported(error)
        }
        BlobError::Expired | BlobError::Incomplete | BlobError::Body(_) | BlobError::Block(_) => {
            Error::Generic { store: STORE_NAME, source: error.into() }
        }
    }
}

fn unsupported(cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::NotSupported { source: cause.into() }
}

const STORE_NAME: &str = "blockraft";
/// Concurrent deletes share the log's syncs.
const CONCURRENT_DELETES: usize = 64;
const END_OF_YEAR_9999: Duration = Duration::from_secs(253_402_300_799);
