//! Files and directories. The CIDs are those of `ipfs add`.

use std::io::Read;

use serde_json::{Value, json};

use crate::rpc::tests::client::{TestResponse, serve};

#[tokio::test]
async fn files_have_the_cids_of_kubo() {
    let served = serve().await;
    for (options, cid) in [
        ("", "Qmf412jQZiuVUtdgnB36FXFX7xg5V6KEbSJ4dpQuhkLyfD"),
        ("?cid-version=1", "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e"),
        ("?raw-leaves=true&trickle=False&nocopy=False", "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e"),
    ] {
        let added = served.upload(&format!("add{options}"), &[("", b"hello world")]).await.json();
        assert_eq!((&added["Hash"], &added["Name"]), (&json!(cid), &json!(cid)), "{options}");
        assert_eq!(served.post(&format!("cat?arg={cid}")).await.text(), "hello world");
    }
    for bad in ["chunker=robin", "chunker=size-0", "chunker=size-9999999", "trickle=maybe", "hash=md5", "cid-version=2"]
    {
        assert_eq!(served.upload(&format!("add?{bad}"), &[("", b"x")]).await.status, 400, "{bad}");
    }
}

#[tokio::test]
async fn a_hash_alone_stores_nothing_and_a_file_is_pinned_unless_refused() {
    let served = serve().await;
    let hashed = served.upload("add?only-hash=true", &[("", b"x")]).await.json();
    assert_eq!(served.post("repo/stat").await.json()["NumObjects"], 0);
    let loose = served.upload("add?pin=false", &[("", b"x")]).await.json();
    assert_eq!(loose, hashed);
    assert_eq!(served.post("pin/ls").await.json(), json!({ "Keys": {} }));
    served.upload("add", &[("", b"x")]).await.json();
    let pins = served.post("pin/ls").await.json();
    assert_eq!(pins["Keys"][loose["Hash"].as_str().unwrap()]["Type"], "recursive");
}

#[tokio::test]
async fn a_part_of_some_files_is_read() {
    let served = serve().await;
    let add = async |bytes: &[u8]| {
        let added = served.upload("add?chunker=size-4", &[("", bytes)]).await.json();
        added["Hash"].as_str().unwrap().to_owned()
    };
    let first = add(b"0123456789").await;
    let second = add(b"abcdef").await;
    let read = async |options: &str| served.post(&format!("cat?arg={first}&arg={second}{options}")).await.text();
    assert_eq!(read("").await, "0123456789abcdef");
    assert_eq!(read("&offset=3&length=4").await, "3456");
    assert_eq!(read("&offset=8&length=4").await, "89ab");
    assert_eq!(read("&offset=12").await, "cdef");
    assert_eq!(read("&offset=99").await, "");
    assert_eq!(read("&length=0").await, "");
    let empty = add(b"").await;
    assert_eq!(served.post(&format!("cat?arg={empty}&arg={second}&offset=3")).await.text(), "def");
}

/// Names and CIDs in a response.
fn hashes(added: &TestResponse) -> Vec<(String, String)> {
    let text = |line: &Value, name| line[name].as_str().unwrap().to_owned();
    added.lines().iter().map(|line| (text(line, "Name"), text(line, "Hash"))).collect()
}

#[tokio::test]
async fn directories_are_added_listed_and_archived() {
    let served = serve().await;
    let long = "n".repeat(150);
    let files: [(&str, &[u8]); 4] = [
        ("top/", b""),
        ("top%2Fa%20b%2Bc.txt", b"hello world"),
        ("top/empty/", b""),
        (&format!("top/in/{long}"), b"x"),
    ];
    let added = hashes(&served.upload("add", &files).await);
    let names: Vec<&str> = added.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["top/a b+c.txt", &format!("top/in/{long}"), "top/empty", "top/in", "top"]);
    assert_eq!(added[2].1, "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn", "the empty directory");
    let top = &added[4].1;
    let pins = served.post("pin/ls?type=recursive").await.json();
    assert_eq!(pins["Keys"].as_object().unwrap().keys().collect::<Vec<_>>(), [top], "the root keeps the others");

    let listed = served.post(&format!("ls?arg={top}")).await.json();
    let links = listed["Objects"][0]["Links"].as_array().unwrap();
    let seen: Vec<_> = links.iter().map(|link| (&link["Name"], &link["Type"], &link["Size"])).collect();
    assert_eq!(
        seen,
        [
            (&json!("a b+c.txt"), &json!(2), &json!(11)),
            (&json!("empty"), &json!(1), &json!(0)),
            (&json!("in"), &json!(1), &json!(0))
        ]
    );
    let lines = served.post(&format!("ls?arg={top}&stream=true")).await.lines();
    assert_eq!(
        lines.iter().map(|line| &line["Objects"][0]["Links"][0]).collect::<Vec<_>>(),
        links.iter().collect::<Vec<_>>()
    );
    let two = served.post(&format!("ls?arg={top}/empty&arg={top}/in")).await.json();
    assert_eq!(two["Objects"].as_array().unwrap().len(), 2);

    assert_eq!(served.post(&format!("cat?arg={top}/a%20b%2Bc.txt")).await.text(), "hello world");
    assert_eq!(served.post(&format!("cat?arg={top}")).await.failure(), "this dag node is a directory");
    let resolved = served.post(&format!("resolve?arg=/ipfs/{top}/in")).await.json();
    assert_eq!(resolved["Path"], format!("/ipfs/{}", added[3].1));

    let archive = served.post(&format!("get?arg={top}")).await;
    let around = served.post(&format!("get?arg=/ipfs/{top}/in/..")).await;
    let paths = |body: &[u8]| -> Vec<_> {
        tar::Archive::new(body).entries().unwrap().map(|entry| entry.unwrap().path_bytes().into_owned()).collect()
    };
    assert_eq!(paths(&around.body), paths(&archive.body), "no archive leaves the folder where it is unpacked");
    let mut unpacked = Vec::new();
    for entry in tar::Archive::new(archive.body.as_slice()).entries().unwrap() {
        let mut entry = entry.unwrap();
        let mut content = String::new();
        entry.read_to_string(&mut content).unwrap();
        unpacked.push((entry.path().unwrap().to_str().unwrap().replace(top, "top"), content));
    }
    let expected = [
        ("top", ""),
        ("top/a b+c.txt", "hello world"),
        ("top/empty", ""),
        ("top/in", ""),
        (&format!("top/in/{long}"), "x"),
    ];
    assert_eq!(unpacked, expected.map(|(name, content)| (name.to_owned(), content.to_owned())));
}

#[tokio::test]
async fn files_that_are_read_ahead_keep_their_order_and_an_absent_file_ends_the_archive() {
    let served = serve().await;
    let file = |number: u8| (format!("d/{number:03}"), vec![number; if number % 7 == 3 { 40_000 } else { 10 }]);
    let files: Vec<(String, Vec<u8>)> = (0..70).map(file).collect();
    let parts: Vec<(&str, &[u8])> = files.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice())).collect();
    let added = hashes(&served.upload("add?pin=false", &parts).await);
    for count in [70, 40] {
        let archive = served.send("POST", &format!("get?arg={}", added[70].1), "TE: trailers\r\n", b"").await;
        let mut tar = tar::Archive::new(archive.body.as_slice());
        let contents =
            tar.entries().unwrap().skip(1).map(|entry| std::io::read_to_string(entry.unwrap()).unwrap().into_bytes());
        assert!(contents.eq(files[..count].iter().map(|(_, bytes)| bytes.clone())), "{count}");
        assert_eq!(archive.trailers.contains(&added[40].1), count == 40, "{}", archive.trailers);
        served.post(&format!("block/rm?arg={}", added[40].1)).await;
    }
}

#[tokio::test]
async fn a_directory_around_the_files_is_made_and_pinned_alone() {
    let served = serve().await;
    let added = hashes(&served.upload("add?wrap-with-directory=true", &[("a", b"1"), ("b/c", b"2")]).await);
    assert_eq!(added.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>(), ["a", "b/c", "b", ""]);
    let pins = served.post("pin/ls?type=recursive").await.json();
    assert_eq!(pins["Keys"].as_object().unwrap().keys().collect::<Vec<_>>(), [&added[3].1]);
    let apart = hashes(&served.upload("add", &[("a", b"1"), ("b", b"2")]).await);
    assert_eq!(apart.len(), 2);
    assert_eq!(served.post("pin/ls?type=recursive").await.json()["Keys"].as_object().unwrap().len(), 3);
}

#[tokio::test]
async fn odd_paths_are_refused() {
    let served = serve().await;
    let deep = "a/".repeat(200) + "b";
    for files in [&[("../a", &b"1"[..])][..], &[(&deep, b"1")], &[("a/b", b"1"), ("a/b/c", b"2")]] {
        assert_eq!(served.upload("add", files).await.status, 400, "{files:?}");
    }
    assert_eq!(served.post("pin/ls").await.json(), json!({ "Keys": {} }));
}

#[tokio::test]
async fn progress_is_told_between_the_files() {
    let served = serve().await;
    let lines = served.upload("add?progress=true", &[("a", &vec![1; 1 << 20])]).await.lines();
    let (last, before) = lines.split_last().unwrap();
    assert!(!before.is_empty() && before.iter().all(|line| line["Name"] == "a" && line["Bytes"].is_u64()), "{lines:?}");
    assert!(last["Hash"].is_string() && last["Size"].is_string());
}
