//! The commands below `files`. The CIDs are those of Kubo 0.40.1 after the same commands.

use std::sync::Arc;

use blockraft_blocks::{Cid, MemoryStore};
use blockraft_files::mfs::Change;
use blockraft_node::Consistency;
use futures::FutureExt;
use futures::future::join_all;
use serde_json::json;
use tokio::runtime::Builder;

use crate::node_access::NodeAccess;
use crate::rpc::tests::client::{Served, serve, serve_from};

/// The log entries that `work` takes.
async fn entries(served: &Served, work: impl Future<Output = ()>) -> u64 {
    let index = async || served.node.count(Consistency::Linearizable).await.unwrap().position.index.0;
    let before = index().await;
    work.await;
    index().await - before
}

fn access(served: &Served) -> NodeAccess {
    NodeAccess { node: served.node.clone(), consistency: Consistency::Linearizable }
}

fn make(path: &str) -> Change {
    Change::MakeDirectory { path: path.parse().unwrap(), parents: false, cid_format: None }
}

async fn write(served: &Served, query: &str, bytes: &[u8]) {
    assert!(served.upload(&format!("files/write?arg={query}"), &[("", bytes)]).await.lines().is_empty());
}

async fn change(served: &Served, command: &str) {
    assert!(served.post(&format!("files/{command}")).await.lines().is_empty(), "{command}");
}

async fn hash(served: &Served, path: &str) -> String {
    served.post(&format!("files/stat?arg={path}")).await.json()["Hash"].as_str().unwrap().to_owned()
}

async fn blocks_after_gc(served: &Served) -> u64 {
    served.post("repo/gc").await.lines();
    served.post("repo/stat").await.json()["NumObjects"].as_u64().unwrap()
}

#[tokio::test]
async fn a_script_gives_the_root_of_kubo() {
    let served = serve().await;
    assert_eq!(hash(&served, "/").await, "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn");
    assert_eq!(served.post("files/ls").await.json(), json!({ "Entries": null }));
    change(&served, "mkdir?arg=/new/raw&parents&cid-version=1").await;
    write(&served, "/new/raw/a&create", b"raw leaf").await;
    write(&served, "/old/b&create&parents", b"first").await;
    write(&served, "/old/b&truncate", b"second").await;
    write(&served, "/old/b&offset=8", b"behind a gap").await;
    change(&served, "cp?arg=/old/b&arg=/new/").await;
    change(&served, "mv?arg=/new/raw&arg=/old").await;
    change(&served, "chmod?arg=0750&arg=/old").await;
    change(&served, "rm?arg=/old/b").await;
    assert_eq!(served.post("files/flush").await.json()["Cid"], "QmR3rHhNSzVR9zEpcvpLbX1aPDbAN6rnsoEvwG3q5E3kdX");
    assert_eq!(served.post("files/read?arg=/new/b&offset=4&count=7").await.body, b"nd\0\0beh");
    let listed = served.post("files/ls?arg=/old/raw&long").await.json();
    assert_eq!(
        listed["Entries"],
        json!([{ "Name": "a", "Type": 0, "Size": 8, "Hash": hash(&served, "/old/raw/a").await }])
    );
}

#[tokio::test]
async fn content_stays_without_a_pin_and_goes_with_its_last_path() {
    let served = serve().await;
    let added = served.upload("add?pin=false&to-files=/", &[("d/", b""), ("d/f", b"added")]).await.lines();
    write(&served, "/w&create", b"written").await;
    let root = hash(&served, "/").await;
    assert_eq!(hash(&served, "/d").await, added[1]["Hash"]);
    assert_eq!(served.post("pin/ls").await.json()["Keys"], json!({}));
    assert!(served.post(&format!("pin/rm?arg={root}")).await.failure().contains("not pinned"));
    served.post(&format!("pin/add?arg={root}")).await.json();
    served.post(&format!("pin/rm?arg={root}")).await.json();
    for name in ["files", "denylist"] {
        assert!(
            served
                .post(&format!("pin/add?arg={root}&name=%00blockraft/{name}"))
                .await
                .failure()
                .contains("is reserved")
        );
    }
    assert_eq!(blocks_after_gc(&served).await, 5);
    assert_eq!(served.post("files/read?arg=/d/f").await.text(), "added");
    change(&served, "rm?arg=/d&arg=/w&recursive").await;
    assert_eq!(blocks_after_gc(&served).await, 1);
}

#[tokio::test]
async fn a_refused_command_says_why_and_changes_nothing() {
    let served = serve().await;
    write(&served, "/d/f&create&parents", b"x").await;
    let root = hash(&served, "/").await;
    let file = hash(&served, "/d/f").await;
    let partial = served.upload("add?pin=false", &[("p/", b""), ("p/gone", b"gone")]).await.lines();
    served.post(&format!("block/rm?arg={}", partial[0]["Hash"].as_str().unwrap())).await.json();
    for (command, words) in [
        ("stat?arg=/nothing", "file does not exist"),
        ("ls?arg=relative", "leading slash"),
        ("read?arg=/d", "was not a file"),
        ("read?arg=/d/f&offset=2", "past end of file"),
        ("mkdir?arg=/d", "file already exists"),
        ("mkdir?arg=/d/f/g&parents", "/d/f is not a directory"),
        (&format!("cp?arg=/ipfs/{file}&arg=/d/f"), "already has entry"),
        (&format!("cp?arg=/ipfs/{}&arg=/p", partial[1]["Hash"].as_str().unwrap()), "could not find"),
        (&format!("mv?arg=/ipfs/{file}&arg=/moved"), "use `files cp`"),
        ("mv?arg=/d&arg=/d/e", "into itself"),
        ("chmod?arg=rw&arg=/d", "octal"),
        ("chcid?arg=/d", "cid-version"),
    ] {
        let failure = served.post(&format!("files/{command}")).await.failure();
        assert!(failure.contains(words), "{command}: {failure}");
    }
    let lines = served.post("files/rm?arg=/d&arg=/").await.lines();
    assert!(lines[0].as_str().unwrap().contains("use -r") && lines[2]["Type"] == "error", "{lines:?}");
    for rest in ["/none/", "/d/f", "/d/&only-hash"] {
        served.upload(&format!("add?to-files={rest}"), &[("f", b"y")]).await.failure();
    }
    assert_eq!(hash(&served, "/").await, root);
}

#[tokio::test]
async fn a_silent_upload_has_no_lines_and_an_unnamed_one_no_path() {
    let served = serve().await;
    assert!(served.upload("add?silent&to-files=/", &[("f", b"x")]).await.lines().is_empty());
    assert_eq!(served.post("files/read?arg=/f").await.text(), "x");
    assert!(served.upload("add?to-files=/", &[("", b"x")]).await.failure().contains("unnamed"));
    assert!(served.upload("add?pin=false&pin-name=a", &[("", b"x")]).await.failure().contains("needs a pin"));
}

#[tokio::test]
async fn names_may_be_any_bytes() {
    let served = serve().await;
    write(&served, "/caf%E9&create", b"latin").await;
    write(&served, "/caf%E8&create", b"other").await;
    assert_eq!(served.post("files/read?arg=/caf%E9").await.text(), "latin");
    let root = hash(&served, "/").await;
    assert_eq!(served.post(&format!("cat?arg=/ipfs/{root}/caf%E8&arg={root}/caf%E9")).await.text(), "otherlatin");
}

#[tokio::test]
async fn a_command_for_the_process_of_kubo_names_the_counterpart() {
    let served = serve().await;
    for (command, words) in [("config", "blockraft.toml"), ("config/edit", "blockraft.toml"), ("log/level", "RUST_LOG")]
    {
        let response = served.post(command).await;
        assert!(response.status == 501 && response.text().contains(words), "{command}: {}", response.text());
    }
    assert_eq!(served.post("configure").await.status, 404);
}

#[tokio::test]
async fn a_small_change_takes_at_most_four_entries_and_leaves_one_pin() {
    let served = serve().await;
    let added = served.upload("add?pin=false", &[("d/", b""), ("d/f", b"added")]).await.lines();
    let copy = format!("cp?arg=/ipfs/{}&arg=/copied", added[1]["Hash"].as_str().unwrap());
    assert!(entries(&served, write(&served, "/a/b/f&create&parents", b"abc")).await <= 4);
    for command in ["mkdir?arg=/m", "cp?arg=/a&arg=/c", &copy, "mv?arg=/c&arg=/m", "rm?arg=/m&recursive"] {
        assert!(entries(&served, change(&served, command)).await <= 4, "{command}");
        assert_eq!(served.node.all_pins(None, 9, Consistency::Linearizable).await.unwrap().value.items.len(), 1);
    }
    let mfs = served.node.open_mfs().await.unwrap();
    let blocks = access(&served);
    assert!(entries(&served, mfs.change(&blocks, &make("/library")).map(Result::unwrap)).await <= 4);
    mfs.close().await;
    // The control: a write beyond the short cut.
    let long = vec![7; 300 << 10];
    assert!(entries(&served, write(&served, "/long&create", &long)).await > 4);
    assert_eq!(served.post("files/read?arg=/long").await.body, long);
}

#[tokio::test]
async fn concurrent_changes_share_a_commit_and_each_has_its_own_result() {
    let served = serve().await;
    change(&served, "mkdir?arg=/first").await;
    let changes = ["/a", "/a", "/a/b", "/none/c", "/d", "/e", "/f", "/g"].map(make);
    let mfs = served.node.mfs().sharing_commits(true);
    let blocks = access(&served);
    let all = async {
        assert!(mfs.change(&blocks, &make("/cancelled")).now_or_never().is_none());
        let results = join_all(changes.iter().map(|change| mfs.change(&blocks, change))).await;
        let refused = (0..).zip(results).filter(|(_, result)| result.is_err());
        let refused: Vec<_> =
            refused.map(|(location, result)| format!("{location}: {}", result.unwrap_err())).collect();
        assert_eq!(refused, ["1: file already exists", "3: file does not exist"]);
    };
    assert!(entries(&served, all).await <= 4);
    assert_eq!(served.post("files/ls").await.json()["Entries"].as_array().unwrap().len(), 6);
    assert_eq!(served.post("repo/stat").await.json()["NumObjects"], 4, "two roots, /a, and the empty folder");
}

#[tokio::test]
async fn changes_go_on_after_the_runtime_of_a_caller_has_ended() {
    let served = serve().await;
    let mfs = served.node.mfs().sharing_commits(true);
    let blocks = access(&served);
    let runtime = Builder::new_current_thread().build().unwrap();
    let entered = runtime.enter();
    assert!(mfs.change(&blocks, &make("/a")).now_or_never().is_none());
    drop(entered);
    runtime.shutdown_background();
    change(&served, "mkdir?arg=/a").await;
}

#[tokio::test]
async fn chroot_replaces_a_lost_root() {
    let blocks = Arc::new(MemoryStore::new());
    let served = serve_from(Arc::clone(&blocks)).await;
    write(&served, "/old&create", b"old").await;
    let earlier = hash(&served, "/").await;
    let file = hash(&served, "/old").await;
    // The log has a copy of a short root.
    for number in 0..16 {
        change(&served, &format!("mkdir?arg=/{number:0250}")).await;
    }
    let lost: Cid = hash(&served, "/").await.parse().unwrap();
    assert!(blocks.damage(lost.multihash().unwrap()));
    for response in join_all(["files/ls", "files/mkdir?arg=/new"].map(|command| served.post(command))).await {
        assert!(response.failure().contains("`blockraft files chroot`"), "{}", response.text());
    }
    for (query, words) in
        [("", "confirm"), ("confirm&arg=x", "not a valid CID"), (&format!("confirm&arg={file}"), "directory")]
    {
        assert!(served.post(&format!("files/chroot?{query}")).await.failure().contains(words), "{query}");
    }
    served.post(&format!("files/chroot?confirm&arg={earlier}")).await.json();
    assert_eq!(blocks_after_gc(&served).await, 3);
    assert_eq!(served.post("files/read?arg=/old").await.text(), "old");
    served.post("files/chroot?confirm").await.json();
    assert_eq!(blocks_after_gc(&served).await, 1);
    change(&served, "mkdir?arg=/old").await;
}
