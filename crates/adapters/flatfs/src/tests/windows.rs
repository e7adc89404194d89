//! Kubo's `repo.lock` on Windows.

use std::fs::File;
use std::io::ErrorKind;
use std::os::windows::fs::OpenOptionsExt;

use crate::store::Flatfs;
use crate::tests::sample::write;

#[test]
fn kubo_and_a_store_exclude_each_other() {
    const FILE_FLAG_DELETE_ON_CLOSE: u32 = 0x0400_0000;
    let repository = tempfile::tempdir().unwrap();
    write(&repository, "datastore_spec", b"{}");
    let blocks = repository.path().join("blocks");
    let start_kubo = || {
        let mut options = File::options();
        options.write(true).create(true).access_mode(0).share_mode(0).custom_flags(FILE_FLAG_DELETE_ON_CLOSE);
        options.open(repository.path().join("repo.lock"))
    };
    let kubo = start_kubo().unwrap();
    assert_eq!(Flatfs::open(&blocks).unwrap_err().kind(), ErrorKind::ResourceBusy);
    drop(kubo);
    let store = Flatfs::open(&blocks).unwrap();
    start_kubo().unwrap_err();
    drop(store);
    start_kubo().unwrap();
}
