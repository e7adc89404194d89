//! Lists the files below a directory, which may also contain unrelated files.

use std::fs::{self, DirEntry, ReadDir};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use blockraft_objects::ObjectInfo;

/// A recursive directory listing that follows symbolic links. Skips staging files, names that aren't valid keys, links
/// to ancestors, and subdirectories that it has no permission to read.
pub(crate) struct DirectoryWalk {
    open: Vec<OpenDirectory>,
}

struct OpenDirectory {
    entries: ReadDir,
    /// The directory's canonical path, with symbolic links resolved.
    path: PathBuf,
    /// The common prefix of the keys in this directory.
    prefix: String,
}

impl DirectoryWalk {
    pub(crate) fn new(root: &Path, dir: &str) -> io::Result<Self> {
        let mut walk = Self { open: Vec::new() };
        match walk.enter(&root.join(dir), dir) {
            Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Err(error),
            _ => Ok(walk),
        }
    }

    /// Returns the next page of objects, which is empty once the listing is complete.
    pub(crate) fn page(&mut self) -> io::Result<Vec<ObjectInfo>> {
        let mut page = Vec::new();
        while page.len() < PAGE_OBJECTS_MAX
            && let Some(level) = self.open.last_mut()
        {
            let Some(entry) = level.entries.next().transpose()? else {
                self.open.pop();
                continue;
            };
            let name = entry.file_name();
            let is_plain = |name: &&str| !name.bytes().any(|byte| byte.is_ascii_control());
            let Some(name) = name.to_str().filter(|name| is_plain(name) && staged_name(name).is_none()) else {
                continue;
            };
            let key = format!("{}{name}", level.prefix);
            match self.visit(&entry, key) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                // Skip a subdirectory that we may not read, such as `lost+found`. Never skip an error for the listed
                // directory itself, or the listing would silently be incomplete.
                Err(error)
                    if error.kind() == ErrorKind::PermissionDenied
                        && (self.open.len() > 1 || entry.path().is_dir()) => {}
                object => page.extend(object?),
            }
        }
        Ok(page)
    }

    fn visit(&mut self, entry: &DirEntry, key: String) -> io::Result<Option<ObjectInfo>> {
        // List a broken symbolic link as an object, so that only reading that object fails, not the whole listing.
        let metadata = fs::metadata(entry.path()).or_else(|_| entry.metadata())?;
        if metadata.is_dir() {
            self.enter(&entry.path(), &key)?;
        }
        Ok((metadata.is_file() || metadata.is_symlink()).then(|| ObjectInfo::new(key, metadata.len())))
    }

    fn enter(&mut self, path: &Path, dir: &str) -> io::Result<()> {
        let path = path.canonicalize()?;
        if !self.open.iter().any(|level| level.path.starts_with(&path)) {
            let prefix = if dir.is_empty() { String::new() } else { format!("{dir}/") };
            self.open.push(OpenDirectory { entries: fs::read_dir(&path)?, path, prefix });
        }
        Ok(())
    }
}

/// Returns the final name of a staging file, or `None` for any other file. `object_store` writes to `name#1`, or a
/// higher number, and then renames the file.
pub(crate) fn staged_name(file: &str) -> Option<&str> {
    let (name, number) = file.split_once('#')?;
    (!number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())).then_some(name)
}

const PAGE_OBJECTS_MAX: usize = 1024;
