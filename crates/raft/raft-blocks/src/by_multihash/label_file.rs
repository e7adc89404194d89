//! Reads and writes the file with a store's ownership label, which is one line of text.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use blockraft_platform::durable_file;

/// Reads the label; `None` if the file doesn't exist. Returns the placeholder [`DAMAGED`] for a damaged file, because a
/// truncated label could look like the label of another group.
pub(super) fn read(path: &Path) -> io::Result<Option<String>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let mut bytes = Vec::new();
    // Read at most the longest label, its line break, and one extra byte to detect an oversized file.
    file.take(LABEL_BYTES_MAX as u64 + 2).read_to_end(&mut bytes)?;
    let line = str::from_utf8(&bytes).ok().and_then(|text| text.strip_suffix('\n'));
    Ok(Some(line.filter(|label| is_valid(label)).unwrap_or(DAMAGED).to_owned()))
}

/// Replaces the file atomically and durably. It creates no directory, since a missing one may be an unmounted volume.
pub(super) fn write(path: &Path, label: &str) -> io::Result<()> {
    if !is_valid(label) {
        let text = format!("a label must be one line of at most {LABEL_BYTES_MAX} bytes");
        return Err(io::Error::new(ErrorKind::InvalidInput, text));
    }
    durable_file::replace_with(path, format!("{label}\n").as_bytes(), &path.with_added_extension("new"), File::create)
}

fn is_valid(label: &str) -> bool {
    label.len() <= LABEL_BYTES_MAX && !label.contains(['\n', '\0'])
}

const DAMAGED: &str = "damaged label";
const LABEL_BYTES_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{DAMAGED, ErrorKind, LABEL_BYTES_MAX, read, write};

    #[test]
    fn a_label_is_one_line_and_anything_else_is_damaged() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("OWNER");
        assert_eq!(read(&path).unwrap(), None);
        write(&path, "group 7").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"group 7\n");
        assert_eq!(write(&path, "two\nlines").unwrap_err().kind(), ErrorKind::InvalidInput);
        assert_eq!(read(&path).unwrap().as_deref(), Some("group 7"));

        let too_long = "x".repeat(LABEL_BYTES_MAX + 1) + "\n";
        for bytes in [&b""[..], b"group", b"group\n7\n", b"gr\0\0p\n", b"\xff\n", too_long.as_bytes()] {
            fs::write(&path, bytes).unwrap();
            assert_eq!(read(&path).unwrap().as_deref(), Some(DAMAGED));
        }
    }

    #[test]
    fn a_missing_directory_is_not_created() {
        let directory = tempfile::tempdir().unwrap();
        let error = write(&directory.path().join("unmounted/OWNER"), "group 7").unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound);
    }
}
