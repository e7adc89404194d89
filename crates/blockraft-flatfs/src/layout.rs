//! Checks that a store's shard directories can be written.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use blockraft_flatfs_layout::entries::Entries;
use blockraft_flatfs_layout::sharding::Sharding;
use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;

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
    for entry in Entries::of_root(root)? {
        let entry = entry?;
        if entry.is_shard(sharding) {
            shards.push(entry.path().to_owned());
        }
    }
    Ok(shards)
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
