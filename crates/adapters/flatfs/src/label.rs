//! The file `_OWNER`, which holds the store's label: one line that identifies the group that uses the store.

use std::io::{self, ErrorKind, Read};

use blockraft_blocks::kubo_layout::names::OWNER;

use crate::directory::{FlatfsDirectory, SyncMode, found};

/// Reads the store's label, if it has one. Returns [`DAMAGED`] for a damaged file, because a truncated label could look
/// like the label of another group.
pub(crate) fn read(directory: &FlatfsDirectory) -> io::Result<Option<String>> {
    let Some(file) = found(directory.root.open_to_read(OWNER))? else { return Ok(None) };
    let mut bytes = Vec::new();
    if file.metadata()?.is_file() {
        // Read at most the longest label, its line break, and one more byte to detect an oversized file.
        file.take(LABEL_BYTES_MAX as u64 + 2).read_to_end(&mut bytes)?;
    }
    Ok(Some(parse(&bytes).unwrap_or(DAMAGED).to_owned()))
}

/// Writes `label` by atomically replacing the `_OWNER` file. The caller must sync the directory.
pub(crate) fn write(directory: &FlatfsDirectory, label: &str) -> io::Result<()> {
    if !is_valid(label) {
        let text = format!("a label must be one line of at most {LABEL_BYTES_MAX} bytes");
        return Err(io::Error::new(ErrorKind::InvalidInput, text));
    }
    directory.replace(".", OWNER, format!("{label}\n").as_bytes(), SyncMode::BeforeRename)
}

pub(crate) fn parse(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok()?.strip_suffix('\n').filter(|label| is_valid(label))
}

fn is_valid(label: &str) -> bool {
    label.len() <= LABEL_BYTES_MAX && !label.contains(['\n', '\0'])
}

const DAMAGED: &str = "damaged label";
const LABEL_BYTES_MAX: usize = 1024;
