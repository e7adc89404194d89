//! Detects store files that are deleted while the node runs. It rescues deleted segments, and stops the node if a whole
//! store is lost.
//!
//! A deleted segment that the node has open is copied to a new one while writes pause; the node must not stop before it logs
//! `segment_rescued`. The blocks of any other deleted segment are fetched from other members. The node exits if the data
//! directory, `blocks`, or the `CURRENT` file of the log or catalog is deleted. The check uses file names, so it doesn't
//! detect a replaced file, and it doesn't cover the other files of the log and catalog.

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::os::unix::fs::MetadataExt;
use std::path::{self, Path, PathBuf};
use std::sync::{Arc, Weak};

use anyhow::{anyhow, ensure};
use async_trait::async_trait;
use blockraft_blocks_segment::SegmentStore;
use blockraft_node::{DeletedFileCheck, Node};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::data_dir::DataDir;
use crate::error::{ErrorKind, ServerError};
use crate::file_access::is_absent;

#[derive(Debug)]
pub(crate) struct FileWatch {
    /// For each store, a path that must exist for the store to be reopened.
    vital: Arc<[PathBuf]>,
    /// The path and inode of the default block store's directory, to detect an unmount. Rescued segments must not be
    /// written to the bare mount point.
    blocks: Option<(PathBuf, Inode)>,
    /// The default block store. Dangling if a custom block store is used.
    segments: Weak<SegmentStore>,
    lacks_segments: AtomicBool,
}

/// The device and inode numbers.
type Inode = (u64, u64);

impl FileWatch {
    /// Watches the opened stores of `directory`.
    pub(crate) fn new(directory: &DataDir, segments: Weak<SegmentStore>) -> Self {
        let log = directory.log().join("db/CURRENT");
        let catalog = directory.catalog().join("CURRENT");
        let paths = [directory.path().to_owned(), log, catalog, directory.blocks()].into_iter();
        // Skip absent paths: custom stores don't have them.
        let vital = paths.flat_map(path::absolute).filter(|path| !is_absent(path)).collect();
        let blocks = path::absolute(directory.blocks()).ok().filter(|_| segments.strong_count() > 0);
        let blocks = blocks.and_then(|path| inode(&path).map(|opened| (path, opened)));
        Self { vital, blocks, segments, lacks_segments: AtomicBool::new(false) }
    }

    /// Resolves once a store's files have been deleted or unmounted. The node must then stop, or it would acknowledge
    /// writes that are gone after a restart.
    pub(crate) async fn store_is_gone(&self, node: &Node) -> ServerError {
        let mut known_losses = 0;
        loop {
            sleep(LOOK_INTERVAL).await;
            if let Err(error) = self.find_stores().await {
                return ErrorKind::Storage.because(error);
            }
            let _shown_by_health_and_scrub = self.rescue_segments().await;
            let losses = self.segments.upgrade().map_or(0, |store| store.status().segments_lost);
            if core::mem::replace(&mut known_losses, losses) < losses {
                node.note_lost_copies();
            }
        }
    }

    async fn find_stores(&self) -> Result<(), anyhow::Error> {
        let vital = Arc::clone(&self.vital);
        let blocks = self.blocks.clone();
        // Treat a path as gone only if it is certainly missing or replaced. Other errors may be temporary, and the
        // stores report those themselves.
        let gone = spawn_blocking(move || {
            let replaced = blocks.filter(|(path, opened)| inode(path).is_some_and(|now| now != *opened));
            let removed = vital.iter().find(|path| matches!(path.try_exists(), Ok(false)));
            removed.cloned().or(replaced.map(|(path, _)| path))
        });
        gone.await?.map_or(Ok(()), |path| {
            Err(anyhow!(
                "{} was removed or unmounted while the node ran; bring it back if you can, then run `blockraft serve` \
                 again, which repairs the loss or says how to fix it",
                path.display()
            ))
        })
    }

    async fn rescue_segments(&self) -> Result<(), anyhow::Error> {
        let Some(store) = self.segments.upgrade() else { return Ok(()) };
        let mut missing = store.missing_segments().await?;
        if !missing.is_empty() {
            self.lacks_segments.store(true, Ordering::Relaxed);
            for segment in missing {
                store.rescue_segment(segment).await?;
            }
            missing = store.missing_segments().await?;
        }
        self.lacks_segments.store(!missing.is_empty(), Ordering::Relaxed);
        ensure!(
            missing.is_empty(),
            "segment files were removed, and their blocks aren't copied yet: free disk space, then run `blockraft scrub`"
        );
        Ok(())
    }
}

#[async_trait]
impl DeletedFileCheck for FileWatch {
    async fn check(&self) -> Result<(), String> {
        let in_words = |error: anyhow::Error| format!("{error:#}");
        self.find_stores().await.map_err(in_words)?;
        self.rescue_segments().await.map_err(in_words)
    }

    fn lacks_files(&self) -> bool {
        self.lacks_segments.load(Ordering::Relaxed)
    }
}

fn inode(path: &Path) -> Option<Inode> {
    path.metadata().ok().map(|found| (found.dev(), found.ino()))
}

const LOOK_INTERVAL: Duration = Duration::from_secs(2);
