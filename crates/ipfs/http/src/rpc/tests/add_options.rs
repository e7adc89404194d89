//! The options of `add`, its lines, and what `ls` tells of the result. Kubo 0.40.1 gave the expected values.

use serde_json::{Value, json};

use crate::rpc::tests::client::{Served, TestResponse, serve, serve_with};
use crate::{AddDefaults, HttpConfig};

#[tokio::test]
async fn all_options_give_the_cids_of_kubo() {
    let served = serve().await;
    let mut wrong = Vec::new();
    for row in include_str!("add_cids.txt").lines().filter(|row| !row.starts_with('#')) {
        let [input, options, cid] = *row.split_whitespace().collect::<Vec<_>>() else { panic!("{row}") };
        let root = add(&served, &format!("only-hash&{options}"), input).await.lines().pop().unwrap();
        if root["Hash"] != cid {
            wrong.push(format!("{row}: {root}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn defaults_give_the_cids_of_a_kubo_with_that_import_section() {
    let node = serve().await.node;
    let plain = "Qmf85VM2AaPpoFFjihFQDbwfdM9H1kMGgHQ6oQVDU3gNQY";
    let sharded = "QmPYpEmHDEDkvtQj5GNCgAeaSCczaC4zxwK4mzoCfBF9eq";
    for (settings, options, cid) in [
        ("Import.CidVersion=1", "", "bafybeihrxq4f76sdtfor5ujkukyjwybqh3ex5ixe62dcptuykavkn64f6e"),
        ("CidVersion=1", "cid-version=0", plain),
        ("unixfs-v0-2015", "cid-version=1", "bafybeietbwlzvexjn5hrs2vehi3akfylrmbf3pw6blqns27fagtdppepqy"),
        ("HashFunction=blake3", "", "bafyb4iff6cy5sjazvk6tc6gnmkjmwhavx2xwkxspwnvxp55lwd7xjsylvm"),
        (
            "UnixFSChunker=size-5 UnixFSFileMaxLinks=2 UnixFSDAGLayout=trickle",
            "",
            "QmQhPbasKv46ChVYuGu8roP1koXQDdp7VhF5f9wLCLHCtu",
        ),
        ("UnixFSDAGLayout=trickle", "trickle=false", plain),
        ("UnixFSChunker=size-5", "chunker=default", plain),
        ("UnixFSFileMaxLinks=2", "chunker=size-5&max-file-links=0", "QmfP7Kgghcn5FLmYSpDNcfBzMHe9qiEyacgpZHGTNcH5w6"),
        (
            "UnixFSDirectoryMaxLinks=2 UnixFSHAMTDirectoryMaxFanout=8",
            "",
            "QmXQ1bqw2RbLETsJsZgZkYzBiU2qHnk1QzwPzv394qoodZ",
        ),
        ("UnixFSHAMTDirectorySizeThreshold=120", "", plain),
        ("UnixFSHAMTDirectorySizeThreshold=120 UnixFSHAMTDirectorySizeEstimation=block", "", sharded),
        ("UnixFSHAMTDirectorySizeEstimation=disabled UnixFSHAMTDirectorySizeThreshold=1", "", plain),
        ("UnixFSHAMTDirectorySizeEstimation=disabled UnixFSDirectoryMaxLinks=2", "", sharded),
        ("UnixFSHAMTDirectorySizeThreshold=0", "", plain),
    ] {
        let mut config = HttpConfig::new("0.7.0");
        config.add_defaults = AddDefaults::parse(settings.split(' ')).unwrap();
        let files: [(_, &[u8]); _] = [("d/a", b"abcdefghijklmnopqrstuvwxyz"), ("d/b", b"b"), ("d/c", b"c")];
        let added = serve_with(node.clone(), config).await.upload(&format!("add?only-hash&{options}"), &files).await;
        assert_eq!(added.lines().pop().unwrap()["Hash"], cid, "{settings}");
    }
}

#[tokio::test]
async fn stored_files_read_back() {
    let served = serve().await;
    for options in ["hash=sha2-512&trickle", "chunker=size-20&inline&cid-version=1", "chunker=rabin-48&mode=0600"] {
        let added = add(&served, options, "medium").await.json();
        assert_eq!(served.post(&format!("cat?arg={}", added["Hash"].as_str().unwrap())).await.body, noise(5_000));
    }
}

#[tokio::test]
async fn impossible_options_are_refused() {
    let served = serve().await;
    for (options, words) in [
        ("hash=blake3&cid-version=0", "only supports sha2-256"),
        ("hash=sha1", "not one of"),
        ("chunker=rabin-30", "16 <= MIN"),
        ("inline&inline-limit=129", "at most 128"),
        ("max-hamt-fanout=4", "power of two"),
        ("max-hamt-fanout=24", "power of two"),
        ("max-hamt-fanout=2048", "power of two"),
        ("raw-leaves&preserve-mode", "raw-leaves"),
        ("mode=rwx", "such as 0644"),
        ("mtime=today", "since 1970"),
        ("mtime-nsecs=1", "needs the option mtime"),
        ("mtime=1&mtime-nsecs=1000000000", "at most 999999999"),
    ] {
        let refusal = add(&served, options, "small").await.failure();
        assert!(refusal.contains(words), "{options}: {refusal}");
    }
}

#[tokio::test]
async fn lines_have_the_mode_and_time_of_their_root_and_progress_ends_with_the_length() {
    let served = serve().await;
    let stat = |line: &Value| json!([line["Mode"], line["Mtime"], line["MtimeNsecs"]]);
    for (options, expected) in [("progress", json!(["020000000750", 100, 7])), ("w", json!([null, null, null]))] {
        assert!(add(&served, options, "tree").await.lines().iter().all(|line| stat(line) == expected), "{options}");
    }
    for (input, bytes) in [("empty", json!(null)), ("small", json!(11)), ("large", json!(1_500_000))] {
        let lines = add(&served, "progress", input).await.lines();
        assert_eq!(lines[lines.len() - 2]["Bytes"], bytes, "{lines:?}");
    }
}

#[tokio::test]
async fn listings_have_modes_times_link_sizes_and_chunks() {
    let served = serve().await;
    let list = async |options: &str, input: &str, listing: &str, fields: &[&str]| {
        let root = add(&served, options, input).await.lines().pop().unwrap();
        let response = served.post(&format!("ls?arg={}&{listing}", root["Hash"].as_str().unwrap())).await.json();
        let row = |link: &Value| fields.iter().map(|field| link[field].clone()).collect::<Value>();
        response["Objects"][0]["Links"].as_array().unwrap().iter().map(row).collect::<Value>()
    };
    let all = ["Name", "Type", "Size", "Mode", "ModTime"];
    let never = "0001-01-01T00:00:00Z";
    assert_eq!(
        list("preserve-mode&preserve-mtime&max-directory-links=2", "tree", "", &all).await,
        json!([
            ["a", 2, 11, 0o40_000_755, "1970-01-01T00:03:20.000000005Z"],
            ["closed", 1, 0, 0, "1969-12-31T23:55:00Z"],
            ["implied", 1, 0, 0, never],
            ["link", 4, 4, 0, "1970-01-01T00:06:40Z"],
            ["plain", 2, 0, 0, never],
        ])
    );
    let unread = list("raw-leaves", "tree", "size=false&resolve-type=false", &["Type", "Size"]).await;
    assert_eq!(unread, json!([[2, 11], [0, 0], [0, 0], [0, 0], [2, 0]]));
    let chunks = list("chunker=size-3000", "medium", "", &all).await;
    assert_eq!(chunks, json!([["", 2, 3_000, 0, never], ["", 2, 2_000, 0, never]]));
}

async fn add(served: &Served, options: &str, input: &str) -> TestResponse {
    let file = |path: &str, stat: &str, content: &[u8]| part(path, stat, "octet-stream", content);
    let parts = match input {
        "empty" => vec![file("f", "", b"")],
        "small" => vec![file("f", "?mode=0640&mtime=77", b"hello world")],
        "medium" => vec![file("f", "?mode=0600", &noise(5_000))],
        "large" => vec![file("f", "", &noise(1_500_000))],
        "zeros" => vec![file("f", "", &vec![0; 700_000])],
        "wide" => (0..300).map(|name| file(&format!("d/{name}"), "", name.to_string().as_bytes())).collect(),
        "tree" => vec![
            part("d", "?mode=020000000750&mtime=100&mtime-nsecs=7", "x-directory", b""),
            file("d/a", "?mode=040000755&mtime=200&mtime-nsecs=5", b"hello world"),
            part("d/closed", "?mode=020000000000&mtime=-300", "x-directory", b""),
            file("d/implied/b", "?mode=0444&mtime=1700000000", &noise(5_000)),
            part("d/link", "?mode=01000000777&mtime=400", "symlink", b"../a"),
            file("d/plain", "", b""),
        ],
        _ => panic!("{input}"),
    };
    let body = [parts.concat(), b"--line--\r\n".to_vec()].concat();
    served.send("POST", &format!("add?{options}"), "Content-Type: multipart/form-data; boundary=line\r\n", &body).await
}

fn part(path: &str, stat: &str, kind: &str, content: &[u8]) -> Vec<u8> {
    let disposition = format!("form-data; name=\"file{stat}\"; filename=\"{path}\"");
    let head = format!("--line\r\nContent-Disposition: {disposition}\r\nContent-Type: application/{kind}\r\n\r\n");
    [head.as_bytes(), content, b"\r\n"].concat()
}

fn noise(bytes: usize) -> Vec<u8> {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    std::iter::successors(Some(1), next).map(|state| (state >> 56) as u8).take(bytes).collect()
}
