//! Unpacks the stored data of a release.

use std::fs::File;
use std::io::BufReader;

use lzma_rust2::XzReader;
use tempfile::TempDir;

/// A temporary directory with the contents of a released commit's archive.
pub(crate) fn unpacked(commit: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let file = File::open(format!("{}/{commit}.tar.xz", env!("CARGO_MANIFEST_DIR"))).unwrap();
    tar::Archive::new(XzReader::new(BufReader::new(file), false)).unpack(directory.path()).unwrap();
    directory
}
