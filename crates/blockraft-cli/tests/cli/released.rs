//! A cluster that the program of commit da2c7b6 stored, served and read by the current program.
//!
//! `tests/released/da2c7b6.tar.xz` holds three nodes that were killed at once, and `state.txt` with the output of
//! commands before the kill. The keys in the archive belong to this test cluster alone.

mod key_value;

use std::fs::{self, File};
use std::io::BufReader;

use blockraft_blocks::{Block, HashCode};
use lzma_rust2::XzReader;
use multibase::Base;
use tempfile::TempDir;

use crate::cid_versions::{CONTENT, add, after_gc, cid_versions};
use crate::harness::Run;
use crate::http_client::HttpClient;
use crate::trio::{Trio, free_addresses};

#[test]
fn the_cluster_of_da2c7b6_keeps_its_state_and_takes_new_pins() {
    let mut trio = Trio::start_two_in(unpack());
    let stored = fs::read_to_string(trio.dir().join("state.txt")).unwrap();
    for node in 1..=2 {
        assert_eq!(state(&trio, node), stored, "node {node}");
    }
    trio.done(&["owner", "set", "quorum", "--node", "1"]);
    trio.serve(3);
    trio.done(&["status", "--wait", "60"]);
    assert_eq!(state(&trio, 3), stored);
    assert_eq!(trio.done(&["owner", "ls", "--node", "3"])[0]["name"], "quorum");

    // The archive has a token, so loopback needs one.
    let admin = trio.run(&["token", "add", "admin", "--scope", "admin"]).text().trim().to_owned();
    let stored = stored.replace("\"name\":\"ci\"", "\"name\":\"admin\"\n\"name\":\"ci\"");
    let http = trio.http(1).with_token(&admin);
    for root in [PHOTOS, PLAIN, SITE] {
        assert_eq!(pinned_cid_versions(&http, root), [true; 2], "{root}");
    }

    let [v0, v1] = add(&http, "");
    assert_eq!(pinned_cid_versions(&http, &v0), [true, false]);
    http.rpc(&format!("pin/add?arg={v1}&name=new")).done();
    http.rpc(&format!("pin/rm?arg={v0}")).done();
    assert_eq!(after_gc(&http, &v1), CONTENT);
    let changed = state(&trio, 1);
    assert_ne!(changed, stored, "the comparison notices a change");
    let without_blocks = |state: &str| state.split_once("# pin ls").unwrap().1.to_owned();
    // The reference has got its pin before the garbage collection.
    let hold = format!("{SITE}  recursive  blockraft/ref/site\n");
    assert!(changed.contains(&hold), "{changed}");
    let earlier = without_blocks(&changed).replace(&format!("{v1}  recursive  new\n"), "").replace(&hold, "");
    assert_eq!(earlier, without_blocks(&stored));

    (1..=3).for_each(|node| trio.kill(node));
    (1..=3).for_each(|node| trio.serve(node));
    trio.done(&["status", "--wait", "60"]);
    assert_eq!(state(&trio, 3), changed);
    for (node, root) in [(1, PHOTOS), (2, PLAIN), (3, SITE)] {
        let http = trio.http(node).with_token(&admin);
        assert_eq!(pinned_cid_versions(&http, &v1), [false, true]);
        assert_eq!(pinned_cid_versions(&http, root), [true; 2], "{root}");
        assert_eq!(http.rpc(&format!("dag/export?arg={root}")).status, 200, "{root}");
    }

    let http = trio.http(2).with_token(&admin);
    for (root, version) in [(PHOTOS, 0), (PLAIN, 1)] {
        http.rpc(&format!("pin/rm?arg={}", cid_versions(root)[version])).done();
        assert_eq!(pinned_cid_versions(&http, root), [false; 2], "{root}");
    }
    assert!(after_gc(&http, PLAIN).contains("could not find"));
    assert_eq!(trio.run(&["export", SITE]).code, 0, "the site is whole");
    trio.done(&["scrub", "--holds"]);
}

/// Unpacks the cluster, and gives it free ports.
fn unpack() -> TempDir {
    let dir = unpacked("da2c7b6");
    let data = dir.path().join("blockraft-data");
    fs::rename(dir.path().join("three"), &data).unwrap();
    let addresses = free_addresses(3);
    for file in ["node-1/node.toml", "node-2/node.toml", "node-3/node.toml", "client/client.toml"] {
        let mut table: toml::Table = fs::read_to_string(data.join(file)).unwrap().parse().unwrap();
        for (member, address) in table["member"].as_array_mut().unwrap().iter_mut().zip(&addresses) {
            member["address"] = address.as_str().into();
        }
        fs::write(data.join(file), table.to_string()).unwrap();
    }
    dir
}

/// A directory with the archive of a released commit.
pub(crate) fn unpacked(commit: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let archive = File::open(format!("{}/../../tests/released/{commit}.tar.xz", env!("CARGO_MANIFEST_DIR"))).unwrap();
    tar::Archive::new(XzReader::new(BufReader::new(archive), false)).unpack(dir.path()).unwrap();
    dir
}

/// The responses of a node, in the form of `state.txt`.
fn state(trio: &Trio, node: u64) -> String {
    state_by(&|line| {
        let run = trio.run(&format!("{line} --node {node}").split(' ').collect::<Vec<_>>());
        assert_eq!(run.code, 0, "{line}: {}", run.stderr);
        run
    })
}

/// The parts that the `state.txt` of all releases have. `run` runs a command line.
pub(crate) fn state_by(run: &dyn Fn(&str) -> Run) -> String {
    let mut lines = Vec::new();
    for command in ["ls --quiet", "pin ls"] {
        lines.push(format!("# {command}"));
        let first = lines.len();
        lines.extend(run(command).text().lines().map(str::to_owned));
        lines[first..].sort();
    }
    lines.extend(["ref ls", "ref log site"].map(|command| format!("# {command}\n{}", run(command).text().trim_end())));
    lines.push("# token ls (names)".to_owned());
    lines.extend(run("token ls --json").objects().iter().map(|token| format!("\"name\":{}", token["name"])));
    lines.push(format!("# lost-key ls (count)\n{}", run("lost-key ls --json").objects().len()));
    lines.push(exported(run, "site"));
    lines.join("\n")
}

/// The part of `state.txt` with the hash of a reference's CAR file.
pub(crate) fn exported(run: &dyn Fn(&str) -> Run, reference: &str) -> String {
    let root = run(&format!("ref get {reference}"));
    hashed(&format!("export of {reference}"), run(&format!("export {}", root.text().trim())))
}

/// A part of `state.txt` with the hash of a command's output.
pub(crate) fn hashed(title: &str, run: Run) -> String {
    let output = Block::hash(HashCode::Sha2_256, run.stdout);
    format!("# {title}, SHA-256\n{}  -\n", Base::Base16Lower.encode(output.multihash().digest()))
}

/// Whether the RPC finds a recursive pin under the CIDv0, and under the CIDv1.
fn pinned_cid_versions(http: &HttpClient, root: &str) -> [bool; 2] {
    cid_versions(root).map(|cid| {
        let reply = http.rpc(&format!("pin/ls?type=recursive&arg={cid}"));
        !reply.text().contains("is not pinned") && reply.done()[0]["Keys"][&cid]["Type"] == "recursive"
    })
}

/// Has a pin with a name, and a pin without.
const PHOTOS: &str = "bafybeie2dfw2fc2ie5y4qdoys4mgvm2y3zogaitagthn7euh6pg6xewy2u";

/// Has one pin, without a name.
const PLAIN: &str = "bafybeiev5l2e3nl3ng34kry5gonbe7ne6ljnt4j5x6l22lgshmmk4ub2ti";

/// The target of the reference `site`. Has a pin of the pinning service, and a pin without a name.
const SITE: &str = "bafybeihs2cka3ytsjategvwstlsgemjs7363fcstb7legeg4ppghoinroy";
