//! Private keys on disk, readable only by the owner, and certificates.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use blockraft_input::text;
use blockraft_platform::sync_parent;
use thiserror::Error;

use crate::pki::credentials::{Credentials, certificate_with_key};

/// Why a secret couldn't be read.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReadSecretError {
    /// The file can't be read.
    #[error("reading {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Users other than the owner may read or write the file, so it is no secret.
    #[error("{} is accessible by others (mode {mode:o}); make it 600", path.display())]
    Exposed {
        /// The file.
        path: PathBuf,
        /// The file's permissions.
        mode: u32,
    },
}

/// Writes a new file, readable only by its owner (mode 0600), and syncs file and directory.
///
/// On Windows, the file inherits the access rights of its directory, so keep that private.
///
/// # Errors
///
/// An existing file is never overwritten: the error is [`io::ErrorKind::AlreadyExists`]. If the write or a sync fails,
/// the new file is removed, so that the call can be repeated.
pub fn write_secret(path: &Path, secret: &[u8]) -> io::Result<()> {
    create_or_remove(path, |mut file| {
        file.write_all(secret)?;
        file.sync_all()?;
        sync_parent(path)
    })
}

/// Creates a file that only its owner can access, and passes it to `fill`. Removes the file if `fill` fails, because it
/// might read back intact although the disk lacks its contents.
fn create_or_remove(path: &Path, fill: impl FnOnce(File) -> io::Result<()>) -> io::Result<()> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    options.mode(0o600);
    let file = options.write(true).create_new(true).open(path)?;
    fill(file).inspect_err(|_| {
        let _first_error_is_reported = fs::remove_file(path);
    })
}

/// Reads a text that [`write_secret`] wrote, even if an editor has changed its encoding. Converts line endings to LF.
///
/// # Errors
///
/// [`ReadSecretError::Exposed`] if other users can access the file, except for a group that owns the whole volume, as
/// with Kubernetes' `fsGroup`. On Windows, permissions aren't checked.
pub fn read_secret(path: &Path) -> Result<String, ReadSecretError> {
    #[cfg(unix)]
    check_private(path)?;
    read(path)
}

/// Reads credentials from their three files. The key file must be private, as [`write_secret`] leaves it; the
/// certificate and the authority's certificate aren't secret.
///
/// # Errors
///
/// As [`read_secret`].
pub fn read_credentials(certificate: &Path, key: &Path, authority: &Path) -> Result<Credentials, ReadSecretError> {
    // Read the certificate first, in case a renewal is running. A renewal replaces the key file first, so if this read
    // sees the new certificate, the next read sees the new key file, which embeds its certificate.
    let certificate = read(certificate);
    let key_pem = read_secret(key)?;
    let certificate_pem = match certificate_with_key(&key_pem) {
        Some(renewed) => renewed,
        None => certificate?,
    };
    Ok(Credentials { certificate_pem, key_pem, authority_pem: read(authority)? })
}

fn read(path: &Path) -> Result<String, ReadSecretError> {
    let text = File::open(path).and_then(|file| text::read(file, text::BYTES_MAX));
    text.map_err(|source| ReadSecretError::Io { path: path.to_owned(), source })
}

#[cfg(unix)]
fn check_private(path: &Path) -> Result<(), ReadSecretError> {
    let file = fs::metadata(path).map_err(|source| ReadSecretError::Io { path: path.to_owned(), source })?;
    let mode = file.mode() & 0o777;
    let allowed = if is_opened_to_volume_group(path, &file) { 0o770 } else { 0o700 };
    if mode & !allowed == 0 { Ok(()) } else { Err(ReadSecretError::Exposed { path: path.to_owned(), mode }) }
}

/// Whether the file is on a volume owned by a group, as with Kubernetes' `fsGroup`, where new files inherit their
/// directory's group. Group access must be tolerated there: each mount gives the group the owner's permissions, so an
/// operator can't revoke them.
#[cfg(unix)]
fn is_opened_to_volume_group(path: &Path, file: &fs::Metadata) -> bool {
    let dir = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    fs::metadata(dir).is_ok_and(|dir| dir.mode() & SETGID != 0 && dir.gid() == file.gid())
}

#[cfg(unix)]
const SETGID: u32 = 0o2000;

#[cfg(test)]
mod tests;
