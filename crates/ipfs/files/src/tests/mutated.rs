//! Mutated MFS paths.

use blockraft_test_inputs::check_parser;

use crate::mfs::MfsPath;

#[test]
fn mutated_mfs_paths_have_plain_names_and_round_trip() {
    check_parser(&["/", "/a b/./c//é/", "/../a/b/../c"], |bytes| {
        let Ok(path) = MfsPath::parse(bytes) else { return false };
        assert!(path.names().len() <= 128);
        assert!(path.names().iter().all(|name| !matches!(&name[..], b"" | b"." | b"..") && !name.contains(&0)));
        let plain = [b"/".to_vec(), path.names().join(&b'/')].concat();
        assert_eq!(MfsPath::parse(&plain).unwrap().names(), path.names());
        true
    });
}
