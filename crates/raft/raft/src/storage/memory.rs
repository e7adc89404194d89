//! The log and the files of a member in memory.

use core::fmt;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use blockraft_log::{MemoryDisk, MemoryLog};
use parking_lot::Mutex;

use crate::storage::delays::{DelayFn, StorageWorkKind};
use crate::storage::files::FileStore;

/// The storage of one member in memory, for tests. Keep the value to start the member again.
///
/// Clones are handles of the same storage. Starting a member on it revokes the access of any member that is still
/// running on it.
#[derive(Clone, Debug, Default)]
pub struct MemoryStorage {
    log: MemoryDisk,
    content: Arc<Mutex<MemoryContents>>,
}

#[derive(Debug, Default)]
struct MemoryContents {
    files: NamedFiles,
    /// A generation counter, incremented by each start and simulated power cut. Handles from an earlier generation
    /// fail.
    opening: u64,
    changes_until_power_cut: Option<u32>,
    delays: Option<DelayFn>,
}

type NamedFiles = BTreeMap<String, Vec<u8>>;

impl MemoryStorage {
    /// An empty storage.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// A second storage with the present content, like a backup of a data directory.
    #[must_use]
    pub fn copy(&self) -> Self {
        let content = self.content.lock();
        let copied = MemoryContents { files: content.files.clone(), ..MemoryContents::default() };
        Self { log: self.log.copy(), content: Arc::new(Mutex::new(copied)) }
    }

    /// Lets `changes` file changes succeed, and cuts the power after the next one. The log and the files then fail
    /// until the next start.
    #[doc(hidden)]
    pub fn cut_power_after(&self, changes: Option<u32>) {
        self.content.lock().changes_until_power_cut = changes;
    }

    /// Whether a power cut scheduled with `cut_power_after` is still pending.
    #[doc(hidden)]
    #[must_use]
    pub fn awaits_power_cut(&self) -> bool {
        self.content.lock().changes_until_power_cut.is_some()
    }

    /// The disk of the log, on which a test can damage entries.
    #[doc(hidden)]
    #[must_use]
    pub const fn log_disk(&self) -> &MemoryDisk {
        &self.log
    }

    /// From its next start on, the member awaits `delay` before each operation, to simulate the time that it would take
    /// on a thread.
    #[doc(hidden)]
    pub fn delay_work<F>(&self, delay: impl Fn(StorageWorkKind) -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.content.lock().delays = Some(DelayFn(Arc::new(move |work| Box::pin(delay(work)))));
    }

    pub(crate) fn open(&self) -> (Arc<dyn FileStore>, MemoryLog) {
        let mut content = self.content.lock();
        content.opening += 1;
        (Arc::new(MemoryFiles { storage: self.clone(), opening: content.opening }), self.log.open())
    }
}

struct MemoryFiles {
    storage: MemoryStorage,
    opening: u64,
}

impl MemoryFiles {
    fn with<T>(&self, work: impl FnOnce(&mut MemoryContents) -> Option<T>) -> io::Result<T> {
        let mut content = self.storage.content.lock();
        if content.opening != self.opening {
            return Err(io::Error::other("a power loss was simulated, or another member has started on this storage"));
        }
        work(&mut content).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn change<T>(&self, change: impl FnOnce(&mut NamedFiles) -> Option<T>) -> io::Result<()> {
        self.with(|content| {
            if content.changes_until_power_cut == Some(0) {
                content.opening += 1;
                self.storage.log.cut_power();
            }
            content.changes_until_power_cut = content.changes_until_power_cut.and_then(|left| left.checked_sub(1));
            change(&mut content.files)
        })?;
        self.with(|_| Some(()))
    }
}

impl FileStore for MemoryFiles {
    fn blocks(&self) -> bool {
        false
    }

    fn delays(&self) -> Option<DelayFn> {
        self.storage.content.lock().delays.clone()
    }

    fn length(&self, name: &str) -> io::Result<u64> {
        self.with(|content| Some(content.files.get(name)?.len() as u64))
    }

    fn read_at(&self, name: &str, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.with(|content| Some(io::Read::read_exact(&mut content.files.get(name)?.get(offset as usize..)?, buffer)))?
    }

    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.change(|files| {
            files.entry(name.to_owned()).or_default().extend_from_slice(bytes);
            Some(())
        })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.change(|files| files.remove(from).map(|bytes| files.insert(to.to_owned(), bytes)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.change(|files| Some(files.remove(name)))
    }
}

impl fmt::Display for MemoryFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("memory")
    }
}
