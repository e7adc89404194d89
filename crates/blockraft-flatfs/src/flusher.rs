//! Makes the whole directory durable.

use std::io;

use parking_lot::Mutex;

use crate::directory::Directory;
use crate::sharding::Place;

#[derive(Debug, Default)]
pub(crate) struct Flusher {
    /// The system reports a failed write only once, so flushes take turns, and a failure is final.
    has_failed: Mutex<bool>,
    #[cfg(not(target_os = "linux"))]
    changes: portable::Changes,
}

impl Flusher {
    pub(crate) fn flush(&self, directory: &Directory) -> io::Result<()> {
        let mut has_failed = self.has_failed.lock();
        if *has_failed {
            return Err(io::Error::other("an earlier flush failed: check the disk, and reopen the store"));
        }
        #[cfg(target_os = "linux")]
        let result = rustix::fs::syncfs(&directory.handle).map_err(io::Error::from);
        #[cfg(not(target_os = "linux"))]
        let result = self.changes.sync(&directory.path);
        *has_failed = result.is_err();
        result
    }

    /// Records a file that the next flush must cover.
    #[cfg(not(target_os = "linux"))]
    pub(crate) fn note(&self, place: &Place) {
        self.changes.note(place);
    }

    /// `syncfs` needs no record of the changed files.
    #[cfg(target_os = "linux")]
    pub(crate) const fn note(&self, _: &Place) {}
}

/// For systems without `syncfs`.
#[cfg(any(test, not(target_os = "linux")))]
pub(crate) mod portable {
    use std::collections::BTreeSet;
    use std::fs::{self, File};
    use std::io::{self, ErrorKind};
    use std::path::Path;

    use parking_lot::Mutex;

    use crate::directory::LOST_AND_FOUND;
    use crate::sharding::Place;

    /// The files and shard directories that changed since the last flush. `None` stands for all.
    #[derive(Debug, Default)]
    pub(crate) struct Changes(Mutex<Option<BTreeSet<String>>>);

    impl Changes {
        pub(crate) fn note(&self, place: &Place) {
            let mut changes = self.0.lock();
            changes.take_if(|paths| PATHS_MAX <= paths.len());
            if let Some(paths) = changes.as_mut() {
                paths.extend([place.file.clone(), place.shard.clone()]);
            }
        }

        pub(crate) fn sync(&self, root: &Path) -> io::Result<()> {
            let changes = self.0.lock().replace(BTreeSet::new());
            if let Some(paths) = changes {
                paths.iter().try_for_each(|path| sync_one(&root.join(path)))?;
                return sync_one(root);
            }
            sync_tree(root)?;
            // This process or an earlier one may have created the parents, unless it can't even read them.
            root.ancestors().skip(1).map_while(|parent| File::open(parent).ok()).try_for_each(|file| {
                match file.sync_all() {
                    Err(error) if error.kind() == ErrorKind::ReadOnlyFilesystem => Ok(()),
                    result => result,
                }
            })
        }
    }

    fn sync_tree(directory: &Path) -> io::Result<()> {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if !entry.file_type()?.is_dir() {
                sync_one(&entry.path())?;
            } else if entry.file_name() != LOST_AND_FOUND {
                sync_tree(&entry.path())?;
            }
        }
        sync_one(directory)
    }

    /// Syncing its directory covers a deleted file.
    fn sync_one(path: &Path) -> io::Result<()> {
        match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            file => file?.sync_all(),
        }
    }

    const PATHS_MAX: usize = 1 << 18;
}
