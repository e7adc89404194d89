//! The entries of a store's directory, and the checks that they can be written.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;

use crate::sharding::Sharding;

/// Fails if a put or a delete would, because that stops a member. `TEMPORARY` must not exist.
pub(crate) fn check_writable(root: &Path, handle: &File, sharding: Sharding) -> io::Result<()> {
    check_access(root, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK).map_err(|error| {
        io::Error::new(error.kind(), format!("{error}: make the directory writable, or open it read-only"))
    })?;
    let device = handle.metadata()?.dev();
    shards(root, sharding)?
        .iter()
        .try_for_each(|shard| check_shard(root, device, shard).map_err(|error| at(shard, &error)))
}

fn check_shard(root: &Path, device: u64, shard: &Path) -> io::Result<()> {
    let found = fs::metadata(shard).map_err(|error| {
        io::Error::new(error.kind(), format!("{error}: if the shard directory is a link, is its volume mounted?"))
    })?;
    if !found.is_dir() {
        let text = "a file has the name of a shard directory: move it out of the store";
        return Err(io::Error::new(ErrorKind::NotADirectory, text));
    }
    // A bind mount has the same device. Linux reports that a rename would cross it even if the source doesn't exist.
    let crosses_mounts = || rustix::fs::rename(root.join(TEMPORARY), shard.join(TEMPORARY)) == Err(Errno::XDEV);
    if found.dev() != device || crosses_mounts() {
        let text = "the shard directory is on another volume or mount than SHARDING: move it into the store";
        return Err(io::Error::new(ErrorKind::CrossesDevices, text));
    }
    check_access(shard, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK).map_err(|error| {
        io::Error::new(error.kind(), format!("{error}: make the shard directory readable and writable"))
    })
}

/// Whether a shard directory is on another volume than the store.
pub(crate) fn spans_volumes(root: &Path, handle: &File, sharding: Sharding) -> io::Result<bool> {
    let device = handle.metadata()?.dev();
    Ok(shards(root, sharding)?.iter().any(|shard| fs::metadata(shard).is_ok_and(|found| found.dev() != device)))
}

/// The entries that have the name of a shard directory.
pub(crate) fn shards(root: &Path, sharding: Sharding) -> io::Result<Vec<PathBuf>> {
    let mut shards = Vec::new();
    for entry in fs::read_dir(root)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(|name| is_shard(name, sharding)) {
            shards.push(entry.path());
        }
    }
    Ok(shards)
}

pub(crate) fn is_shard(name: &str, sharding: Sharding) -> bool {
    sharding.may_yield(name) && ![SHARDING, OWNER, README].contains(&name)
}

/// Hidden entries hold no blocks: unfinished writes, snapshots of the volume, or the attributes that macOS copies.
pub(crate) fn is_ignored(name: &str) -> bool {
    name.starts_with('.') || name == LOST_AND_FOUND
}

/// Fails only on a definite refusal, since some sandboxes forbid the call itself.
pub(crate) fn check_access(path: &Path, access: Access) -> io::Result<()> {
    match accessat(CWD, path, access, AtFlags::EACCESS) {
        Err(error @ (Errno::ACCESS | Errno::ROFS)) => Err(error.into()),
        _ => Ok(()),
    }
}

/// Adds the path to an error's message.
pub(crate) fn at(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

pub(crate) const TEMPORARY: &str = ".temp";
pub(crate) const LOST_AND_FOUND: &str = "lost+found";
pub(crate) const SHARDING: &str = "SHARDING";
pub(crate) const OWNER: &str = "_OWNER";
const README: &str = "_README";
