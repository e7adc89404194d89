//! Writes a file or folder from a graph to the disk. Names and links from outside can't lead elsewhere.
//!
//! All files and folders are made anew inside of an unfinished copy beside the target, and the copy is renamed at the end.
//! So no name meets a link or file that was there before.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use blockraft_blocks::{Cid, Codec};
use blockraft_client::ClientAccess;
use blockraft_files::{Content, cat, list, open};
use blockraft_graph::entry::{UnsafeName, is_safe_name};
use futures::StreamExt;

use crate::commands::get::content::free_name::rename_if_free;
use crate::escaped::escaped;
use crate::exit::{Exit, Failure};
use crate::file_failure::file_failure;
use crate::progress::Progress;
use crate::unfinished::unfinished;

/// The fate of a file at the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::commands::get) enum Existing {
    Kept,
    Replaced,
}

/// The files on the disk.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Saved {
    /// Files and links.
    pub(super) files: u64,
    pub(super) bytes: u64,
}

/// Writes the graph below `root` to `target`, all or nothing.
pub(super) async fn save(
    access: &ClientAccess,
    root: Cid,
    target: &Path,
    existing: Existing,
    progress: &Progress,
) -> Result<Saved, Failure> {
    match fs::symlink_metadata(target) {
        Ok(found) if found.is_dir() => {
            return Err(is_there(target, "remove the folder, or name another place with --output"));
        }
        Ok(_) if existing == Existing::Kept => return Err(is_there(target, REPLACE)),
        // If the metadata can't be read, writing reports the cause.
        Ok(_) | Err(_) => {}
    }
    let copy = unfinished(target);
    let saving = Saving { access, progress };
    let saved = match saving.all(root, &copy).await {
        Ok(saved) => rename(&copy, target, existing).map(|()| saved),
        Err(failure) => Err(failure),
    };
    if saved.is_err() {
        // The failure is known already, and a leftover copy does no harm.
        let _left = fs::remove_file(&copy).or_else(|_| fs::remove_dir_all(&copy));
    }
    saved
}

struct Saving<'a> {
    access: &'a ClientAccess,
    progress: &'a Progress,
}

/// An entry on the disk.
enum Made {
    File { bytes: u64 },
    Link,
    Folder(PathBuf, Cid),
}

impl Saving<'_> {
    async fn all(&self, root: Cid, path: &Path) -> Result<Saved, Failure> {
        let mut saved = Saved::default();
        let mut entries = 0_u64;
        let mut folders = Vec::new();
        saved.count(self.make(root, path.to_owned()).await?, &mut folders);
        while let Some((folder, cid)) = folders.pop() {
            let made = list(self.access, cid).map(|entry| async {
                let entry = entry.map_err(|error| file_failure(attempt(&folder), &error))?;
                if !is_safe_name(&entry.name) {
                    return Err(Failure::failed(attempt(&folder), &UnsafeName { name: entry.name }));
                }
                self.make(entry.cid, folder.join(OsStr::from_bytes(&entry.name))).await
            });
            let mut made = std::pin::pin!(made.buffer_unordered(ENTRIES_AT_ONCE));
            while let Some(made) = made.next().await {
                saved.count(made?, &mut folders);
                entries += 1;
                if ENTRIES_MAX < entries {
                    let message = format!("{}: more than {ENTRIES_MAX} files and folders", attempt(path));
                    let hint = Some("get the folders below one by one".to_owned());
                    return Err(Failure { exit: Exit::Failed, message, hint });
                }
            }
        }
        Ok(saved)
    }

    /// Makes one file, link or empty folder. Nothing may be at `path`, not even a link.
    async fn make(&self, cid: Cid, path: PathBuf) -> Result<Made, Failure> {
        let failed = |error: io::Error| Failure::failed(attempt(&path), &error);
        let content = match cid.codec() {
            // The bytes follow anyway.
            Codec::RAW => Content::File { bytes: 0 },
            _ => open(self.access, &cid).await.map_err(|error| file_failure(attempt(&path), &error))?,
        };
        match content {
            Content::Directory => {
                fs::create_dir(&path).map_err(failed)?;
                Ok(Made::Folder(path, cid))
            }
            Content::Symlink { target } => {
                std::os::unix::fs::symlink(OsStr::from_bytes(&target), &path).map_err(failed)?;
                Ok(Made::Link)
            }
            Content::File { .. } => {
                let mut file = File::create_new(&path).map_err(failed)?;
                let mut bytes = 0;
                let mut pieces = cat(self.access, cid, 0..u64::MAX);
                while let Some(piece) = pieces.next().await {
                    let piece = piece.map_err(|error| file_failure(attempt(&path), &error))?;
                    file.write_all(&piece).map_err(failed)?;
                    bytes += piece.len() as u64;
                    self.progress.advance(piece.len() as u64);
                }
                Ok(Made::File { bytes })
            }
        }
    }
}

impl Saved {
    fn count(&mut self, made: Made, folders: &mut Vec<(PathBuf, Cid)>) {
        match made {
            Made::File { bytes } => {
                self.files += 1;
                self.bytes += bytes;
            }
            Made::Link => self.files += 1,
            Made::Folder(path, cid) => folders.push((path, cid)),
        }
    }
}

/// Gives the finished copy its name. A file that appeared meanwhile is kept, too.
fn rename(copy: &Path, target: &Path, existing: Existing) -> Result<(), Failure> {
    let renamed = match existing {
        Existing::Replaced => replace(copy, target),
        Existing::Kept => match rename_if_free(copy, target) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Err(is_there(target, REPLACE)),
            renamed => renamed,
        },
    };
    renamed.map_err(|error| Failure::failed(attempt(target), &error))
}

/// No system call replaces a file by a folder, so the file goes first.
fn replace(copy: &Path, target: &Path) -> io::Result<()> {
    if fs::symlink_metadata(copy)?.is_dir() && fs::symlink_metadata(target).is_ok_and(|found| !found.is_dir()) {
        fs::remove_file(target)?;
    }
    fs::rename(copy, target)
}

fn attempt(path: &Path) -> String {
    format!("writing {}", escaped(path.display()))
}

fn is_there(target: &Path, hint: &str) -> Failure {
    let message = format!("{}: something of that name is there already", attempt(target));
    Failure { exit: Exit::Failed, message, hint: Some(hint.to_owned()) }
}

const REPLACE: &str = "replace it with --force, or name another place with --output";

/// How many entries of a folder are written together.
const ENTRIES_AT_ONCE: usize = 8;

/// A small graph can name endless folders.
const ENTRIES_MAX: u64 = 10_000_000;
