//! Fills packs, and uploads each while the next one fills.

use std::sync::Arc;

use blockraft_blocks::Block;
use blockraft_node_core::packs::layout::{PackId, read};
use blockraft_node_core::packs::pack::OpenPack;
use blockraft_objects::ObjectStore;
use tokio::task::JoinSet;

use crate::backup::repository::error::BackupError;

pub(crate) struct PackWriter {
    store: Arc<dyn ObjectStore>,
    check: PackUploadCheck,
    open: Option<OpenPack>,
    uploads: JoinSet<Result<(), BackupError>>,
    /// The total size of the packs finished so far, and of their indexes.
    bytes: u64,
}

/// How the upload of a pack is confirmed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PackUploadCheck {
    Acknowledged,
    /// The uploaded pack is read back and compared with the bytes that were sent. Used when a prune rewrites blocks,
    /// since it then deletes their old pack.
    ReadBack,
}

impl PackWriter {
    pub(crate) fn new(store: &Arc<dyn ObjectStore>, check: PackUploadCheck) -> Self {
        Self { store: Arc::clone(store), check, open: None, uploads: JoinSet::new(), bytes: 0 }
    }

    pub(crate) async fn push(&mut self, block: Block) -> Result<(), BackupError> {
        match &mut self.open {
            Some(pack) if pack.has_space_for(&block) => pack.push(block),
            _ => {
                self.upload(UPLOADS_MAX).await?;
                self.open = Some(OpenPack::new(block, PACK_BYTES_MAX));
            }
        }
        Ok(())
    }

    /// Waits until all blocks are stored, and returns the number of bytes written.
    pub(crate) async fn finish(mut self) -> Result<u64, BackupError> {
        self.upload(0).await?;
        Ok(self.bytes)
    }

    /// Begins the upload of the open pack, and waits until at most `left` uploads are in progress.
    async fn upload(&mut self, left: usize) -> Result<(), BackupError> {
        if let Some((pack, index)) = self.open.take().map(OpenPack::close) {
            let store = Arc::clone(&self.store);
            let check = self.check;
            let index = index.encode();
            self.bytes += (pack.len() + index.len()) as u64;
            let id = PackId(rand::random());
            self.uploads.spawn(async move {
                let key = id.pack_key();
                // Clone the pack only if it will be read back, because only an unshared buffer can be encrypted in
                // place.
                let expected = (check == PackUploadCheck::ReadBack).then(|| pack.clone());
                store.put(&key, pack).await?;
                if let Some(pack) = expected
                    && read(&*store, &key, 0..pack.len() as u64).await? != Some(pack)
                {
                    return Err(BackupError::NotStored { key });
                }
                Ok(store.put(&id.index_key(), index).await?)
            });
        }
        while left < self.uploads.len() {
            self.uploads.join_next().await.transpose()?.transpose()?;
        }
        Ok(())
    }
}

/// The maximum size of a pack. Small in tests, so that a few blocks fill many packs.
const PACK_BYTES_MAX: usize = if cfg!(test) { 2 << 10 } else { 32 << 20 };

/// The maximum number of uploads in flight while the next pack fills.
const UPLOADS_MAX: usize = 1;
