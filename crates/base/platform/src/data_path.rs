//! Tracks which files and directories contain this process's data, so that writing a backup never overwrites them.
//!
//! Code that opens such data registers its path here. The registry is global because a method on the store and table
//! traits would miss wrapped stores, and the stores of other members in the same process.

use core::sync::atomic::{AtomicU64, Ordering};
use std::collections::BTreeMap;
use std::io;
use std::path::{self, Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Marks a file or directory as this process's data, which a backup must not overwrite, until the guard is dropped.
#[derive(Debug)]
pub struct DataPathGuard(u64);

impl DataPathGuard {
    /// Marks an existing file, or an existing directory and all its contents, as this process's data.
    ///
    /// # Errors
    /// The path can't be resolved.
    pub fn mark(path: &Path) -> io::Result<Self> {
        Self::mark_entries(path, |_| true)
    }

    /// Marks as this process's data each present or future entry of `directory` whose name `is_data` accepts, including
    /// the entry's contents.
    ///
    /// # Errors
    /// The path can't be resolved.
    pub fn mark_entries(directory: &Path, is_data: fn(&str) -> bool) -> io::Result<Self> {
        static NUMBERS: AtomicU64 = AtomicU64::new(0);
        let mark = DataPathMarker { paths: resolve(directory)?, is_data };
        let number = NUMBERS.fetch_add(1, Ordering::Relaxed);
        marks().insert(number, mark);
        Ok(Self(number))
    }

    /// Returns the file or directory marked as data that is or contains `path`, if any. `path` needn't exist.
    ///
    /// # Errors
    /// The directory of `path` can't be resolved.
    pub fn containing(path: &Path) -> io::Result<Option<PathBuf>> {
        let paths = resolve(path)?;
        Ok(marks().values().find_map(|mark| paths.iter().find_map(|path| mark.containing(path))))
    }
}

impl Drop for DataPathGuard {
    fn drop(&mut self) {
        marks().remove(&self.0);
    }
}

struct DataPathMarker {
    paths: Vec<PathBuf>,
    is_data: fn(&str) -> bool,
}

impl DataPathMarker {
    fn containing(&self, path: &Path) -> Option<PathBuf> {
        let is_data = |rest: &Path| rest.iter().next().is_none_or(|name| (self.is_data)(&name.to_string_lossy()));
        self.paths.iter().find(|marked| path.strip_prefix(marked).is_ok_and(is_data)).cloned()
    }
}

fn marks() -> MutexGuard<'static, BTreeMap<u64, DataPathMarker>> {
    static MARKS: Mutex<BTreeMap<u64, DataPathMarker>> = Mutex::new(BTreeMap::new());
    MARKS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Resolves `path` to both its own directory entry and the file that it points to. The two differ for a symbolic link,
/// and overwriting either would lose the data.
fn resolve(path: &Path) -> io::Result<Vec<PathBuf>> {
    let path = path::absolute(path)?;
    let entry = match path.parent().zip(path.file_name()) {
        Some((directory, name)) => directory.canonicalize()?.join(name),
        None => path.canonicalize()?,
    };
    Ok([entry].into_iter().chain(path.canonicalize()).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::DataPathGuard;

    fn is_data(path: impl AsRef<Path>) -> bool {
        DataPathGuard::containing(path.as_ref()).unwrap().is_some()
    }

    #[test]
    fn a_directory_is_data_with_all_below_it_until_its_mark_is_dropped() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        fs::create_dir_all(root.join("data/inner")).unwrap();
        let mark = DataPathGuard::mark(&root.join("data/inner/..")).unwrap();
        assert!(["data", "data/new", "data/inner/new", "data/../data/new"].iter().all(|path| is_data(root.join(path))));
        assert!(!is_data(root.join("data.backup")) && !is_data(root.join("data/../new")));
        drop(mark);
        assert!(!is_data(root.join("data/new")));
    }

    #[test]
    fn only_the_marked_entries_of_a_shared_directory_are_data() {
        let root = tempfile::tempdir().unwrap();
        let _mark = DataPathGuard::mark_entries(root.path(), |name| name == "group").unwrap();
        fs::create_dir(root.path().join("group")).unwrap();
        assert!(is_data(root.path().join("group/new")) && !is_data(root.path().join("backup")));
    }

    #[cfg(unix)]
    #[test]
    fn symbolic_links_hide_no_data() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        fs::create_dir(root.join("data")).unwrap();
        fs::write(root.join("table"), "").unwrap();
        for (target, link) in [("data", "directory-link"), ("table", "file-link")] {
            std::os::unix::fs::symlink(target, root.join(link)).unwrap();
        }
        let _marks = ["data", "file-link"].map(|name| DataPathGuard::mark(&root.join(name)).unwrap());
        assert!(["directory-link/new", "file-link", "table"].iter().all(|path| is_data(root.join(path))));
    }
}
