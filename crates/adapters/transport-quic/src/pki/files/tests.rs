#[cfg(unix)]
use std::fs;
use std::io::{ErrorKind, Write};
#[cfg(unix)]
use std::os::unix::fs::PermissionsExt;

use crate::pki::files::{ReadSecretError, create_or_remove, read_secret, write_secret};

#[test]
fn a_secret_is_its_owners_alone_and_never_overwritten() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("node.key");
    write_secret(&path, b"secret").unwrap();
    #[cfg(unix)]
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(read_secret(&path).unwrap(), "secret");
    assert_eq!(write_secret(&path, b"other").unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert_eq!(read_secret(&path).unwrap(), "secret");
}

#[test]
fn a_secret_whose_write_or_sync_failed_is_removed_and_can_be_written_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("node.key");
    let failed = create_or_remove(&path, |mut file| {
        file.write_all(b"sec")?;
        Err(ErrorKind::StorageFull.into())
    });
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::StorageFull);
    assert!(!path.exists());
    write_secret(&path, b"secret").unwrap();
    assert_eq!(read_secret(&path).unwrap(), "secret");
}

#[test]
fn a_secret_that_others_may_read_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("node.key");
    write_secret(&path, b"secret").unwrap();
    #[cfg(unix)]
    for mode in [0o640, 0o604, 0o620] {
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        assert!(matches!(read_secret(&path), Err(ReadSecretError::Exposed { mode: found, .. }) if found == mode));
    }
    assert!(matches!(read_secret(&directory.path().join("none")), Err(ReadSecretError::Io { .. })));
}

#[test]
fn a_secret_that_was_saved_on_windows_is_read() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("node.key");
    write_secret(&path, b"\xff\xfea\0\r\0\n\0").unwrap();
    assert_eq!(read_secret(&path).unwrap(), "a\n");
}

/// Kubernetes does the same to a volume with `fsGroup`, at each mount.
#[cfg(unix)]
#[test]
fn a_secret_on_a_volume_of_a_group_may_be_read_by_that_group_alone() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("node.key");
    write_secret(&path, b"secret").unwrap();
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o2770)).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o660)).unwrap();
    assert_eq!(read_secret(&path).unwrap(), "secret");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o664)).unwrap();
    assert!(matches!(read_secret(&path), Err(ReadSecretError::Exposed { mode: 0o664, .. })));
}
