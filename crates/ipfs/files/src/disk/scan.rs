//! Finds the files, links and directories below a path.

use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

use bytes::Bytes;
use thiserror::Error;

use crate::dag::metadata::Metadata;
use crate::dag::unixfs::UnixFsTime;
use crate::offload::offload;
use crate::tree::TreeOptions;

/// A path that can't be read.
#[derive(Debug, Error)]
#[error("reading {}", path.display())]
#[non_exhaustive]
pub struct ReadPathError {
    /// The file, link or directory.
    pub path: PathBuf,
    /// The cause; of the kind [`io::ErrorKind::Unsupported`] for a device, a socket, or a pipe inside of a directory.
    pub source: io::Error,
}

/// Returns the total size in bytes of the files that adding `path` would read; `None` for a pipe.
///
/// # Errors
///
/// [`ReadPathError`] for the first entry that can't be listed or added.
pub async fn measure(path: &Path, options: TreeOptions) -> Result<Option<u64>, ReadPathError> {
    let scan = DirectoryScan::new(path, options);
    let bytes = |found: ScannedEntry| match found.kind {
        ScannedEntryKind::File { bytes } => bytes,
        ScannedEntryKind::Directory | ScannedEntryKind::Link { .. } => Some(0),
    };
    offload(move || scan.map(|found| found.map(bytes)).sum()).await
}

/// A blocking depth-first walk of a directory on disk, in name order. Each directory is yielded before its entries.
pub(super) struct DirectoryScan {
    /// The disk paths still to visit, each with its parent directory's path in the added tree (`None` for the starting
    /// path).
    pending: Vec<(PathBuf, Option<Bytes>)>,
    options: TreeOptions,
}

pub(super) struct ScannedEntry {
    pub(super) on_disk: PathBuf,
    pub(super) in_tree: Bytes,
    pub(super) kind: ScannedEntryKind,
    /// The entry's mode and modification time on disk.
    pub(super) own: Metadata,
    pub(super) status: fs::Metadata,
}

pub(super) enum ScannedEntryKind {
    File { bytes: Option<u64> },
    Directory,
    Link { target: Bytes },
}

impl DirectoryScan {
    pub(super) fn new(path: &Path, options: TreeOptions) -> Self {
        Self { pending: vec![(path.to_owned(), None)], options }
    }

    fn visit(&mut self, path: &Path, dir: Option<&[u8]>) -> io::Result<ScannedEntry> {
        let metadata = fs::symlink_metadata(path)?;
        let name = name(path)?;
        let in_tree = Bytes::from(match dir {
            Some(dir) => [dir, b"/", &name].concat(),
            None => name,
        });
        let kind = if metadata.is_dir() {
            let names = fs::read_dir(path)?.map(|entry| entry.map(|entry| entry.file_name()));
            let mut names = names.collect::<io::Result<Vec<_>>>()?;
            names.retain(|name| self.options.hidden || !name.as_bytes().starts_with(b"."));
            names.sort_unstable();
            self.pending.extend(names.iter().rev().map(|name| (path.join(name), Some(in_tree.clone()))));
            ScannedEntryKind::Directory
        } else if metadata.is_file() {
            ScannedEntryKind::File { bytes: Some(metadata.len()) }
        } else if dir.is_none() && (metadata.file_type().is_fifo() || is_descriptor(path)) {
            ScannedEntryKind::File { bytes: None }
        } else if metadata.is_symlink() {
            ScannedEntryKind::Link { target: fs::read_link(path)?.into_os_string().into_vec().into() }
        } else {
            return Err(io::Error::new(io::ErrorKind::Unsupported, "not a file, directory or symbolic link"));
        };
        let modified = UnixFsTime { seconds: metadata.mtime(), nanoseconds: metadata.mtime_nsec() as u32 };
        let own = match kind {
            // Don't record a pipe's mode and modification time: they say nothing about the data read from it.
            ScannedEntryKind::File { bytes: None } => Metadata::NONE,
            ScannedEntryKind::File { .. } | ScannedEntryKind::Directory | ScannedEntryKind::Link { .. } => {
                Metadata::new(Some(metadata.mode() & 0o7777), Some(modified))
            }
        };
        Ok(ScannedEntry { on_disk: path.to_owned(), in_tree, kind, own, status: metadata })
    }
}

impl Iterator for DirectoryScan {
    type Item = Result<ScannedEntry, ReadPathError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (path, dir) = self.pending.pop()?;
        Some(self.visit(&path, dir.as_deref()).map_err(|source| ReadPathError { path, source }))
    }
}

/// Returns the last component of `path`. For `.` and `..`, returns the name of the directory that they resolve to.
fn name(path: &Path) -> io::Result<Vec<u8>> {
    Ok(match path.file_name() {
        Some(name) => name.as_bytes().to_vec(),
        None => fs::canonicalize(path)?.file_name().unwrap_or(OsStr::new("root")).as_bytes().to_vec(),
    })
}

/// Whether `path` refers to an open file descriptor, as a shell's `<(command)` does. Linux shows such a path as a
/// symlink.
fn is_descriptor(path: &Path) -> bool {
    let Some(Ok(dir)) = path.parent().map(fs::canonicalize) else { return false };
    (dir == Path::new("/dev") && path.ends_with("stdin"))
        || dir == Path::new("/dev/fd")
        || (dir.starts_with("/proc") && dir.ends_with("fd"))
}
