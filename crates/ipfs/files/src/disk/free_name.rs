//! Renames a file, link or directory without replacing anything.

use std::path::Path;
use std::{fs, io};

/// Renames `copy`, or fails with [`io::ErrorKind::AlreadyExists`] if something is at `target`.
pub(super) fn rename_if_free(copy: &Path, target: &Path) -> io::Result<()> {
    #[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        use rustix::io::Errno;

        let renamed = renameat_with(CWD, copy, CWD, target, RenameFlags::NOREPLACE);
        // Fall back to the portable rename if the file system doesn't support `NOREPLACE`.
        if !matches!(renamed, Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP)) {
            return renamed.map_err(io::Error::from);
        }
    }
    rename_portably(copy, target)
}

/// Renames without replacing `target`, where `NOREPLACE` is unavailable. Files and symlinks are hard-linked, which
/// never replaces anything; renaming a directory can replace only an empty directory. Only on a file system without
/// hard links can a file created between the check and the rename be overwritten.
fn rename_portably(copy: &Path, target: &Path) -> io::Result<()> {
    if !fs::symlink_metadata(copy)?.is_dir() && fs::hard_link(copy, target).is_ok() {
        return fs::remove_file(copy);
    }
    match fs::symlink_metadata(target) {
        Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => fs::rename(copy, target),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, io};

    use super::rename_portably;

    #[test]
    fn files_links_and_directories_get_only_a_free_name() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::write(at("taken"), "kept").unwrap();
        fs::write(at("file"), "new").unwrap();
        fs::create_dir(at("folder")).unwrap();
        std::os::unix::fs::symlink("taken", at("link")).unwrap();
        for copy in ["file", "folder", "link"].map(at) {
            let kind = fs::symlink_metadata(&copy).unwrap().file_type();
            let free = copy.with_extension("free");
            assert_eq!(rename_portably(&copy, &at("taken")).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
            rename_portably(&copy, &free).unwrap();
            assert_eq!(fs::symlink_metadata(&free).unwrap().file_type(), kind);
            assert!(fs::symlink_metadata(&copy).is_err());
        }
        assert_eq!(fs::read_to_string(at("taken")).unwrap(), "kept");
    }
}
