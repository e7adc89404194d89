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
    read_identity(directory).is_ok_and(|identity| identity.genesis.is_none())
}

fn read_identity(directory: &Path) -> io::Result<StoredMemberIdentity> {
    let file = File::open(directory.join("identity"))?;
    let length = file.metadata()?.len();
    Ok(StoredMemberIdentity::load(&BackupFile::new(file, length))?.0)
}
