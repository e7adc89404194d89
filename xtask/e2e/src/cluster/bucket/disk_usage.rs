//! Watches the bytes in the nodes' directories of segments.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use xtask::live::wait;

/// The most bytes of a directory at any sample. The samples end when dropped.
pub(crate) struct Peak(Arc<AtomicU64>);

impl Peak {
    pub(crate) fn watch(dir: PathBuf) -> Self {
        let peak = Arc::<AtomicU64>::default();
        let shared: Weak<_> = Arc::downgrade(&peak);
        thread::spawn(move || {
            while shared.upgrade().map(|peak| peak.fetch_max(bytes(&dir), Ordering::Relaxed)).is_some() {
                wait::pause(SAMPLE_TIME);
            }
        });
        Self(peak)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The lengths of the files, without subfolders. A file that goes during the sample doesn't count.
fn bytes(dir: &Path) -> u64 {
    let length = |path: &PathBuf| fs::metadata(path).ok().filter(fs::Metadata::is_file).map(|file| file.len());
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let files: Vec<_> = paths.filter_map(|path| Some((length(&path)?, path))).collect();
    files.iter().filter(|(_, path)| path.exists()).map(|(bytes, _)| bytes).sum()
}

const SAMPLE_TIME: Duration = Duration::from_millis(50);
