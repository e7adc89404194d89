//! Inspects a member's directory without opening it.

use std::fs::File;
use std::io;
use std::path::Path;

use crate::storage::backup_file::BackupFile;
use crate::storage::identity::StoredMemberIdentity;

/// Whether a member was started in `directory`, but has never belonged to a group. Returns false if its identity file
/// can't be read. This call blocks.
#[must_use]
pub fn has_never_joined(directory: &Path) -> bool {
    matches!(has_group(directory), Ok(false))
}

/// Whether the member in `directory` has bootstrapped or joined a group. This call blocks.
///
/// # Errors
/// `NotFound` if its identity file is missing, `InvalidData` if that is damaged, or else the error of the file system.
pub fn has_group(directory: &Path) -> io::Result<bool> {
    Ok(read_identity(directory)?.genesis.is_some())
}

fn read_identity(directory: &Path) -> io::Result<StoredMemberIdentity> {
    let file = File::open(directory.join("identity"))?;
    let length = file.metadata()?.len();
    Ok(StoredMemberIdentity::load(&BackupFile::new(file, length))?.0)
}
