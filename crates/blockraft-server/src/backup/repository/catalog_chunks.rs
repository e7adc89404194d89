//! Writes and reads the catalog of a backup: the pages of a catalog dump, stored in numbered objects called chunks.

use std::fs::File;
use std::io::{self, Read, Seek, Write};

use blockraft_catalog::dump::DumpPage;
use blockraft_catalog::tiering::{DumpMergeStep, DumpMerger};
use blockraft_node_core::packs::chunk::{frame, key, take_page};
use blockraft_node_core::packs::layout::read;
use blockraft_node_core::packs::manifest::{self, BackupManifest, DumpLayer, digest};
use blockraft_objects::ObjectStore;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};

use crate::backup::repository::error::BackupError;

/// Buffers a catalog dump in a temporary file, so that the node can release its catalog snapshot before the blocks are
/// copied.
pub(crate) struct DumpSpool {
    file: File,
    chunk_lengths: Vec<usize>,
}

impl DumpSpool {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { file: tempfile::tempfile()?, chunk_lengths: Vec::new() })
    }

    pub(crate) fn push(&mut self, page: &[u8]) -> io::Result<()> {
        let framed = frame(page);
        match self.chunk_lengths.last_mut() {
            Some(length) if *length + framed.len() <= CHUNK_BYTES_MAX => *length += framed.len(),
            _ => self.chunk_lengths.push(framed.len()),
        }
        self.file.write_all(&framed)
    }

    /// Stores the chunks of backup `id`, and returns their lengths and digests.
    pub(crate) async fn upload(mut self, store: &dyn ObjectStore, id: &str) -> Result<Vec<(u64, String)>, BackupError> {
        self.file.rewind()?;
        let mut chunks = Vec::new();
        for (number, length) in self.chunk_lengths.into_iter().enumerate() {
            let mut chunk = vec![0; length];
            self.file.read_exact(&mut chunk)?;
            chunks.push((length as u64, digest(&chunk)));
            store.put(&key(id, number), chunk.into()).await?;
        }
        Ok(chunks)
    }
}

/// Streams the pages of a backup's catalog dump, in order.
pub(crate) fn pages<'a>(
    store: &'a dyn ObjectStore,
    backup: &'a BackupManifest,
) -> BoxStream<'a, Result<DumpPage, BackupError>> {
    let mut layers: Vec<_> = backup.layers().into_iter().map(|layer| layer_pages(store, backup, layer)).collect();
    if layers.len() == 1 {
        return layers.remove(0);
    }
    let newer = move |_| BackupError::Newer { key: manifest::key(&backup.id) };
    let merged =
        stream::try_unfold((DumpMerger::new(layers.len()), layers), move |(mut merge, mut layers)| async move {
            loop {
                match merge.step().map_err(newer)? {
                    DumpMergeStep::Needs(layer) => merge.feed(layers[layer].try_next().await?).map_err(newer)?,
                    DumpMergeStep::Page(page) => return Ok(Some((page, (merge, layers)))),
                    DumpMergeStep::End => return Ok(None),
                }
            }
        });
    merged.fuse().boxed()
}

fn layer_pages<'a>(
    store: &'a dyn ObjectStore,
    backup: &'a BackupManifest,
    DumpLayer { id, chunks, .. }: DumpLayer,
) -> BoxStream<'a, Result<DumpPage, BackupError>> {
    let chunk = move |(key, (length, expected)): (String, (u64, String))| async move {
        let Some(mut rest) = read(store, &key, 0..length).await?.filter(|chunk| digest(chunk) == expected) else {
            return Err(BackupError::Damaged { id: backup.id.clone(), key });
        };
        let next = move || {
            (!rest.is_empty()).then(|| {
                take_page(&mut rest)
                    .and_then(|page| DumpPage::decode(&page).ok())
                    .ok_or_else(|| BackupError::Newer { key: key.clone() })
            })
        };
        Ok(stream::iter(std::iter::from_fn(next)))
    };
    stream::iter((0..chunks.len()).map(move |number| key(&id, number)).zip(chunks)).then(chunk).try_flatten().boxed()
}

const CHUNK_BYTES_MAX: usize = if cfg!(test) { 256 } else { 8 << 20 };
