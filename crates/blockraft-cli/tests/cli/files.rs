use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::json;

use crate::harness::{SingleNode, run_in};

/// "hello world" as `ipfs add --cid-version=1` names it.
const HELLO: &str = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";
const EMPTY_DIRECTORY: &str = "bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354";
const ABSENT: &str = "bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi";

/// A directory with a long file, an empty file, a link, an empty directory and a hidden file.
fn make_tree(tree: &Path) -> Vec<u8> {
    let long: Vec<u8> = (0..700_000_u32).flat_map(|n| (n / 3).to_le_bytes()).collect();
    fs::create_dir_all(tree.join("below/empty")).unwrap();
    fs::write(tree.join("long"), &long).unwrap();
    fs::write(tree.join("below/nothing"), b"").unwrap();
    fs::write(tree.join("below/hello"), b"hello world").unwrap();
    fs::write(tree.join(".hidden"), b"h").unwrap();
    symlink("../long", tree.join("below/link")).unwrap();
    long
}

#[test]
fn a_cache_outlasts_a_gc_and_a_broken_copy_is_completed() {
    let node = SingleNode::start();
    let long = make_tree(&node.dir().join("tree"));
    let copy = node.dir().join("copy");
    let root = node.run(&["add", "-Q", "--no-pin", "--cache", "tree/.cache", "tree"]).text().trim().to_owned();
    assert_eq!(node.run(&["gc", "--remove"]).code, 0);
    let again = node.run(&["add", "--cache", "tree/.cache", "tree"]);
    assert!(again.text().contains(&root) && again.stderr.contains("Unchanged files: 0 "), "{}", again.stderr);

    fs::create_dir(&copy).unwrap();
    fs::write(copy.join("long"), &long[..1 << 20]).unwrap();
    let got = node.run(&["get", "--continue", &format!("{root}/"), "-o", "copy"]);
    assert!(got.code == 0 && got.stderr.contains("on the disk: 1.0 MiB"), "{}", got.stderr);
    assert_eq!(node.run(&["add", "-nQ", "copy"]).text().trim(), root);
    assert_eq!(node.run(&["get", "--continue", &root, "-o", "-"]).code, 2);
}

#[test]
fn one_bad_file_or_path_does_not_stop_the_others() {
    let node = SingleNode::start();
    let long = make_tree(&node.dir().join("tree"));
    let root = node.run(&["add", "-Q", "--no-pin", "tree"]).text().trim().to_owned();
    assert_eq!(node.run(&["rm", HELLO]).code, 0);
    let read = |path| fs::read(node.dir().join(path)).ok();

    let got = node.run(&["get", &format!("{root}/below"), &format!("{root}/long")]);
    assert!(got.code == 3 && got.stderr.contains("writing below/hello: "), "{}", got.stderr);
    assert!(read("long").unwrap() == long);
    let got = node.run(&["get", "--continue", &format!("{root}/"), "-o", "copy"]);
    assert!(got.code == 3 && got.stderr.contains("1 entry failed"), "{}", got.stderr);
    assert!(read("copy/below/hello").is_none() && read("copy/below/link").unwrap() == long);

    let put = node.run(&["put", "-q", "typo", "tree/below/hello"]);
    assert_eq!((put.code, put.text().trim()), (1, HELLO));
    assert_eq!(node.run(&["put", "-", "-"]).code, 2);
}

#[test]
fn a_directory_is_added_listed_read_and_got_back() {
    let node = SingleNode::start();
    let long = make_tree(&node.dir().join("tree"));
    let added = node.run(&["add", "tree"]);
    assert_eq!(added.code, 0, "{}", added.stderr);
    let lines: Vec<Vec<&str>> = added.text().lines().map(|line| line.splitn(3, ' ').collect()).collect();
    let names: Vec<&str> = lines.iter().map(|line| line[2]).collect();
    let expected = [
        "tree/below/empty",
        "tree/below/hello",
        "tree/below/link",
        "tree/below/nothing",
        "tree/below",
        "tree/long",
        "tree",
    ];
    assert_eq!(names, expected);
    assert_eq!((lines[0][1], lines[1][1]), (EMPTY_DIRECTORY, HELLO));
    let root = lines.last().unwrap()[1].to_owned();

    for arguments in [vec!["add", "--quiet", "tree"], vec!["add", "-n", "--quiet", "tree/"]] {
        assert_eq!(node.run(&arguments).text(), format!("{root}\n"), "{arguments:?}");
    }
    assert!(node.run(&["add", "tree"]).stderr.contains(" 0 created"));
    assert_ne!(node.run(&["add", "--hidden", "--quiet", "tree"]).text(), format!("{root}\n"));

    let listed = node.run(&["files", &format!("{root}/below")]);
    let lines: Vec<&str> = listed.text().lines().collect();
    assert_eq!(lines[0], format!("{EMPTY_DIRECTORY}  -  empty/"));
    assert_eq!(lines[1], format!("{HELLO}  11  hello"));
    assert!(lines[2].ends_with("  -  link -> ../long"), "{lines:?}");
    let listed = node.run(&["files", "--json", &format!("/ipfs/{root}/below/hello")]);
    let hello = json!({ "name": "hello", "cid": HELLO, "kind": "file", "bytes": 11, "target": null, "error": null });
    assert_eq!(listed.objects(), [hello]);

    let path = format!("ipfs://{root}/long");
    assert!(node.run(&["cat", &path]).stdout == long);
    let part = node.run(&["cat", &path, "--offset", "1MiB", "--length", "300000"]);
    assert!(part.stdout == long[1 << 20..(1 << 20) + 300_000]);
    assert!(node.run(&["cat", &root]).stderr.contains("blockraft files"));

    assert_eq!(node.run(&["get", HELLO]).stdout, b"hello world");
    let block = node.run(&["block", "get", &root]);
    assert_eq!((block.code, block.stderr.as_str()), (0, ""));
    let got = node.run(&["get", &root, "--output", "copy"]);
    assert_eq!((got.code, got.text()), (0, ""), "{}", got.stderr);
    fs::remove_file(node.dir().join("tree/.hidden")).unwrap();
    assert_eq!(snapshot(&node.dir().join("copy")), snapshot(&node.dir().join("tree")));
    assert_eq!(node.run(&["get", &format!("https://{root}.ipfs.example.org/below/hello")]).code, 0);
    assert_eq!(fs::read(node.dir().join("hello")).unwrap(), b"hello world");
    assert_eq!(node.run(&["get", &format!("/ipfs/{HELLO}"), "--output", "-"]).stdout, b"hello world");
}

/// Names, contents and links below a directory.
fn snapshot(dir: &Path) -> Vec<(String, Option<Vec<u8>>)> {
    let mut found = Vec::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(path) = dirs.pop() {
        for entry in fs::read_dir(path).unwrap() {
            let path = entry.unwrap().path();
            let kind = fs::symlink_metadata(&path).unwrap().file_type();
            let content = match (kind.is_dir(), kind.is_symlink()) {
                (true, _) => None,
                (_, true) => Some(fs::read_link(&path).unwrap().to_str().unwrap().into()),
                _ => Some(fs::read(&path).unwrap()),
            };
            found.push((path.strip_prefix(dir).unwrap().to_str().unwrap().to_owned(), content));
            if kind.is_dir() {
                dirs.push(path);
            }
        }
    }
    found.sort();
    found
}

#[test]
fn directories_have_the_cids_that_kubo_prints() {
    // From `t0260-sharding.sh` of kubo.
    let dir = tempfile::tempdir().unwrap();
    let big = dir.path().join("big");
    fs::create_dir(&big).unwrap();
    for number in 1..=5960 {
        fs::write(big.join(format!("file{number:06}")), format!("{number}\n")).unwrap();
    }
    for (profile, cid) in [
        ("kubo-v1", "bafybeiglv7wdwjqaqxjs4nk3uo4vvldhmmod5vkinvgwihyrv6bdzuzbbm"),
        ("unixfs-v0-2015", "QmWfjnRWRvdvYezQWnfbvrvY7JjrpevsE9cato1x76UqGr"),
    ] {
        let added = run_in(dir.path(), &["add", "--only-hash", "--quiet", "--profile", profile, "big"], b"");
        assert_eq!((added.code, added.text()), (0, format!("{cid}\n").as_str()), "{}", added.stderr);
    }
}

#[test]
fn standard_input_and_wrapped_files_are_added() {
    let node = SingleNode::start();
    assert_eq!(node.run_with(&["add"], b"hello world").text(), format!("added {HELLO} {HELLO}\n"));
    fs::write(node.dir().join("hello"), b"hello world").unwrap();
    let wrapped = node.run(&["add", "--json", "--wrap-with-directory", "hello"]).objects();
    assert_eq!(wrapped[0], json!({ "name": "hello", "cid": HELLO, "kind": "file", "bytes": 11 }));
    let root = wrapped[1]["cid"].as_str().unwrap();
    assert_eq!((&wrapped[1]["name"], &wrapped[1]["kind"]), (&json!(""), &json!("folder")));
    assert_eq!(node.run(&["cat", &format!("{root}/hello")]).stdout, b"hello world");
    let twice = node.run(&["add", "-w", "hello", "./hello"]);
    assert!(twice.code == 2 && twice.stderr.contains("two paths are named hello"), "{}", twice.stderr);
    let missing = node.run(&["add", "hello", "no\u{1b}[31m"]);
    assert_eq!((missing.code, missing.text()), (1, ""));
    assert!(missing.stderr.contains("no\\u{1b}[31m"), "{:?}", missing.stderr);
}

#[test]
fn nothing_is_overwritten_unasked_and_links_are_replaced_but_never_followed() {
    let node = SingleNode::start();
    let path = |name: &str| node.dir().join(name);
    node.run_with(&["add"], b"hello world");
    fs::write(path("mine"), b"mine").unwrap();
    symlink("mine", path("link")).unwrap();
    fs::create_dir(path("folder")).unwrap();
    let cid = format!("{HELLO}/");
    for name in ["mine", "link", "folder"] {
        let got = node.run(&["get", &cid, "--output", name]);
        assert!(got.code == 1 && got.stderr.contains("with that name already exists"), "{name}: {}", got.stderr);
    }
    assert_eq!(node.run(&["get", &cid, "--output", "folder", "--force"]).code, 1);
    assert_eq!(node.run(&["get", &cid, "--output", "link", "--force"]).code, 0);
    assert_eq!(fs::read(path("link")).unwrap(), b"hello world");
    assert_eq!(fs::read(path("mine")).unwrap(), b"mine");

    // A directory can replace a file, too.
    let dir = make_directory(&node, &["hello"]);
    fs::write(path("link"), b"a file").unwrap();
    let got = node.run(&["get", &format!("{dir}/"), "--output", "link", "--force"]);
    assert_eq!((got.code, got.stderr.as_str()), (0, "link: 11 B in 1 file\n"));
    assert_eq!(fs::read(path("link/hello")).unwrap(), b"hello world");

    let got = node.run(&["get", &format!("{ABSENT}/a")]);
    assert!(got.code == 3 && got.stderr.contains(ABSENT), "{}", got.stderr);
    assert_eq!(node.run(&["get", HELLO, &cid]).code, 2);
    assert_eq!(node.run(&["get", &cid, &cid, "--output", "x"]).code, 2);
    let mut left: Vec<_> = fs::read_dir(node.dir()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    left.sort_unstable();
    assert_eq!(left, ["blockraft-data", "folder", "link", "mine"]);
}

#[test]
fn names_from_outside_neither_leave_the_directory_nor_write_on_the_terminal() {
    let node = SingleNode::start();
    node.run_with(&["add"], b"hello world");
    for name in ["../escaped", "..", "/tmp/x", "a/b", ""] {
        let dir = make_directory(&node, &[name]);
        let got = node.run(&["get", &format!("{dir}/"), "--output", "got"]);
        assert!(got.code == 1 && got.stderr.contains("can't be the name of a file"), "{name}: {}", got.stderr);
    }
    let dir = make_directory(&node, &["esc\u{1b}[31m\nred"]);
    assert!(node.run(&["files", &dir]).text().ends_with("  esc\\u{1b}[31m\\nred\n"));
    let left: Vec<_> = fs::read_dir(node.dir()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["blockraft-data"]);
}

/// Puts a directory with entries of any name, all "hello world".
fn make_directory(node: &SingleNode, names: &[&str]) -> String {
    let links: Vec<_> = names.iter().map(|name| json!({ "Hash": { "/": HELLO }, "Name": name, "Tsize": 11 })).collect();
    let value = json!({ "Data": { "/": { "bytes": "CAE" } }, "Links": links });
    let put = node.run_with(&["dag", "put", "--store-codec", "dag-pb"], value.to_string().as_bytes());
    assert_eq!(put.code, 0, "{}", put.stderr);
    put.text().trim().to_owned()
}

#[test]
fn a_dag_is_exported_and_imported_by_another_node() {
    let source = SingleNode::start();
    let target = SingleNode::start();
    make_tree(&source.dir().join("tree"));
    let root = source.run(&["add", "--quiet", "tree"]).text().trim().to_owned();
    let exported = source.run(&["export", &root]);
    assert_eq!(exported.code, 0, "{}", exported.stderr);

    let cut = target.run_with(&["import"], &exported.stdout[..2_000_000]);
    assert!(cut.code == 1 && cut.stderr.contains("byte 2000000 of the CAR file"), "{}", cut.stderr);
    fs::write(target.dir().join("tree.car"), &exported.stdout).unwrap();
    let imported = target.run(&["import", "--no-pin", "tree.car"]);
    assert_eq!((imported.code, imported.text()), (0, format!("{root}  tree.car\n").as_str()), "{}", imported.stderr);
    assert!(!imported.stderr.contains(" 0 already present"), "{}", imported.stderr);
    assert!(target.run(&["export", &root]).stdout == exported.stdout);

    // Without one of its blocks, the DAG is incomplete.
    assert_eq!(target.run(&["rm", HELLO]).code, 0);
    let lacking = target.run(&["export", &root]);
    assert!(lacking.code == 3 && lacking.stderr.contains(HELLO), "{}", lacking.stderr);
    let mut car = exported.stdout;
    let hello = car.windows(11).position(|bytes| bytes == b"hello world").unwrap();
    // A section is a length, a CID of 36 bytes, and the block.
    car.drain(hello - 37..hello + 11);
    let imported = target.run_with(&["import", "--json"], &car);
    let [object] = imported.objects().try_into().unwrap();
    assert_eq!((&object["roots"], &object["error"]), (&json!([root]), &json!(null)), "{}", imported.stderr);
    assert_eq!((imported.code, &object["missing"]), (3, &json!([HELLO])));
}

#[test]
fn values_are_put_and_found_by_path() {
    let node = SingleNode::start();
    // The CID is kubo's for `echo '{"hello":"world"}' | ipfs dag put`.
    let put = node.run_with(&["dag", "put"], br#"{"hello": "world"}"#);
    assert_eq!(put.text(), "bafyreidykglsfhoixmivffc5uwhcgshx4j465xwqntbmu43nb2dzqwfvae\n", "{}", put.stderr);
    let inner = put.text().trim().to_owned();
    let outer = node.run_with(&["dag", "put"], format!(r#"{{"list": [1, {{"/": "{inner}"}}]}}"#).as_bytes());
    let outer = outer.text().trim().to_owned();
    let get = |path: &str| node.run(&["dag", "get", &format!("{outer}{path}")]);
    assert_eq!(get("/list/1/hello").text(), "\"world\"\n");
    assert_eq!(get("/list/1").text(), "{\"hello\":\"world\"}\n");
    assert_eq!(get("").text(), format!("{{\"list\":[1,{{\"/\":\"{inner}\"}}]}}\n"));
    assert_eq!(get("/list/7").code, 3);
    assert_eq!(node.run_with(&["dag", "put"], b"{").code, 1);
}

#[test]
fn add_takes_the_usual_flags_of_ipfs() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("empty")).unwrap();
    let add = |flags: &[&str]| run_in(dir.path(), &[&["add", "-n", "empty"][..], flags].concat(), b"");
    assert_eq!(add(&["-rQ", "--cid-version=1"]).text().trim(), EMPTY_DIRECTORY);
    let old = add(&["--recursive", "--quieter", "--cid-version", "0"]);
    assert_eq!(old.text().trim(), "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn");
    assert_eq!(add(&["--cid-version=2"]).code, 2);
    assert_eq!(add(&["--cid-version=0", "--profile", "kubo-v1"]).code, 2);
}

#[test]
fn chroot_needs_a_confirmation_and_a_stored_directory() {
    let node = SingleNode::start();
    fs::create_dir(node.dir().join("empty")).unwrap();
    node.done(&["add", "empty"]);
    let file = node.put(b"hello world");
    for (rest, words) in
        [(&[][..], "--confirm"), (&["--confirm", &file], "directory"), (&["--confirm", ABSENT], ABSENT)]
    {
        let refused = node.run(&[&["files", "chroot"][..], rest].concat());
        assert!(refused.code != 0 && refused.stderr.contains(words), "{rest:?}: {}", refused.stderr);
    }
    let first = node.done(&["files", "chroot", "--confirm", EMPTY_DIRECTORY]);
    assert_eq!(first, [json!({ "cid": EMPTY_DIRECTORY, "before": null })]);
    let emptied = json!({ "cid": "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn", "before": EMPTY_DIRECTORY });
    assert_eq!(node.done(&["files", "chroot", "--confirm"]), [emptied]);
}
