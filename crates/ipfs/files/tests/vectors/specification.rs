//! Test vectors of the UnixFS specification.

use blockraft_files::dag::directory::{BuiltUnixFsNode, DirectoryBuilder};
use blockraft_files::dag::entry::Entry;
use blockraft_files::dag::file::FileBuilder;
use blockraft_files::dag::profile::{LeafFormat, UnixFsProfile};

const RAW: UnixFsProfile = UnixFsProfile::KUBO_CID_V1;
const WRAPPED: UnixFsProfile = UnixFsProfile { leaves: LeafFormat::DagPb, ..RAW };

fn file(profile: UnixFsProfile, name: &'static str, content: &'static str) -> Entry {
    let mut builder = FileBuilder::new(profile);
    builder.push(content);
    builder.finish().into_entry(name)
}

fn directory(entries: impl IntoIterator<Item = Entry>) -> BuiltUnixFsNode {
    let mut directory = DirectoryBuilder::new(RAW);
    for entry in entries {
        directory.add(entry).expect("a safe name");
    }
    directory.finish().expect("no equal hashes")
}

#[test]
fn files_in_a_single_block() {
    let cases = [
        (RAW, "", "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku"),
        (WRAPPED, "", "bafybeif7ztnhq65lumvvtr4ekcwd2ifwgm3awq4zfr3srh462rwyinlb4y"),
        (RAW, "hello world\n", "bafkreifjjcie6lypi6ny7amxnfftagclbuxndqonfipmb64f2km2devei4"),
        (WRAPPED, "Hello from IPFS Gateway Checker\n", "bafybeifx7yeb55armcsxwwitkymga5xf53dxiarykms3ygqic223w5sk3m"),
    ];
    for (profile, content, cid) in cases {
        assert_eq!(file(profile, "", content).cid.to_string(), cid);
    }
}

#[test]
fn nested_directories() {
    let texts = [file(RAW, "hello.txt", "hello world\n"), file(RAW, "ascii.txt", "hello application/vnd.ipld.car\n")];
    let below = directory(texts);
    assert_eq!(below.cid.to_string(), "bafybeiggghzz6dlue3m6nb2dttnbrygxh3lrjl5764f2m4gq7dgzdt55o4");
    let root = directory([below.into_entry("subdir")]);
    assert_eq!(root.cid.to_string(), "bafybeietjm63oynimmv5yyqay33nui4y4wx6u3peezwetxgiwvfmelutzu");

    let foo = directory([file(RAW, "bar.txt", "Hello, world!\n")]).into_entry("foo");
    let root = directory([foo, file(RAW, "foo.txt", "Hello, IPFS!\n")]);
    assert_eq!(root.cid.to_string(), "bafybeiegxwlgmoh2cny7qlolykdf7aq7g6dlommarldrbm7c4hbckhfcke");
}
