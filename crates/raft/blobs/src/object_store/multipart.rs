//! A multipart upload, on a [`BlobWriter`].

use async_trait::async_trait;
use futures::{FutureExt, TryFutureExt, future};
use object_store::path::Path;
use object_store::{MultipartUpload, PutPayload, PutResult, Result, UploadPart};

use crate::object_store::{convert, put_result, unsupported};
use crate::options::PutOptions;
use crate::upload::Upload;
use crate::writer::BlobWriter;

/// Parts may have any size. Dropping it releases them, like an abort.
#[derive(Debug)]
pub(super) struct MultipartBlob {
    location: Path,
    options: PutOptions,
    /// Present until the first call of `complete` or `abort`.
    writer: Option<BlobWriter>,
    /// Kept after a failed commit, so that `complete` can be repeated.
    upload: Option<Upload>,
}

impl MultipartBlob {
    pub(super) const fn new(location: Path, options: PutOptions, writer: BlobWriter) -> Self {
        Self { location, options, writer: Some(writer), upload: None }
    }
}

#[async_trait]
impl MultipartUpload for MultipartBlob {
    fn put_part(&mut self, payload: PutPayload) -> UploadPart {
        let Some(writer) = &mut self.writer else { return future::err(unsupported(CLOSED)).boxed() };
        let writes = Vec::from_iter(payload.into_iter().map(|bytes| writer.write(bytes)));
        future::try_join_all(writes).map_ok(drop).map_err(convert).boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        if let Some(writer) = self.writer.take() {
            self.upload = Some(writer.finish().await.map_err(convert)?);
        }
        let upload = self.upload.as_mut().ok_or_else(|| unsupported(CLOSED))?;
        let info = upload.commit(self.location.as_ref(), self.options.clone()).await.map_err(convert)?;
        Ok(put_result(&info))
    }

    async fn abort(&mut self) -> Result<()> {
        self.writer = None;
        self.upload = None;
        Ok(())
    }
}

const CLOSED: &str = "this multipart upload has completed, failed or been aborted; start a new one";
