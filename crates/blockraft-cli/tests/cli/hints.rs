//! Destructive commands and the advice that names them: run them, collect garbage, and read everybody's data.

use std::fs;

use serde_json::json;

use crate::harness::{Run, SingleNode, TEST_TIMEOUT, shell, wait_until};
use crate::http_client::HttpClient;

/// Runs commands that must succeed, and returns their standard error.
#[track_caller]
fn typed(node: &SingleNode, script: &str) -> String {
    let ran = shell(node.dir()).args(["-ec", script]).output().unwrap();
    let said = String::from_utf8(ran.stderr).unwrap();
    assert!(ran.status.success(), "{script}: {said}");
    said
}

/// The last command that a run has advised.
fn advice(run: &Run) -> &str {
    run.stderr.rsplit('`').find(|part| part.starts_with("blockraft ")).unwrap()
}

/// Which of the files can be read after garbage collection.
fn survivors<const N: usize>(node: &SingleNode, files: &[String; N]) -> [bool; N] {
    // Removed pins release their blocks in the background.
    wait_until("garbage collection", TEST_TIMEOUT, || {
        node.done(&["gc", "--remove"]);
        let pins = node.run(&["pin", "ls", "--quiet"]);
        node.run(&["ls", "--quiet"]).text().lines().all(|block| pins.text().contains(block))
    });
    files.each_ref().map(|cid| node.run(&["cat", cid]).code == 0)
}

/// Three versions of a reference, the oldest first.
fn versions(node: &SingleNode, name: &str) -> [String; 3] {
    ["one", "two", "three"].map(|text| {
        let added = node.run_with(&["add", "--quiet", "--ref", name, "--keep", "3"], text.as_bytes());
        assert_eq!(added.code, 0, "{}", added.stderr);
        added.text().trim().to_owned()
    })
}

fn removed(said: &str) -> Vec<&str> {
    said.lines().filter_map(|line| line.strip_prefix("Removed the ")?.strip_suffix('.')).collect()
}

#[test]
fn advice_works_when_pasted_whatever_the_name() {
    let node = SingleNode::start();
    for name in ["-beta", "prices-$USD", "it's a;b", "-r *"] {
        let added = node.run_with(&["add", "--quiet", &format!("--ref={name}"), "--keep", "2"], name.as_bytes());
        assert_eq!(added.code, 0, "{}", added.stderr);
        // The command fails for a reference that doesn't exist.
        typed(&node, advice(&node.run(&["pin", "rm", added.text().trim()])));
    }

    let made = node.run(&["init", "--dir", "my $data"]);
    let words = |start: &str| {
        let (_, rest) = made.text().split_once(start).unwrap();
        typed(&node, &format!("printf '%s\\n' {} >&2", rest.lines().next().unwrap()))
    };
    assert!(words("blockraft serve --data ").ends_with("my $data/node-1\n"), "{}", made.text());
    assert!(words("export BLOCKRAFT_CLIENT=").ends_with("my $data/client\n"), "{}", made.text());
}

#[test]
fn the_hint_for_a_kept_version_spares_newer_versions_and_keep_0_the_current_one() {
    let node = SingleNode::start();
    let files = versions(&node, "my data");
    let [one, two, three] = &files;
    for (refused, left) in [
        (&["pin", "rm", three][..], [true, true, true]),
        (&["pin", "rm", one], [false, true, true]),
        (&["rm", two], [false, false, true]),
    ] {
        typed(&node, advice(&node.run(refused)));
        assert_eq!(survivors(&node, &files), left, "{refused:?}");
    }

    let said = typed(&node, "blockraft ref keep 'my data' 0");
    assert_eq!(removed(&said), [""; 0]);
    assert_eq!(survivors(&node, &files), [false, false, true]);
}

#[test]
fn a_failed_deployment_unpins_nothing_and_other_changes_name_the_unpinned_versions() {
    let node = SingleNode::start();
    let files = versions(&node, "data");
    assert_eq!(node.run_with(&["import", "--ref", "data", "--keep", "1"], &[b'x'; 50]).code, 1);
    assert_eq!(node.done(&["ref", "keep", "data"])[0]["keep"], 3);
    assert_eq!(survivors(&node, &files), [true; 3]);

    let [one, two, three] = &files;
    let four = &node.put(b"four");
    for (command, version) in [
        (format!("blockraft ref set data {four}").as_str(), one),
        ("printf four | blockraft add --ref data --keep 2", two),
        ("blockraft ref keep data 1", three),
        ("blockraft ref rm data", four),
    ] {
        assert_eq!(removed(&typed(&node, command)), [format!("recursive pin 'blockraft/ref/data' of {version}")]);
    }
}

#[test]
fn the_hint_for_the_previous_cid_of_a_reference_spares_named_pins() {
    let node = SingleNode::start();
    let files = [node.put(b"old"), node.put(b"new")];
    node.done(&["pin", "add", "--name", "archive", &files[0]]);
    node.done(&["ref", "set", "data", &files[0]]);
    let said = typed(&node, advice(&node.run(&["ref", "set", "data", &files[1]])));
    assert_eq!(removed(&said), [format!("unnamed recursive pin of {}", files[0])]);
    assert_eq!(survivors(&node, &files), [true; 2]);
}

/// Transfers Alice's pin of a file that Bob has pinned too, and lets her unpin it. Returns the recipe's standard error,
/// whether her pin kept its name and metadata, and whether Bob can still read the file.
fn transfer(recipe: &str) -> (String, bool, bool) {
    let (node, local) = SingleNode::start_with_http();
    let cid = node.put(b"handbook\n");
    let request = json!({ "cid": cid, "name": "handbook", "meta": { "app": "wiki" } });
    local.request("POST /pins", Some(&request)).done();
    local.request("POST /pins", Some(&json!({ "cid": cid, "name": "bobs-copy" }))).done();
    wait_until("both pins", TEST_TIMEOUT, || local.request("GET /pins", None).done()[0]["count"] == 2);
    let token = node.run(&["token", "add", "laptop", "--owner", "alice"]);

    let said = typed(&node, &format!("cid={cid}\n{recipe}"));
    let listed = HttpClient::at(local.address).with_token(token.text().trim()).request("GET /pins", None).done();
    let is_same = ["cid", "name", "meta"].iter().all(|key| listed[0]["results"][0]["pin"][key] == request[key]);
    node.done(&["pin", "rm", "--owner", "alice", &cid]);
    (said, is_same, survivors(&node, &[cid]) == [true])
}

#[test]
fn the_documented_transfer_to_an_owner_keeps_name_metadata_and_other_pins() {
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/use/tenants.md")).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with("Transfer a pin")).unwrap();
    let commands = Vec::from_iter(section.lines().filter_map(|line| line.trim().strip_prefix("$ ")));
    let (said, is_same, is_readable) = transfer(&commands.join("\n"));
    assert_eq!((removed(&said).len(), is_same, is_readable), (0, true, true), "{said}");
}

/// The negative control is the recipe of release 0.3.0.
#[test]
fn a_transfer_without_names_loses_other_pins_and_says_so() {
    let (said, is_same, is_readable) = transfer("blockraft pin add --owner alice $cid; blockraft pin rm $cid");
    assert_eq!((removed(&said).len(), is_same, is_readable), (2, false, false), "{said}");
    assert!(said.contains("pin bobs-copy of"), "{said}");
}

#[test]
fn a_bad_later_argument_removes_nothing() {
    let (node, http) = SingleNode::start_with_http();
    let [kept, loose, version] = [&b"kept"[..], b"loose", b"version"].map(|bytes| node.put(bytes));
    typed(&node, &format!("blockraft pin add {kept}; blockraft ref keep data 1; blockraft ref set data {version}"));
    let path = format!("{kept}/absent");
    for failing in [&["pin", "rm", &kept, &path][..], &["rm", &loose, "x"], &["ref", "rm", "data", "blockraft/x"]] {
        assert_ne!(node.run(failing).code, 0, "{failing:?}");
    }
    for bad in ["x", &path, &loose, &version] {
        assert_ne!(http.rpc(&format!("pin/rm?arg={kept}&arg={bad}")).status, 200, "{bad}");
    }
    node.done(&["has", &loose]);
    assert_eq!(survivors(&node, &[kept.clone(), version]), [true; 2]);
    http.rpc(&format!("pin/rm?arg={kept}&arg={kept}")).done();
}

#[test]
fn a_prune_that_fails_to_rewrite_a_pack_names_the_backup_that_it_has_removed() {
    let node = SingleNode::start();
    let [large, _] = [&vec![0; 100_000][..], b"needed"].map(|bytes| node.put(bytes));
    let first = node.run(&["backup", "create", "safe"]).text().trim().to_owned();
    node.done(&["rm", &large]);
    node.done(&["backup", "create", "safe"]);
    typed(&node, "LC_ALL=C sed -i s/needed/broken/ safe/packs/*");
    let pruned = node.run(&["backup", "prune", "safe", "--remove", &first]);
    assert!(pruned.code == 1 && pruned.stderr.contains(&format!("{first} was removed")), "{}", pruned.stderr);
}
