//! Distinguishes a missing file from an unreadable one, and checks who owns a volume.
//!
//! `Path::exists` reads every error as "absent", after which a node would replace intact data, or advise deleting it.

use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, absolute};

use rustix::process::geteuid;

/// The metadata of `path`, or `None` if nothing is there. An error names the path.
pub(crate) fn metadata(path: &Path) -> io::Result<Option<Metadata>> {
    match fs::metadata(path) {
        Ok(found) => Ok(Some(found)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(io::Error::new(error.kind(), format!("{}: {}", path.display(), with_owner(path, error)))),
    }
}

pub(crate) fn is_present(path: &Path) -> io::Result<bool> {
    Ok(metadata(path)?.is_some())
}

pub(crate) fn is_directory(path: &Path) -> io::Result<bool> {
    Ok(metadata(path)?.is_some_and(|found| found.is_dir()))
}

/// Whether `path` is known not to exist. Returns false after an error, so it suits callers that can't fail and for
/// which "present" is the safe assumption.
pub(crate) fn is_absent(path: &Path) -> bool {
    matches!(is_present(path), Ok(false))
}

/// Extends a permission error with the owner and mode of `path`, or of the ancestor directory that can't be entered.
pub(crate) fn with_owner(path: &Path, error: io::Error) -> io::Error {
    if error.kind() != ErrorKind::PermissionDenied {
        return error;
    }
    let Ok(path) = absolute(path) else { return error };
    let Some((path, found)) = path.ancestors().find_map(|path| Some((path, fs::metadata(path).ok()?))) else {
        return error;
    };
    let message = format!(
        "{error}: {} is owned by {} with mode {:03o}, and this process runs as {}; run it as the node's user, and \
         give that user the node's files with `chown -R`",
        path.display(),
        user(found.uid()),
        found.mode() & 0o777,
        user(geteuid().as_raw())
    );
    io::Error::new(error.kind(), message)
}

/// Refuses to let root write to the directory of another user, whose node couldn't read the new files.
pub(crate) fn check_owner(directory: &Path) -> io::Result<()> {
    match metadata(directory)? {
        Some(found) => check_writer(directory, found.uid(), geteuid().as_raw()),
        None => Ok(()),
    }
}

fn check_writer(directory: &Path, owner: u32, writer: u32) -> io::Result<()> {
    // Only root needs this check. Other users can write only where the permissions allow it, as on a container's volume
    // that belongs to root.
    if writer != ROOT || owner == ROOT {
        return Ok(());
    }
    let message = format!(
        "{} is owned by {}, who couldn't read the files that root writes there: run the command as that user, or \
         change the owner with `chown -R` if the node runs as root",
        directory.display(),
        user(owner)
    );
    Err(io::Error::new(ErrorKind::PermissionDenied, message))
}

/// Creates the directory `name` in `parent` if it is missing. When run as root, makes the owner of `parent` its owner.
pub(crate) fn create_subdirectory(parent: &Path, name: &str) -> io::Result<()> {
    let path = parent.join(name);
    if is_present(&path)? {
        return Ok(());
    }
    fs::create_dir_all(&path).map_err(|error| with_owner(&path, error))?;
    let owner = fs::metadata(parent.join("."))?;
    let made = fs::metadata(&path)?;
    if made.uid() == ROOT && owner.uid() != ROOT { chown(&path, Some(owner.uid()), Some(owner.gid())) } else { Ok(()) }
}

/// Looks up the name of a local user, falling back to the numeric id.
fn user(id: u32) -> String {
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let name = users.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)?.parse() == Ok(id)).then(|| name.to_owned())
    });
    name.unwrap_or_else(|| format!("user {id}"))
}

const ROOT: u32 = 0;

#[cfg(test)]
mod tests;
