//! Writes a file or directory from a DAG to disk. Untrusted names and links can't escape the target.
//!
//! All files and directories are newly created inside an unfinished copy next to the target, and the copy is renamed at
//! the end. So no name can resolve to a symlink or file that already existed. A resumed restore writes directly to the
//! target, but never follows symlinks or changes an entry's file type.

use std::collections::HashSet;
use std::error::Error;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use blockraft_blocks::{Cid, Codec};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use rustix::fs::OFlags;
use thiserror::Error;
use tokio::task::yield_now;

use crate::access::BlockAccess;
use crate::cat::{CatError, cat};
use crate::dag::entry::{Entry, UnsafeName, is_safe_name};
use crate::dag::metadata::Metadata;
use crate::disk::free_name::rename_if_free;
use crate::disk::partial::{FileComparison, PartialFile};
use crate::disk::stamp::{PendingDirectoryMetadata, early_mode, is_stamped, stamp, stamp_time, unlock_directory};
use crate::disk::unfinished::UnfinishedPath;
use crate::list::{ListError, list};
use crate::offload::{SHORT_BYTES_MAX, offload, offload_if};
use crate::resolve::{Content, open_with_metadata};

/// What to do with an existing file or link at the target. A directory is never replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// Keep the existing file, and fail the restore.
    Kept,
    /// Replace the existing file once the new content is completely written.
    Replaced,
}

/// A summary of the restored files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RestoreSummary {
    /// The number of files and symlinks.
    pub files: u64,
    /// The total size of the files in bytes.
    pub bytes: u64,
    /// The part of `bytes` that [`resume`] found already on disk, and didn't have to write.
    pub found_bytes: u64,
    /// Whether any stored mode or modification time wasn't fully applied. Setuid and setgid bits are never applied, and
    /// a file system may reject other metadata.
    pub has_skipped_metadata: bool,
}

/// Why a DAG wasn't restored.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// A file or symlink exists at the target, and `Existing::Kept` forbids replacing it.
    #[error("an entry with that name already exists")]
    FileExists,
    /// A directory is at the target.
    #[error("an entry with that name already exists")]
    DirectoryExists,
    /// The DAG has too many entries.
    #[error("more than {ENTRIES_MAX} files and directories")]
    TooManyEntries,
    /// A block is absent or isn't UnixFS, or a name is unsafe.
    #[error("reading the blocks for {}", path.display())]
    Read {
        /// The path of the entry that was being restored.
        path: PathBuf,
        /// The cause.
        source: Box<dyn Error + Send + Sync>,
    },
    /// The disk can't be written.
    #[error("writing {}", path.display())]
    Write {
        /// The path that couldn't be written: the restore's target, or an entry in its temporary copy.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// [`resume`] found a file with different content or a symlink with a different target, and `Existing::Kept`
    /// forbids replacing it.
    #[error("{} already exists with different content", path.display())]
    OtherContent {
        /// The path of the conflicting entry.
        path: PathBuf,
    },
    /// [`resume`] found another kind of entry than the DAG has, such as a link instead of a directory.
    #[error("{} already exists with a different file type", path.display())]
    OtherKind {
        /// The path of the conflicting entry.
        path: PathBuf,
    },
}

/// A file or directory that is written under a temporary name in its target's directory, and renamed to the target only
/// when it is complete.
///
/// This type decides what a download may replace. Dropping it removes an unfinished copy.
#[derive(Debug)]
pub struct DownloadTarget<'a> {
    copy: UnfinishedPath,
    target: &'a Path,
    existing: Existing,
}

impl<'a> DownloadTarget<'a> {
    /// Checks that `target` is free or may be replaced. Creates nothing.
    ///
    /// # Errors
    ///
    /// [`RestoreError::DirectoryExists`] or [`RestoreError::FileExists`].
    pub fn begin(target: &'a Path, existing: Existing) -> Result<Self, RestoreError> {
        match fs::symlink_metadata(target) {
            Ok(found) if found.is_dir() => Err(RestoreError::DirectoryExists),
            Ok(_) if existing == Existing::Kept => Err(RestoreError::FileExists),
            // Ignore an error from the lookup: if the target is inaccessible, the later write reports why.
            Ok(_) | Err(_) => Ok(Self { copy: UnfinishedPath::beside(target), target, existing }),
        }
    }

    /// The temporary path at which the caller must create the file or directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.copy.path()
    }

    /// Renames the finished copy to the target. With [`Existing::Kept`], fails even if the target was created only
    /// after `begin`.
    ///
    /// # Errors
    ///
    /// [`RestoreError::FileExists`] or [`RestoreError::Write`].
    pub fn finish(&self) -> Result<(), RestoreError> {
        let renamed = match self.existing {
            Existing::Replaced => replace(self.path(), self.target),
            Existing::Kept => match rename_if_free(self.path(), self.target) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Err(RestoreError::FileExists),
                renamed => renamed,
            },
        };
        renamed.map_err(|source| RestoreError::Write { path: self.target.to_owned(), source })
    }
}

/// Writes the file, link or directory `root` to `target`, all or nothing. `watch` is called with the length of each
/// written piece.
///
/// Entries get their stored modes and modification times, without setuid and setgid.
///
/// Neither a failure nor dropping the future leaves any files on disk. To that end, entries are created and removed on
/// the calling thread. The files aren't synced.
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
) -> Result<RestoreSummary, RestoreError> {
    let copy = DownloadTarget::begin(target, existing)?;
    let (mut restored, stamps) =
        RestoreContext { access: &access, watch, resuming: None }.all(root, copy.path(), &mut Err).await?;
    restored.has_skipped_metadata |= !stamps.apply();
    copy.finish().inspect_err(|_| stamps.unlock())?;
    Ok(restored)
}

/// As [`restore`], but writes directly to `target`, and completes any partial download there. After a failure, the
/// bytes written so far remain on disk.
///
/// Files on the disk are compared with the DAG, mostly by the hashes of its leaves. A file that is a prefix of the
/// DAG's file is extended. `existing` decides whether files and symlinks with different content are replaced. A
/// replaced file is removed when the first new bytes have arrived. Entries that aren't in the DAG are left alone. A
/// file with other hard links is copied before it is changed, so those links are unaffected.
///
/// # Errors
///
/// [`RestoreError`] for the first entry that fails. [`resume_with`] can continue with the others.
pub async fn resume<A: BlockAccess + ?Sized>(
    access: &A,
    root: Cid,
    target: &Path,
    existing: Existing,
    watch: &(dyn Fn(u64) + Send + Sync),
) -> Result<RestoreSummary, RestoreError> {
    resume_with(access, root, target, existing, watch, &mut Err).await
}

/// As [`resume`], but passes the error of each entry below `target` to `skip`, and continues if that returns `Ok`.
///
/// The result counts only complete entries.
///
/// # Errors
///
/// The error that `skip` returns, that of `target` itself, or [`RestoreError::TooManyEntries`].
pub async fn resume_with<A: BlockAccess + ?Sized>(
    access: &A,
    root: Cid,
    target: &Path,
    existing: Existing,
    watch: &(dyn Fn(u64) + Send + Sync),
    skip: &mut (dyn FnMut(RestoreError) -> Result<(), RestoreError> + Send),
) -> Result<RestoreSummary, RestoreError> {
    let restoring = RestoreContext { access: &access, watch, resuming: Some(existing) };
    let (mut restored, stamps) = restoring.all(root, target, skip).await?;
    restored.has_skipped_metadata |= !stamps.apply();
    Ok(restored)
}

struct RestoreContext<'a> {
    resuming: Option<Existing>,
    access: &'a dyn BlockAccess,
    watch: &'a (dyn Fn(u64) + Send + Sync),
}

/// A file, symlink or directory that has been restored to disk.
enum RestoredEntry {
    File { bytes: u64, found: u64 },
    Link,
    Directory(PathBuf, Cid, Metadata),
}

impl RestoreContext<'_> {
    async fn all(
        &self,
        root: Cid,
        path: &Path,
        skip: &mut (dyn FnMut(RestoreError) -> Result<(), RestoreError> + Send),
    ) -> Result<(RestoreSummary, PendingDirectoryMetadata), RestoreError> {
        let mut restored = RestoreSummary::default();
        let mut stamps = PendingDirectoryMetadata::default();
        let mut entries = 0_u64;
        let mut dirs = Vec::new();
        restored.count(self.make(root, path.to_owned()).await?, &mut dirs);
        while let Some((dir, cid, metadata)) = dirs.pop() {
            stamps.push(&dir, metadata);
            let mut names = HashSet::new();
            let made = list(self.access, cid).boxed().map(|entry| {
                // Check for duplicate names only when resuming. In a fresh copy, the file system itself rejects a
                // second entry with the same name.
                let is_repeated =
                    self.resuming.is_some() && entry.as_ref().is_ok_and(|entry| !names.insert(entry.name.to_vec()));
                self.make_in(&dir, entry, is_repeated)
            });
            let mut made = std::pin::pin!(made.buffer_unordered(ENTRIES_AT_ONCE));
            while let Some(made) = made.next().await {
                match made {
                    Ok(made) => restored.count(made, &mut dirs),
                    Err(error) => skip(error)?,
                }
                entries += 1;
                if entries > ENTRIES_MAX {
                    return Err(RestoreError::TooManyEntries);
                }
            }
        }
        Ok((restored, stamps))
    }

    async fn make_in(
        &self,
        dir: &Path,
        entry: Result<Entry, ListError>,
        is_repeated: bool,
    ) -> Result<(RestoredEntry, bool), RestoreError> {
        // Yield to other tasks explicitly, because reads from an in-memory store never yield.
        yield_now().await;
        let entry = entry.map_err(|error| unreadable(dir, error))?;
        if !is_safe_name(&entry.name) {
            return Err(unreadable(dir, UnsafeName { name: entry.name }));
        }
        let path = dir.join(OsStr::from_bytes(&entry.name));
        if is_repeated {
            return Err(RestoreError::Write { path, source: io::ErrorKind::AlreadyExists.into() });
        }
        self.make(entry.cid, path).await
    }

    /// Restores one file, symlink or empty directory. The returned flag is true if its mode or modification time
    /// couldn't be applied.
    async fn make(&self, cid: Cid, path: PathBuf) -> Result<(RestoredEntry, bool), RestoreError> {
        let (content, metadata) = match cid.codec() {
            // A raw block is always a file, so don't fetch it just to find its kind. Its bytes are read later.
            Codec::RAW => (Content::File { bytes: 0 }, Metadata::NONE),
            _ => open_with_metadata(self.access, &cid).await.map_err(|error| unreadable(&path, error))?,
        };
        let made = match (self.resuming, self.resuming.and_then(|_| fs::symlink_metadata(&path).ok())) {
            (Some(existing), Some(found)) => self.complete(content, metadata, cid, &path, &found, existing).await?,
            _ => self.create(content, metadata, cid, &path, Existing::Kept).await?,
        };
        let is_stamped = match made {
            RestoredEntry::File { .. } => stamp(&path, metadata),
            RestoredEntry::Link => stamp_time(&path, metadata),
            RestoredEntry::Directory(..) => true,
        };
        Ok((made, !is_stamped))
    }

    /// Creates the file, symlink or directory at `path`. Fails if something exists there and `existing` is `Kept`.
    async fn create(
        &self,
        content: Content,
        metadata: Metadata,
        cid: Cid,
        path: &Path,
        existing: Existing,
    ) -> Result<RestoredEntry, RestoreError> {
        let failed = |source| RestoreError::Write { path: path.to_owned(), source };
        let clear = || if existing == Existing::Replaced { fs::remove_file(path).map_err(failed) } else { Ok(()) };
        match content {
            Content::Directory => {
                DirBuilder::new().mode(early_mode(metadata, 0o777)).create(path).map_err(failed)?;
                Ok(RestoredEntry::Directory(path.to_owned(), cid, metadata))
            }
            Content::Symlink { target } => {
                clear()?;
                std::os::unix::fs::symlink(OsStr::from_bytes(&target), path).map_err(failed)?;
                Ok(RestoredEntry::Link)
            }
            Content::File { .. } => {
                // Read the first piece before touching the disk, so that unreadable content neither removes the old
                // file nor leaves an empty one.
                let mut pieces = cat(self.access, cid, 0..u64::MAX).boxed();
                let first = pieces.next().await.transpose().map_err(|error| unreadable(path, error))?;
                clear()?;
                let mode = early_mode(metadata, 0o666);
                let file = File::options().write(true).create_new(true).mode(mode).open(path).map_err(failed)?;
                let pieces = stream::iter(first.map(Ok)).chain(pieces).boxed();
                self.fill(file, pieces, path, 0).await
            }
        }
    }

    /// Completes or replaces the file, link or directory that already exists at `path`. `found` is its metadata on
    /// disk.
    async fn complete(
        &self,
        content: Content,
        metadata: Metadata,
        cid: Cid,
        path: &Path,
        found: &fs::Metadata,
        mut existing: Existing,
    ) -> Result<RestoredEntry, RestoreError> {
        let failed = |source| RestoreError::Write { path: path.to_owned(), source };
        let is_shared = found.nlink() > 1;
        let may_stamp = !is_shared || is_stamped(found, metadata);
        match &content {
            Content::Directory if found.is_dir() => {
                unlock_directory(path, found, metadata);
                return Ok(RestoredEntry::Directory(path.into(), cid, metadata));
            }
            Content::Symlink { target } if found.is_symlink() => {
                if fs::read_link(path).map_err(failed)?.as_os_str().as_bytes() == target {
                    if may_stamp {
                        return Ok(RestoredEntry::Link);
                    }
                    existing = Existing::Replaced;
                }
            }
            Content::File { .. } if found.is_file() => {
                let mut options = File::options();
                let length = found.len();
                options.custom_flags((OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed());
                let partial = PartialFile { file: options.read(true).open(path).map_err(failed)?.into(), length };
                let comparison = partial.compare(self.access, &cid).await.map_err(failed)?;
                match comparison.map_err(|error| unreadable(path, error))? {
                    FileComparison::Whole => {
                        if !may_stamp {
                            replace_by_copy(partial, path, found).await.map_err(failed)?;
                        }
                        return Ok(RestoredEntry::File { bytes: length, found: length });
                    }
                    FileComparison::Beginning => {
                        let mut file = if is_shared || found.permissions().readonly() {
                            replace_by_copy(partial, path, found).await.map_err(failed)?
                        } else {
                            options.write(true).open(path).map_err(failed)?
                        };
                        file.seek(SeekFrom::Start(length)).map_err(failed)?;
                        let pieces = cat(self.access, cid, length..u64::MAX).boxed();
                        return self.fill(file, pieces, path, length).await;
                    }
                    FileComparison::Other => {}
                }
            }
            _ => return Err(RestoreError::OtherKind { path: path.to_owned() }),
        }
        match existing {
            Existing::Kept => Err(RestoreError::OtherContent { path: path.to_owned() }),
            Existing::Replaced => self.create(content, metadata, cid, path, existing).await,
        }
    }

    /// Appends `pieces` to `file`, which already contains the first `found` bytes.
    async fn fill(
        &self,
        mut file: File,
        mut pieces: BoxStream<'_, Result<Bytes, CatError>>,
        path: &Path,
        found: u64,
    ) -> Result<RestoredEntry, RestoreError> {
        let failed = |source| RestoreError::Write { path: path.to_owned(), source };
        let mut bytes = found;
        while let Some(piece) = pieces.next().await {
            let piece = piece.map_err(|error| unreadable(path, error))?;
            let length = piece.len();
            let write = move || file.write_all(&piece).map(|()| file);
            file = offload_if(length > SHORT_BYTES_MAX, write).await.map_err(failed)?;
            bytes += length as u64;
            (self.watch)(length as u64);
        }
        Ok(RestoredEntry::File { bytes, found })
    }
}

impl RestoreSummary {
    fn count(&mut self, (made, has_skipped): (RestoredEntry, bool), dirs: &mut Vec<(PathBuf, Cid, Metadata)>) {
        self.has_skipped_metadata |= has_skipped;
        match made {
            RestoredEntry::File { bytes, found } => {
                self.found_bytes += found;
                self.files += 1;
                self.bytes += bytes;
            }
            RestoredEntry::Link => self.files += 1,
            RestoredEntry::Directory(path, cid, metadata) => dirs.push((path, cid, metadata)),
        }
    }
}

/// Replaces a file by a copy without other hard links, and returns the copy open for writing.
async fn replace_by_copy(old: PartialFile, path: &Path, found: &fs::Metadata) -> io::Result<File> {
    let copy = UnfinishedPath::beside(path);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(copy.path())?;
    let file = offload(move || io::copy(&mut (&*old.file).take(old.length), &mut file).map(|_| file)).await?;
    let _has_no_modes = file.set_permissions(Permissions::from_mode(found.mode() & 0o777));
    fs::rename(copy.path(), path).map(|()| file)
}

/// Renames `copy` over `target`. A directory can't be renamed over a file, so in that case the file is removed first.
fn replace(copy: &Path, target: &Path) -> io::Result<()> {
    if fs::symlink_metadata(copy)?.is_dir() && fs::symlink_metadata(target).is_ok_and(|found| !found.is_dir()) {
        fs::remove_file(target)?;
    }
    fs::rename(copy, target)
}

fn unreadable(path: &Path, source: impl Error + Send + Sync + 'static) -> RestoreError {
    RestoreError::Read { path: path.to_owned(), source: Box::new(source) }
}

/// The maximum number of a directory's entries that are restored concurrently.
const ENTRIES_AT_ONCE: usize = 8;

/// The maximum number of entries in one restore. A small DAG can expand to an enormous number of directories.
const ENTRIES_MAX: u64 = 10_000_000;
