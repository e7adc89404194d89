//! Checks that a store's shard directories can be written.

use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use blockraft_blocks::kubo_layout::entries::BlockDirectoryEntries;
use blockraft_blocks::kubo_layout::sharding::ShardingScheme;

/// Checks that puts and deletes can change the root and all shard directories, because a failed put or delete would
/// stop the member later. The temporary directory (`TEMPORARY`) must not exist when this is called.
pub(crate) fn check_writable(root: &Path, sharding: ShardingScheme) -> io::Result<()> {
    check_changeable(root).map_err(|error| {
        io::Error::new(error.kind(), format!("{error}: make the directory writable, or open it read-only"))
    })?;
    let device = device_of(&fs::metadata(root)?);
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
    // A shard directory that is a bind mount has the same device ID as the store's root, so detect it by attempting a
    // rename. Linux fails a rename across mounts with `EXDEV` even if the source doesn't exist.
    let crosses_mounts = || {
        fs::rename(root.join(TEMPORARY), shard.join(TEMPORARY))
            .is_err_and(|error| error.kind() == ErrorKind::CrossesDevices)
    };
    if device_of(&found) != device || crosses_mounts() {
        let text = "the shard directory is on another volume or mount than SHARDING: move it into the store";
        return Err(io::Error::new(ErrorKind::CrossesDevices, text));
    }
    check_changeable(shard).map_err(|error| {
        io::Error::new(error.kind(), format!("{error}: make the shard directory readable and writable"))
    })
}

/// Whether a shard directory is on another volume than the store.
pub(crate) fn spans_volumes(root: &Path, sharding: ShardingScheme) -> io::Result<bool> {
    let device = device_of(&fs::metadata(root)?);
    Ok(shards(root, sharding)?.iter().any(|shard| fs::metadata(shard).is_ok_and(|found| device_of(&found) != device)))
}

/// Lists the entries of `root` whose names are valid shard directory names.
pub(crate) fn shards(root: &Path, sharding: ShardingScheme) -> io::Result<Vec<PathBuf>> {
    let mut shards = Vec::new();
    for entry in BlockDirectoryEntries::of_root(root)? {
        let entry = entry?;
        if entry.is_shard(sharding) {
            shards.push(entry.path().to_owned());
        }
    }
    Ok(shards)
}

pub(crate) fn check_readable(file: &Path) -> io::Result<()> {
    #[cfg(unix)]
    return check_access(file, rustix::fs::Access::READ_OK);
    #[cfg(windows)]
    fs::File::open(file).map(drop)
}

/// Checks that this process may list and modify `directory`. On Windows, only checks that it can be listed.
fn check_changeable(directory: &Path) -> io::Result<()> {
    #[cfg(unix)]
    {
        use rustix::fs::Access;
        check_access(directory, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)
    }
    #[cfg(windows)]
    fs::read_dir(directory).map(drop)
}

/// Checks that this process has `access` to `path`. Fails only if access is definitely denied, since some sandboxes
/// forbid the `accessat` call itself.
#[cfg(unix)]
fn check_access(path: &Path, access: rustix::fs::Access) -> io::Result<()> {
    use rustix::fs::{AtFlags, CWD, accessat};
    use rustix::io::Errno;

    match accessat(CWD, path, access, AtFlags::EACCESS) {
        Err(error @ (Errno::ACCESS | Errno::ROFS)) => Err(error.into()),
        _ => Ok(()),
    }
}

#[cfg(unix)]
fn device_of(file: &Metadata) -> u64 {
    std::os::unix::fs::MetadataExt::dev(file)
}

/// Returns the same device ID for all files, because on Windows the standard library doesn't report a file's volume.
#[cfg(windows)]
const fn device_of(_: &Metadata) -> u64 {
    0
}

/// Adds the path to an error's message.
pub(crate) fn at(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

pub(crate) const TEMPORARY: &str = ".temp";
