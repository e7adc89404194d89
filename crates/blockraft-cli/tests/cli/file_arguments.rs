//! Pipes, equal names, notices and signals in `add` and `get`.

use std::os::unix::fs::symlink;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use blockraft_files::dag::dag_pb::{PbLink, PbNode};
use blockraft_files::dag::unixfs::{UnixFs, UnixFsKind};

use crate::harness::{SingleNode, program, run_in, shell};

#[test]
fn a_pipe_as_an_argument_is_read() {
    let dir = tempfile::tempdir().unwrap();
    let add = |paths: &[&str]| run_in(dir.path(), &[&["add", "-n", "--json"], paths].concat(), b"hello world");
    let pipe = dir.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    thread::spawn(move || fs::write(pipe, "hello world"));
    for path in ["/dev/stdin", "/dev/fd/0", "pipe"] {
        assert_eq!(add(&[path]).objects()[0]["cid"], HELLO, "{path}");
    }
    symlink("pipe", dir.path().join("link")).unwrap();
    assert_eq!(add(&["link"]).objects()[0]["kind"], "link");
    assert!(add(&["."]).stderr.contains("not a file, directory or"), "a pipe inside of a folder may never end");
    assert_eq!(add(&["-", "/dev/stdin"]).code, 2);
}

#[test]
fn a_link_never_becomes_the_target_of_a_reference() {
    let node = SingleNode::start();
    fs::create_dir(node.dir().join("release")).unwrap();
    symlink("release", node.dir().join("current")).unwrap();
    let deployed = node.run(&["add", "--quiet", "--ref", "www", "current/"]);
    assert_eq!(deployed.code, 0, "{}", deployed.stderr);
    let refused = node.run(&["add", "--ref", "www", "current"]);
    assert!(refused.code == 2 && refused.stderr.contains("current is a symbolic link"), "{}", refused.stderr);
    assert_eq!(node.run(&["ref", "get", "www"]).text(), deployed.text());
    assert_eq!(node.run_with(&["add", "--ref", "piped", "/dev/stdin"], b"text").code, 0);
}

#[test]
fn paths_of_one_name_neither_merge_nor_replace_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let run = |arguments: &[&str]| run_in(dir.path(), arguments, b"");
    for path in ["one/d/b", "two/d/a"] {
        fs::create_dir_all(dir.path().join(path)).unwrap();
    }
    let apart = ["one/d", "two/d"].map(|path| run(&["add", "-n", path]).stdout);
    assert_eq!(run(&["add", "-n", "one/d", "two/d"]).stdout, apart.concat());
    assert!(run(&["add", "-nw", "one/d", "two/d"]).stderr.contains("two paths are named d,"));
    let got = run(&["get", "--force", &format!("{HELLO}/one/d"), &format!("{HELLO}/two/d")]);
    assert!(got.stderr.contains("the same name"), "{}", got.stderr);
}

#[test]
fn a_bare_cid_gives_the_content_of_a_file_of_any_size() {
    let node = SingleNode::start();
    let read = |name: &str| fs::read(node.dir().join(name)).unwrap();
    for length in [600, 600_000] {
        let content = Vec::from_iter((0..length).map(|number: u32| (number / 7) as u8));
        let cid = node.run_with(&["add", "--quiet"], &content).text().trim().to_owned();
        for to in [&[][..], &["-o", "-"], &["-o", "/dev/stdout"]] {
            let got = node.run(&[&["get", &cid], to].concat());
            assert!(got.code == 0 && got.stdout == content, "{length} {to:?}: {}", got.stderr);
        }
        let saved = format!("saved-{length}");
        assert_eq!(node.done(&["get", &cid, "-o", &saved])[0]["bytes"], length);
        assert!(read(&saved) == content, "{length}");

        let script = format!("echo first > log; blockraft get {cid} -o /dev/fd/3 3>> log");
        assert!(shell(node.dir()).args(["-ec", &script]).status().unwrap().success());
        assert!(read("log") == [&b"first\n"[..], &content].concat(), "{length}");
    }
    let directory = put_directory(&node, Vec::new(), None);
    assert_eq!(node.run(&["get", &directory]).code, 0);
    assert!(node.dir().join(&directory).is_dir());
    assert_eq!(node.run(&["block", "get", &directory]).stdout, [10, 2, 8, 1]);
    assert_eq!(node.run(&["get", "QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG"]).code, 3);
}

#[test]
fn no_command_overwrites_a_file_without_force() {
    let node = SingleNode::start();
    let small = node.put(b"small");
    let large = node.run_with(&["add", "--quiet"], &vec![7; 600_000]).text().trim().to_owned();
    let mine = node.dir().join("mine");
    let downloads =
        [format!("get {small}"), format!("get {large}"), format!("get {large}/"), format!("block get {large}")];
    let others = ["secret --out mine", "backup keygen mine", "add -n --cache mine blockraft-data/client"];
    symlink("mine", node.dir().join("mine.link")).unwrap();
    let run = |line: &str| node.run(&Vec::from_iter(line.split(' ')));
    fs::write(&mine, "mine").unwrap();
    let to_mine = downloads.iter().flat_map(|line| [format!("{line} -o mine"), format!("{line} -o mine.link")]);
    for line in to_mine.chain(others.map(str::to_owned)) {
        assert_ne!(run(&line).code, 0, "{line}");
        assert_eq!(fs::read(&mine).unwrap(), b"mine", "{line}");
    }
    for line in &downloads {
        fs::write(&mine, "mine").unwrap();
        assert!(run(&format!("{line} -o mine")).stderr.contains("--force"), "{line}");
        assert_eq!(run(&format!("{line} -o mine --force")).code, 0, "{line}");
        assert_ne!(fs::read(&mine).unwrap(), b"mine", "{line}");
    }
}

#[test]
fn get_tells_of_skipped_modes() {
    let node = SingleNode::start();
    let plain = put_directory(&node, Vec::new(), None);
    let with_mode = put_directory(&node, Vec::new(), Some(0o2700));
    assert_eq!(node.run(&["get", &node.put(b"raw")]).stderr, "");
    assert!(node.run(&["cat", &plain]).stderr.contains("`blockraft get CID`"));
    let tells = |cid| node.run(&["get", &format!("{cid}/")]).stderr.contains("modes");
    assert_eq!([plain, with_mode].map(tells), [false, true]);
}

#[test]
fn a_signal_leaves_no_unfinished_copy() {
    let node = SingleNode::start();
    // Neither command ends before the signal: one has a million directories to write, the other 20,000 blocks.
    let mut root = put_directory(&node, Vec::new(), None);
    for _ in 0..3 {
        let link = |name: u8| PbLink { name: Some(name.to_string().into()), cid: root.parse().unwrap(), size: Some(0) };
        root = put_directory(&node, (100..200).map(link).collect(), None);
    }
    let out = node.dir().join("out");
    fs::create_dir(&out).unwrap();
    let entries = || fs::read_dir(&out).unwrap().count();
    for (words, wanted, signal) in [(&["get"][..], vec![root.clone()], 2), (&["block", "get"], vec![root; 20_000], 15)]
    {
        let mut command = program(node.dir());
        let mut get = command.args(words).args(["-o", "out/copy"]).args(wanted).stdout(Stdio::null()).spawn().unwrap();
        let deadline = Instant::now() + Duration::from_secs(60);
        while entries() == 0 && Instant::now() < deadline {
            thread::yield_now();
        }
        let before = entries();
        Command::new("kill").args([format!("-{signal}"), get.id().to_string()]).status().unwrap();
        assert_eq!((before, get.wait().unwrap().signal(), entries()), (1, Some(signal), 0));
    }
}

fn put_directory(node: &SingleNode, links: Vec<PbLink>, mode: Option<u32>) -> String {
    let data = Some(UnixFs { mode, ..UnixFs::new(UnixFsKind::Directory) }.encode().into());
    node.run_with(&["put", "--quiet", "--codec", "dag-pb"], &PbNode { links, data }.encode()).text().trim().to_owned()
}

const HELLO: &str = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";
