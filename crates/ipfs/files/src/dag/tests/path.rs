use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use proptest::prelude::*;

use crate::dag::directory::{DirectoryBuilder, ReadDirectoryError};
use crate::dag::entry::Entry;
use crate::dag::node::ReadNodeError;
use crate::dag::path::{ContentPath, ParsePathError, PathResolver, ResolveError};
use crate::dag::profile::UnixFsProfile;
use crate::dag::tests::store::Store;

const CID: &str = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";

fn parse(path: &str) -> Result<ContentPath, ParsePathError> {
    path.replace("CID", CID).parse()
}

#[test]
fn every_form_of_a_path_is_read() {
    let forms = [
        "/ipfs/CID/a b/c",
        "CID/a b/c/",
        "/ipfs/CID//a b//c",
        "/ipfs/CID/./x/../a b/c/.",
        "ipfs://CID/a%20b%2Fc",
        "ipfs://CID/a%20b/c",
        "IPFS://CID/a b/c?x=/y#z",
        "https://example.org/ipfs/CID/a%20b/%63",
        "http://127.0.0.1:8080/ipfs/CID/a%20b/c?download=1",
        "https://CID.ipfs.example.org/a%20b/c#top",
        "http://CID.ipfs.localhost:8080/a%20b/c",
    ];
    for form in forms {
        let path = parse(form).unwrap();
        assert_eq!(path.to_string(), format!("/ipfs/{CID}/a b/c"), "{form}");
    }
    for root in ["CID", "/ipfs/CID", "/ipfs/CID/", "ipfs://CID", "https://CID.ipfs.example.org", "ipfs://CID?a#b"] {
        assert_eq!(parse(root).unwrap().names.len(), 0, "{root}");
    }
}

#[test]
fn only_addresses_are_percent_encoded() {
    assert_eq!(parse("/ipfs/CID/100%25?#").unwrap().names, ["100%25?#"]);
    assert_eq!(parse("ipfs://CID/100%25?#").unwrap().names, ["100%"]);
    assert_eq!(parse("ipfs://CID/%ff").unwrap().names, [&[0xff][..]]);
}

#[test]
fn texts_that_are_no_paths_are_refused() {
    for text in ["/CID", "ftp://CID", "https://example.org/CID", "https://example.org", "/", "://"] {
        assert_eq!(parse(text), Err(ParsePathError::Form), "{text}");
    }
    for text in ["/ipns/example.org", "ipns://example.org", "https://a.ipns.example.org/", "http://a/ipns/b"] {
        assert_eq!(parse(text), Err(ParsePathError::Mutable), "{text}");
    }
    for text in ["", "hello", "/ipfs/", "/ipfs/hello/CID", "ipfs://", "https://a.ipfs.example.org"] {
        assert!(matches!(parse(text), Err(ParsePathError::Cid { .. })), "{text}");
    }
    for text in ["ipfs://CID/%", "ipfs://CID/%2", "ipfs://CID/%+1"] {
        assert!(matches!(parse(text), Err(ParsePathError::Percent { .. })), "{text}");
    }
    for text in ["CID/..", "CID/a/../..", "/ipfs/CID/../CID", "ipfs://CID/%2e%2E/a", "https://CID.ipfs.a/.."] {
        assert_eq!(parse(text), Err(ParsePathError::AboveRoot), "{text}");
    }
    assert_eq!(parse("ipfs://CID/%00"), Err(ParsePathError::Nul));
}

#[test]
fn a_path_leads_through_directories_or_says_where_it_ends() {
    let mut store = Store::default();
    let file = store.put_raw(b"content");
    let mut last = Entry { name: "file".into(), cid: file.clone(), total_size: 7 };
    let mut directories = Vec::new();
    // Plain, sharded, plain.
    for (name, directory_bytes_max) in [("c", 9_999), ("b", 0), ("a", 9_999)] {
        let mut directory = DirectoryBuilder::new(UnixFsProfile { directory_bytes_max, ..UnixFsProfile::default() });
        directory.add(last).unwrap();
        let built = directory.finish().unwrap();
        store.extend(built.blocks.clone());
        directories.insert(0, built.cid.clone());
        last = built.into_entry(name);
    }
    let root = last.cid;
    let mut resolve = |path: &str| {
        let path = format!("{root}/{path}").parse().unwrap();
        store.drive(&mut PathResolver::new(path), PathResolver::step, PathResolver::give)
    };
    assert_eq!(resolve(""), Ok(root.clone()));
    assert_eq!(resolve("b/c"), Ok(directories[2].clone()));
    assert_eq!(resolve("b/c/file"), Ok(file.clone()));
    let absent = ResolveError::Absent { directory: directories[1].clone().into(), name: "x".into() };
    assert_eq!(resolve("b/x/file"), Err(absent));
    assert_eq!(resolve("b/c/file/x"), Err(ResolveError::Codec { cid: file.into(), name: "x".into() }));
}

#[test]
fn names_below_other_formats_are_refused() {
    let multihash = Multihash::of(HashCode::Sha2_256, b"x");
    let cid = Cid::v1(Codec::DAG_CBOR, multihash);
    let path: ContentPath = format!("{cid}/a").parse().unwrap();
    assert_eq!(PathResolver::new(path).step(), Err(ResolveError::Codec { cid: cid.into(), name: "a".into() }));

    let mut store = Store::default();
    let broken = Cid::v1(Codec::DAG_PB, *store.put_raw(b"x").multihash().unwrap());
    let path: ContentPath = format!("{broken}/a").parse().unwrap();
    let found = store.drive(&mut PathResolver::new(path), PathResolver::step, PathResolver::give);
    let Err(ResolveError::Directory { name, source }) = found else { panic!("{found:?}") };
    assert_eq!(name, "a");
    assert!(matches!(*source, ReadDirectoryError::Node(ReadNodeError::DagPb { .. })));
}

proptest! {
    #[test]
    fn no_text_makes_the_parser_panic(text in "(/ipfs/|ipfs://|https://|CID)?[%./a-f0-9é?#:]{0,30}") {
        let _ = parse(&text);
    }
}

#[test]
fn the_host_of_a_gateway_may_have_ipfs_as_its_second_label() {
    assert_eq!(parse("https://gateway.ipfs.io/ipfs/CID/a"), parse("CID/a"));
    assert_eq!(parse("https://gateway.ipfs.io/ipns/example.org"), Err(ParsePathError::Mutable));
    assert_eq!(parse("https://CID.ipfs.example.org/ipfs/a"), parse("CID/ipfs/a"));
}
