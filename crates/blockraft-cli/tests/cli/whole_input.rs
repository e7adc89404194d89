//! Commands use all of their input, or name the part that they leave out.

use std::fs;
use std::os::unix::fs::symlink;

use blockraft_blocks::{Block, Cid, HashCode};
use blockraft_files::dag::directory::DirectoryBuilder;
use blockraft_files::dag::entry::Entry;
use blockraft_files::dag::metadata::Metadata;
use blockraft_files::dag::unixfs_options::UnixFsOptions;
use multibase::Base;
use serde_json::json;

use crate::harness::SingleNode;
use crate::http_client::HttpClient;
use crate::migration::{Mock, raw, serve_rpc};

#[test]
fn marks_and_spaces_around_a_cid_are_no_part_of_it_but_those_of_a_name_are() {
    let node = SingleNode::start();
    let cid = node.put(b"x");
    for (command, text) in [
        (&["pin", "add"][..], format!("{cid}\r")),
        (&["has"], format!("\u{feff}{cid} ")),
        (&["cat"], format!(" /ipfs/{cid}/\r")),
        (&["ref", "set", "site"], format!("ipfs://{cid}\r\n")),
    ] {
        let run = node.run(&[command, &[&text]].concat());
        assert_eq!(run.code, 0, "{text:?}: {}", run.stderr);
    }
    let map = node.run_with(&["dag", "put"], "\u{feff}{\"a\":1,\"a \":2}\r\n".as_bytes());
    assert_eq!(node.run(&["dag", "get", &format!("{}/a ", map.text().trim())]).text(), "2\n", "{}", map.stderr);
}

#[test]
fn pins_are_set_and_removed_by_a_list() {
    let node = SingleNode::start();
    let one = node.put(b"one");
    let two = node.put(b"two");
    let wrong = format!("{one}\r\nnonsense\r\n");
    for (list, said) in [(wrong.as_bytes(), "line 2"), (b"\n", "no CID"), (b"\xffb", "UTF-8")] {
        let run = node.run_with(&["pin", "add"], list);
        assert!(run.code == 2 && run.stderr.contains(said), "{}", run.stderr);
    }
    assert_eq!(node.run(&["pin", "add", "--name", "site\r", &one]).code, 2);
    let added = node.run_with(&["pin", "add"], format!("\u{feff}{one} \r\n\r\n{two}").as_bytes());
    assert_eq!(added.text(), format!("{one}  pinned\n{two}  pinned\n"));
    let removed = node.run_with(&["pin", "rm"], format!("{one}\r{two}\r").as_bytes());
    assert_eq!(removed.text(), format!("{one}  unpinned\n{two}  unpinned\n"));
}

#[test]
fn arguments_without_effect_get_a_warning() {
    let node = SingleNode::start();
    let cid = node.put(b"x");
    for (command, said) in [
        (format!("pin add --json --meta a=1 --meta a=2 {cid}"), "a=1 is dropped"),
        ("put --chunk 1GiB".to_owned(), "--chunk is lowered"),
    ] {
        let run = node.run(&command.split(' ').collect::<Vec<_>>());
        assert!(run.code == 0 && run.stderr.contains(said), "{command}: {}", run.stderr);
    }
    assert_eq!(node.run(&["pin", "add", "--name", "n", "--meta", "a=1", "--meta", "b=2", &cid]).stderr, "");
    assert_eq!(node.run(&["pin", "add", "--name", "kept", "bafkqaaa"]).stderr, "");
    assert!(node.run(&["pin", "ls"]).text().lines().any(|line| line.contains("bafkqaaa") && line.contains("kept")));
}

#[test]
fn an_unreadable_directory_is_named_and_the_rest_is_put() {
    let node = SingleNode::start();
    let path = |name: &str| node.dir().join(name);
    // Permissions don't stop root, but a path that is too long does.
    fs::create_dir(path("x")).unwrap();
    for _ in 0..17 {
        fs::create_dir(path("outer")).unwrap();
        fs::rename(path("x"), path("outer").join("b".repeat(250))).unwrap();
        fs::rename(path("outer"), path("x")).unwrap();
    }
    fs::create_dir(path("x/c")).unwrap();
    fs::write(path("x/c/file"), "file").unwrap();
    let run = node.run(&["put", "--recursive", "x"]);
    assert!(run.code == 1 && run.stderr.contains("putting x/bbb"), "{}", run.stderr);
    assert_eq!(run.text(), format!("{}  x/c/file\n", raw(b"file")));
}

#[test]
fn links_in_a_repository_are_followed_or_named() {
    let node = SingleNode::start();
    let path = |name: &str| node.dir().join(name);
    fs::create_dir(path("blocks")).unwrap();
    fs::create_dir(path("moved")).unwrap();
    fs::write(path("blocks/SHARDING"), "/repo/flatfs/shard/v1/next-to-last/2\n").unwrap();
    fs::write(path("bytes"), "one").unwrap();
    let name = Base::Base32Upper.encode(raw(b"one").multihash().unwrap().as_bytes());
    symlink(path("bytes"), path(&format!("moved/{name}.data"))).unwrap();
    symlink(path("moved"), path("blocks/BB")).unwrap();
    assert_eq!(node.run(&["import", "--from", "blocks"]).code, 0);
    assert_eq!(node.run(&["get", &raw(b"one").to_string()]).stdout, b"one");
    symlink(path("unmounted"), path("blocks/AA")).unwrap();
    let run = node.run(&["import", "--from", "blocks"]);
    assert!(run.code == 1 && run.stderr.contains("blocks/AA was left out"), "{}", run.stderr);
}

#[test]
fn mfs_is_migrated_and_replaces_nothing() {
    let [(source, address), (target, _)] = [serve_rpc(), serve_rpc()];
    let [theirs, ours] = [&source, &target].map(SingleNode::http);
    let write = |side: &HttpClient, path: &str, text: &str| {
        side.upload(&format!("files/write?arg={path}&create&parents&truncate"), text.as_bytes()).done();
    };
    let root = |side: &HttpClient| side.rpc("files/stat?arg=/").done()[0]["Hash"].clone();
    write(&theirs, "/notes/both", "first");
    target.done(&["client", "issue", "guest", "--out", "guest"]);
    let dry = target.run(&["import", "--dry-run", "--from", &address, "--client", "guest"]);
    assert!(dry.code == 0 && dry.stderr.contains("as the client admin"), "{}", dry.stderr);
    let guest = target.run(&["import", "--from", &address, "--client", "guest"]);
    assert!(guest.code == 0 && guest.stderr.contains("as the client admin"), "{}", guest.stderr);
    assert_eq!(target.run(&["import", "--from", &address]).code, 0);
    assert_eq!(root(&ours), root(&theirs));

    write(&theirs, "/notes/new", "new");
    write(&theirs, "/notes/both", "changed there");
    write(&ours, "/notes/own", "own");
    let before = target.done(&["ls"]);
    let dry = target.run(&["import", "--dry-run", "--json", "--from", &address]);
    assert!(dry.code == 1 && dry.stderr.contains("/notes/both of `ipfs files` would stay behind"), "{}", dry.stderr);
    assert_eq!(dry.objects().pop().unwrap()["paths_left"], 1, "{}", dry.stderr);
    assert_eq!(target.done(&["ls"]), before);
    let run = target.run(&["import", "--from", &address]);
    assert!(run.code == 1 && run.stderr.contains("/notes/both of `ipfs files` stayed behind"), "{}", run.stderr);
    assert_eq!(target.run(&["gc", "--remove"]).code, 0);
    let read = ["both", "new", "own"].map(|name| ours.rpc(&format!("files/read?arg=/notes/{name}")).text().to_owned());
    assert_eq!(read, ["first", "new", "own"]);
    assert_eq!(target.run(&["pin", "ls"]).text(), "");
}

#[test]
fn a_directory_with_an_absent_block_comes_along_in_few_steps_and_keeps_its_mode() {
    let mut inner =
        DirectoryBuilder::with_unixfs_options(UnixFsOptions::default()).with_metadata(Metadata::new(Some(0o700), None));
    for name in (0..200).map(|number: u32| number.to_string()) {
        inner.add(Entry { cid: raw(name.as_bytes()), total_size: name.len() as u64, name: name.into() }).unwrap();
    }
    let inner = inner.finish().unwrap();
    let mut top = DirectoryBuilder::with_unixfs_options(UnixFsOptions::default());
    top.add(inner.clone().into_entry("inner")).unwrap();
    let top = top.finish().unwrap();
    let files =
        (0..200).filter(|number| *number != 77).map(|number| Block::hash(HashCode::Sha2_256, number.to_string()));
    let blocks: Vec<Block> = inner.blocks.into_iter().chain(top.blocks).map(|named| named.block).chain(files).collect();
    let mock = Mock::start(move |command| {
        let Some(rest) = command.strip_prefix("block/get?arg=") else {
            let root = json!({ "Hash": top.cid.to_string() }).to_string();
            return (200, if command.starts_with("files/stat") { root.into_bytes() } else { Vec::new() });
        };
        let cid: Cid = rest.split('&').next().unwrap().parse().unwrap();
        let found = blocks.iter().find(|block| cid.multihash() == Some(block.multihash()));
        found.map_or((500, Vec::new()), |block| (200, block.bytes().to_vec()))
    });
    let (target, http) = SingleNode::start_with_http();
    let run = target.run(&["import", "--json", "--from", &format!("http://{}", mock.address)]);
    assert!(run.code == 1 && run.stderr.contains("/inner/77 of `ipfs files` stayed behind"), "{}", run.stderr);
    assert_eq!(run.objects().pop().unwrap()["paths_left"], 1);
    let dir = http.rpc("files/stat?arg=/inner").done().remove(0);
    assert!(dir["Blocks"] == 199 && dir["Mode"].as_str().unwrap().ends_with("700"), "{dir}");
    assert!(target.done(&["ls"]).len() < 250, "a root for each entry would take 400 further blocks");
}
