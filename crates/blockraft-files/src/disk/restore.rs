//! Writes a file or folder from a graph to the disk. Names and links from outside can't lead elsewhere.
//!
//! All files and folders are made anew inside of an unfinished copy beside the target, and the copy is renamed at the end.
//! So no name meets a link or file that was there before.

use std::error::Error;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use blockraft_blocks::{Cid, Codec};
use blockraft_graph::entry::{Entry, UnsafeName, is_safe_name};
use blockraft_graph::metadata::Metadata;
use futures::StreamExt;
use thiserror::Error;
use tokio::task::yield_now;

use crate::access::BlockAccess;
use crate::cat::cat;
use crate::disk::free_name::rename_if_free;
use crate::disk::stamp::{FolderStamps, early_mode, stamp, stamp_time};
use crate::disk::unfinished::Unfinished;
use crate::list::{ListError, list};
use crate::offload::{SHORT_BYTES_MAX, offload_if};
use crate::resolve::{Content, open_with_metadata};

/// The fate of a file or link at the target. A folder is never replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// The file stays, and restoring fails.
    Kept,
    /// The file is replaced once all is written.
    Replaced,
}

/// The files on the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restored {
    /// Files and links.
    pub files: u64,
    /// Bytes of all files.
    pub bytes: u64,
    /// Whether a stored mode or time wasn't applied in full: setuid and setgid never are, and a file system may refuse.
    pub has_skipped_metadata: bool,
}

/// A graph that wasn't restored.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// A file or link is at the target, and is to be kept.
    #[error("something of that name is there already")]
    FileExists,
    /// A folder is at the target.
    #[error("something of that name is there already")]
    FolderExists,
    /// The graph has too many entries.
    #[error("more than {ENTRIES_MAX} files and folders")]
    TooManyEntries,
    /// A block is absent or no UnixFS, or a name is unsafe.
    #[error("reading the blocks for {}", path.display())]
    Read {
        /// The entry in the unfinished copy.
        path: PathBuf,
        /// The cause.
        source: Box<dyn Error + Send + Sync>,
    },
    /// The disk can't be written.
    #[error("writing {}", path.display())]
    Write {
        /// The target, or the entry in the unfinished copy.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// Writes the file, link or folder `root` to `target`, all or nothing. `watch` hears the length of each written piece.
///
/// Entries get their stored modes and modification times, without setuid and setgid.
///
/// Neither a failure nor dropping the future leaves anything behind. To that end, entries are created and removed on the
/// calling thread. The files aren't synced.
///
/// # Errors
///
/// [`RestoreError`], also for more than ten million entries.
pub async fn restore<A: BlockAccess + ?Sized>(
    access: &A,
    root: Cid,
    target: &Path,
    existing: Existing,
    watch: &(dyn Fn(u64) + Send + Sync),
) -> Result<Restored, RestoreError> {
    match fs::symlink_metadata(target) {
        Ok(found) if found.is_dir() => return Err(RestoreError::FolderExists),
        Ok(_) if existing == Existing::Kept => return Err(RestoreError::FileExists),
        // If the metadata can't be read, writing reports the cause.
        Ok(_) | Err(_) => {}
    }
    let copy = Unfinished::beside(target);
    let (mut restored, stamps) = Restoring { access: &access, watch }.all(root, copy.path()).await?;
    restored.has_skipped_metadata |= !stamps.apply();
    rename(copy.path(), target, existing).inspect_err(|_| stamps.unlock())?;
    Ok(restored)
}

struct Restoring<'a> {
    access: &'a dyn BlockAccess,
    watch: &'a (dyn Fn(u64) + Send + Sync),
}

/// An entry on the disk.
enum Made {
    File { bytes: u64 },
    Link,
    Folder(PathBuf, Cid, Metadata),
}

impl Restoring<'_> {
    async fn all(&self, root: Cid, path: &Path) -> Result<(Restored, FolderStamps), RestoreError> {
        let (mut restored, mut stamps) = (Restored::default(), FolderStamps::default());
        let mut entries = 0_u64;
        let mut folders = Vec::new();
        restored.count(self.make(root, path.to_owned()).await?, &mut folders);
        while let Some((folder, cid, metadata)) = folders.pop() {
            stamps.push(&folder, metadata);
            let made = list(self.access, cid).boxed().map(|entry| self.make_in(&folder, entry));
            let mut made = std::pin::pin!(made.buffer_unordered(ENTRIES_AT_ONCE));
            while let Some(made) = made.next().await {
                restored.count(made?, &mut folders);
                entries += 1;
                if ENTRIES_MAX < entries {
                    return Err(RestoreError::TooManyEntries);
                }
            }
        }
        Ok((restored, stamps))
    }

    async fn make_in(&self, folder: &Path, entry: Result<Entry, ListError>) -> Result<(Made, bool), RestoreError> {
        // A store in memory never waits.
        yield_now().await;
        let entry = entry.map_err(|error| unreadable(folder, error))?;
        if !is_safe_name(&entry.name) {
            return Err(unreadable(folder, UnsafeName { name: entry.name }));
        }
        self.make(entry.cid, folder.join(OsStr::from_bytes(&entry.name))).await
    }

    /// Makes one file, link or empty folder, and tells whether a mode or a time was skipped.
    async fn make(&self, cid: Cid, path: PathBuf) -> Result<(Made, bool), RestoreError> {
        let (content, metadata) = match cid.codec() {
            // The bytes follow anyway.
            Codec::RAW => (Content::File { bytes: 0 }, Metadata::NONE),
            _ => open_with_metadata(self.access, &cid).await.map_err(|error| unreadable(&path, error))?,
        };
        let made = self.create(content, metadata, cid, &path).await?;
        let is_stamped = match made {
            Made::File { .. } => stamp(&path, metadata),
            Made::Link => stamp_time(&path, metadata),
            Made::Folder(..) => true,
        };
        Ok((made, !is_stamped))
    }

    /// Nothing may be at `path`, not even a link.
    async fn create(&self, content: Content, metadata: Metadata, cid: Cid, path: &Path) -> Result<Made, RestoreError> {
        let failed = |source| RestoreError::Write { path: path.to_owned(), source };
        match content {
            Content::Directory => {
                DirBuilder::new().mode(early_mode(metadata, 0o777)).create(path).map_err(failed)?;
                Ok(Made::Folder(path.to_owned(), cid, metadata))
            }
            Content::Symlink { target } => {
                std::os::unix::fs::symlink(OsStr::from_bytes(&target), path).map_err(failed)?;
                Ok(Made::Link)
            }
            Content::File { .. } => {
                let mode = early_mode(metadata, 0o666);
                let mut file = File::options().write(true).create_new(true).mode(mode).open(path).map_err(failed)?;
                let mut bytes = 0;
                let mut pieces = cat(self.access, cid, 0..u64::MAX).boxed();
                while let Some(piece) = pieces.next().await {
                    let piece = piece.map_err(|error| unreadable(path, error))?;
                    let length = piece.len();
                    let write = move || file.write_all(&piece).map(|()| file);
                    file = offload_if(SHORT_BYTES_MAX < length, write).await.map_err(failed)?;
                    bytes += length as u64;
                    (self.watch)(length as u64);
                }
                Ok(Made::File { bytes })
            }
        }
    }
}

impl Restored {
    fn count(&mut self, (made, has_skipped): (Made, bool), folders: &mut Vec<(PathBuf, Cid, Metadata)>) {
        self.has_skipped_metadata |= has_skipped;
        match made {
            Made::File { bytes } => {
                self.files += 1;
                self.bytes += bytes;
            }
            Made::Link => self.files += 1,
            Made::Folder(path, cid, metadata) => folders.push((path, cid, metadata)),
        }
    }
}

/// Gives the finished copy its name. A file that appeared meanwhile is kept, too.
fn rename(copy: &Path, target: &Path, existing: Existing) -> Result<(), RestoreError> {
    let renamed = match existing {
        Existing::Replaced => replace(copy, target),
        Existing::Kept => match rename_if_free(copy, target) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Err(RestoreError::FileExists),
            renamed => renamed,
        },
    };
    renamed.map_err(|source| RestoreError::Write { path: target.to_owned(), source })
}

/// No system call replaces a file by a folder, so the file goes first.
fn replace(copy: &Path, target: &Path) -> io::Result<()> {
    if fs::symlink_metadata(copy)?.is_dir() && fs::symlink_metadata(target).is_ok_and(|found| !found.is_dir()) {
        fs::remove_file(target)?;
    }
    fs::rename(copy, target)
}

fn unreadable(path: &Path, source: impl Error + Send + Sync + 'static) -> RestoreError {
    RestoreError::Read { path: path.to_owned(), source: Box::new(source) }
}

/// How many entries of a folder are written together.
const ENTRIES_AT_ONCE: usize = 8;

/// A small graph can name endless folders.
const ENTRIES_MAX: u64 = 10_000_000;
