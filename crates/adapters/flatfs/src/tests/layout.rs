//! File names, and the listing.

use std::collections::BTreeSet;
use std::fs;
#[cfg(unix)]
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use blockraft_test_inputs::check_parser;
use cid::Cid;

use crate::listing::decode;
use crate::store::Flatfs;
use crate::tests::sample::{FILE, KEY, new_store, put, raw, sample, write};

#[test]
fn a_new_store_has_the_golden_files_of_kubo() {
    let (directory, store) = new_store();
    put(&store, sample()).unwrap();
    put(&store, raw(b"")).unwrap();
    let read = |file| fs::read(directory.path().join(file)).unwrap();
    assert_eq!(read("SHARDING"), b"/repo/flatfs/shard/v1/next-to-last/2\n");
    assert_eq!(read(FILE), sample().1);
    assert_eq!(read("QV/CIQOHMGEIKMPYHAUTL57JSEZN64SIJ5OIHSGJG4TJSSJLGI3PBJLQVI.data"), b"");
    assert_eq!(Flatfs::key(&sample().0).to_string(), "bafkreiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354");
}

#[test]
fn each_shard_function_has_its_golden_directory() {
    // The identity multihash of no bytes has the key `AAAA`.
    let long = sample().0;
    let short = "bafkqaaa".parse::<Cid>().unwrap();
    for (function, of_long, of_short) in
        [("prefix/5", "CIQFT", "AAAA_"), ("suffix/5", "MLX3Y", "_AAAA"), ("next-to-last/5", "CMLX3", "__AAA")]
    {
        let directory = tempfile::tempdir().unwrap();
        write(&directory, "SHARDING", format!("/repo/flatfs/shard/v1/{function}\n").as_bytes());
        let store = Flatfs::open(&directory).unwrap().with_reserve(0);
        put(&store, sample()).unwrap();
        put(&store, (short, Vec::new().into())).unwrap();
        assert!(directory.path().join(format!("{of_long}/{KEY}.data")).is_file(), "{function}");
        assert!(directory.path().join(format!("{of_short}/AAAA.data")).is_file(), "{function}");
        assert_eq!(store.cids().map(Result::unwrap).collect::<BTreeSet<_>>(), [Flatfs::key(&long), short].into());
    }
}

#[test]
fn the_listing_has_every_block_and_skips_other_files() {
    let (directory, store) = new_store();
    let blocks: Vec<_> = (0..100).map(|number| raw(&[number])).collect();
    blocks.iter().for_each(|block| put(&store, block.clone()).unwrap());
    for other in ["_README", "diskUsage.cache", "X3/put-123", ".temp/A.data", "lost+found/A.data"] {
        write(&directory, other, b"");
    }
    for hidden in [format!("X3/._{KEY}.data"), format!("._{KEY}.data"), format!(".Trash/{KEY}.data")] {
        write(&directory, &hidden, b"attributes");
    }
    #[cfg(unix)]
    symlink("nowhere", directory.path().join("backup")).unwrap();
    let mut listed: Vec<Cid> = store.cids().map(Result::unwrap).collect();
    listed.sort();
    assert_eq!(listed, Vec::from_iter(blocks.iter().map(|(cid, _)| *cid).collect::<BTreeSet<_>>()));
}

#[test]
fn the_listing_reports_a_misnamed_or_misplaced_file_and_continues() {
    for (file, advice) in [
        ("SC/AFKREIA22FLID5AJ2KU7URG47MDLROZIH6YF2KALU2PWEFPVI37YLKRSCA.data".to_owned(), "--migrate"),
        (FILE.to_lowercase(), "not a multihash"),
        (format!("AB/{KEY}.data"), FILE),
        (format!("{KEY}.data"), FILE),
    ] {
        let (directory, store) = new_store();
        put(&store, raw(b"intact")).unwrap();
        write(&directory, &file, b"");
        let (cids, errors): (Vec<_>, Vec<_>) = store.cids().partition(Result::is_ok);
        assert_eq!((cids.len(), errors.len()), (1, 1));
        let message = errors[0].as_ref().unwrap_err().to_string().replace('\\', "/");
        assert!(message.contains(&file) && message.contains(advice), "{message}");
    }
}

#[test]
fn the_listing_reports_a_block_exactly_if_it_cannot_be_read() {
    let obstacles: [fn(&Path); _] = [
        // This is no obstacle for root.
        #[cfg(unix)]
        |file| fs::set_permissions(file, fs::Permissions::from_mode(0o000)).unwrap(),
        |file| fs::remove_file(file).and_then(|()| fs::create_dir(file)).unwrap(),
        #[cfg(unix)]
        |file| fs::remove_file(file).and_then(|()| symlink(file, file)).unwrap(),
    ];
    for obstruct in obstacles {
        let (directory, store) = new_store();
        put(&store, raw(b"intact")).unwrap();
        put(&store, sample()).unwrap();
        let file = directory.path().join(FILE);
        obstruct(&file);
        let errors = Vec::from_iter(store.cids().filter_map(Result::err));
        assert_eq!(errors.len(), usize::from(fs::read(&file).is_err()));
        assert!(errors.iter().all(|error| error.to_string().contains(KEY)));
        assert_eq!(store.cids().count(), 2);
    }
}

#[test]
fn mutated_keys_cause_no_panic() {
    check_parser(&[KEY], |bytes| decode(&String::from_utf8_lossy(bytes)).is_some());
}
