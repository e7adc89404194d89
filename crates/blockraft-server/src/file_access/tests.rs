//! Tests of unreadable paths and of owners. A link to itself stands for an unreadable path, since it stops root too.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::path::Path;

use super::{check_owner, check_writer, create_subdirectory, is_absent, is_present, user, with_owner};

#[test]
fn an_unreadable_path_is_not_absent() {
    let volume = tempfile::tempdir().unwrap();
    let [file, unreadable] = ["file", "node"].map(|name| volume.path().join(name));
    fs::write(&file, "").unwrap();
    assert!(is_absent(&unreadable) && is_absent(&file.join("below")) && !is_absent(&file));
    symlink("node", &unreadable).unwrap();
    assert!(!is_absent(&unreadable));
    assert!(is_present(&unreadable).unwrap_err().to_string().contains(unreadable.to_str().unwrap()));
}

#[test]
fn a_permission_error_names_the_owner_of_the_nearest_visible_directory() {
    let volume = tempfile::tempdir().unwrap();
    let said = |kind: ErrorKind| with_owner(&volume.path().join("node/node.toml"), kind.into()).to_string();
    let owner = user(fs::metadata(volume.path()).unwrap().uid());
    assert!(said(ErrorKind::PermissionDenied).contains(&format!("{} is owned by {owner} ", volume.path().display())));
    assert!(!said(ErrorKind::StorageFull).contains("owned"));
}

#[test]
fn only_root_is_kept_out_of_the_directory_of_another_user() {
    let is_allowed = |(owner, writer)| check_writer(Path::new("volume"), owner, writer).is_ok();
    assert_eq!([(0, 0), (7, 7), (0, 7), (7, 0)].map(is_allowed), [true, true, true, false]);
}

#[test]
fn a_new_subdirectory_belongs_to_the_owner_of_the_volume() {
    let volume = tempfile::tempdir().unwrap();
    let owner = |path: &Path| fs::metadata(path).unwrap().uid();
    // Only root may change the owner of a directory.
    let is_root = owner(volume.path()) == 0 && chown(volume.path(), Some(65_534), None).is_ok();
    assert_eq!(check_owner(volume.path()).is_err(), is_root);
    create_subdirectory(volume.path(), "issued").unwrap();
    assert_eq!(owner(&volume.path().join("issued")), owner(volume.path()));
}
