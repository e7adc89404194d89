//! Saves the progress of the block scrub across restarts, in the file `scrub` of the data directory.
//!
//! After a crash, the scrub repeats the last few seconds of its work. An unreadable file is treated as missing, with a
//! warning.

use core::time::Duration;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_node::{Node, ScrubCheckpoint};
use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::warn;

use crate::durable_file;

#[derive(Clone, Debug)]
pub(crate) struct ScrubCheckpointFile {
    path: PathBuf,
    /// The checkpoint that the file currently contains. The lock is held while the file is written.
    written: Arc<Mutex<ScrubCheckpoint>>,
}

impl ScrubCheckpointFile {
    /// Reads the saved scrub checkpoint from the data directory, or returns the default if there is no usable one.
    pub(crate) fn open(directory: &Path) -> (Self, ScrubCheckpoint) {
        let path = directory.join("scrub");
        let mut bytes = Vec::new();
        let read = match File::open(&path).and_then(|file| file.take(BYTES_MAX).read_to_end(&mut bytes)) {
            Ok(_) => ScrubCheckpoint::decode(&bytes),
            Err(error) => (error.kind() == io::ErrorKind::NotFound).then(ScrubCheckpoint::default),
        };
        if read.is_none() {
            warn!(path = %path.display(), "scrub_position_lost");
        }
        let checkpoint = read.unwrap_or_default();
        (Self { path, written: Arc::new(Mutex::new(checkpoint.clone())) }, checkpoint)
    }

    /// Periodically saves the scrub checkpoint of `node`. Never returns.
    pub(crate) async fn keep(self, node: Node) {
        loop {
            self.write(node.scrub_checkpoint()).await;
            sleep(WRITE_INTERVAL).await;
        }
    }

    /// Saves `checkpoint` unless it is unchanged. A failure is only logged, because a node must keep running on a full
    /// disk.
    pub(crate) async fn write(&self, checkpoint: ScrubCheckpoint) {
        let Self { path, written } = self.clone();
        let write = move || {
            let mut written = written.lock();
            if *written != checkpoint {
                match durable_file::replace(&path, &checkpoint.encode()) {
                    Ok(()) => *written = checkpoint,
                    Err(error) => warn!(error = &error as &dyn std::error::Error, "scrub_position_not_kept"),
                }
            }
        };
        let _runtime_ended = spawn_blocking(write).await;
    }
}

const WRITE_INTERVAL: Duration = Duration::from_secs(10);

/// The maximum number of bytes read from the checkpoint file. This exceeds the size of the largest checkpoint.
const BYTES_MAX: u64 = 1 << 20;
