//! Mutated cache files.

use std::os::unix::fs::FileExt;

use blockraft_blocks::{Cid, Codec};
use blockraft_test_inputs::check_parser;

use super::{FileCache, HEADER, digest, read};
use crate::add::AddedFile;

#[test]
fn mutated_cache_files_yield_only_cids_that_they_contain() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let cache = |known| FileCache { path: file.path().into(), known, added: Vec::new(), opened: 0, reused: (0, 0) };
    let keys = [digest(b"a"), digest(b"b")];
    let mut sample = cache(read(file.path()).unwrap());
    for key in &keys {
        let added = AddedFile { cid: Cid::v1(Codec::RAW, *key), file_size: 1, total_size: 1 };
        sample.remember(key, &added, &keys);
    }
    check_parser(&[sample.added], |records| {
        // Truncating to zero would make ext4 flush the file each time.
        let bytes = [HEADER, records, digest(records).as_bytes()].concat();
        file.as_file().write_all_at(&bytes, 0).and_then(|()| file.as_file().set_len(bytes.len() as u64)).unwrap();
        let mut cache = cache(read(file.path()).unwrap());
        let found: Vec<_> = keys.iter().filter_map(|key| cache.reuse(key, 1)).collect();
        for cid in found.iter().map(|added| added.cid.to_bytes()) {
            assert!(records.windows(cid.len()).any(|window| window == cid));
        }
        found.len() == keys.len()
    });
}
