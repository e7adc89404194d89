//! Migrating blocks and pins from Kubo: from a running node, from a faulty one, and from its repository.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use multibase::Base;
use serde_json::{Value, json};
use xtask::live::ports::free_address;

use crate::cars::{identity, list_of};
use crate::harness::{Run, SingleNode};

/// A single node that serves Kubo's RPC, and its address.
pub(crate) fn serve_rpc() -> (SingleNode, String) {
    let (node, http) = SingleNode::start_with_http();
    (node, format!("http://{}", http.address))
}

pub(crate) fn sums(run: &Run, code: i32) -> Value {
    assert_eq!(run.code, code, "{}", run.stderr);
    run.objects().pop().unwrap()
}

#[test]
fn pins_move_with_their_names_and_blocks_and_nothing_is_fetched_twice() {
    let (source, address) = serve_rpc();
    let target = SingleNode::start();
    let long: Vec<u8> = (0..700_000_u32).flat_map(u32::to_le_bytes).collect();
    fs::create_dir(source.dir().join("tree")).unwrap();
    fs::write(source.dir().join("tree/long"), &long).unwrap();
    fs::write(source.dir().join("tree/short"), b"short").unwrap();
    let root = source.run(&["add", "--quiet", "tree"]).text().trim().to_owned();
    let direct = source.put(b"pinned alone");
    source.put(b"not pinned");
    assert_eq!(source.run(&["pin", "add", "--name", "my tree", &root]).code, 0);
    assert_eq!(source.run(&["pin", "add", "--direct", &direct]).code, 0);

    let moved = target.run(&["import", "--from", &address]);
    assert_eq!(moved.code, 0, "{}", moved.stderr);
    // Kubo's clients know a directory by its CIDv0.
    let lines: Vec<&str> = moved.text().lines().collect();
    assert!(lines.len() == 2 && lines[0] == direct && lines[1].ends_with("  my tree"), "{lines:?}");
    assert!(moved.stderr.contains("2 pins taken over, 0 were there already, 0 failed"), "{}", moved.stderr);
    assert!(target.run(&["cat", &format!("{root}/long")]).stdout == long);
    assert!(target.run(&["pin", "ls", "--name", "my tree"]).text().contains(&root));
    let blocks = target.run(&["ls", "--quiet"]).text().lines().count();
    assert_eq!(blocks + 1, source.run(&["ls", "--quiet"]).text().lines().count(), "all but the block without a pin");

    let again = sums(&target.run(&["import", "--json", "--from", &format!("{address}/")]), 0);
    let expected = json!({
        "source": address, "pinned": 0, "present": 2, "failed": 0, "blocks": 0, "bytes": 0, "left_out": 0,
    });
    assert_eq!(again, expected);

    // A block that got lost is fetched alone.
    let found = target.run(&["files", "--json", &root]).objects();
    let short = found.iter().find(|entry| entry["name"] == "short").unwrap()["cid"].as_str().unwrap();
    assert_eq!(target.run(&["pin", "rm", &root]).code, 0);
    assert_eq!(target.run(&["rm", short]).code, 0);
    let repaired = sums(&target.run(&["import", "--json", "--from", &address]), 0);
    assert_eq!((&repaired["pinned"], &repaired["blocks"], &repaired["bytes"]), (&json!(1), &json!(1), &json!(5)));
}

/// A server that responds to each command with a status and bytes, and records the commands and their credentials.
pub(crate) struct Mock {
    pub(crate) address: SocketAddr,
    pub(crate) asked: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    pub(crate) fn start(response: impl Fn(&str) -> (u16, Vec<u8>) + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let asked = Arc::<Mutex<Vec<String>>>::default();
        let heard = Arc::clone(&asked);
        let response = Arc::new(response);
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let heard = Arc::clone(&heard);
                let response = Arc::clone(&response);
                std::thread::spawn(move || serve(stream.unwrap(), &heard, &*response));
            }
        });
        Self { address, asked }
    }
}

fn serve(stream: TcpStream, heard: &Mutex<Vec<String>>, response: &dyn Fn(&str) -> (u16, Vec<u8>)) {
    let mut stream = BufReader::new(stream);
    let head: Vec<String> = (&mut stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let Some(command) = head.first().and_then(|line| line.split(' ').nth(1)) else { return };
    let command = command.trim_start_matches("/api/v0/").to_owned();
    let (status, body) = response(&command);
    heard.lock().unwrap().push(command);
    heard.lock().unwrap().extend(head.into_iter().filter(|line| line.starts_with("authorization: ")));
    let head = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len());
    let _client_is_gone = stream.get_mut().write_all(&[head.as_bytes(), &body].concat());
}

pub(crate) fn raw(bytes: &[u8]) -> Cid {
    Block::hash(HashCode::Sha2_256, bytes.to_vec()).cid(Codec::RAW)
}

#[test]
fn what_cannot_be_taken_over_is_named_and_the_rest_moves() {
    let good = raw(b"good");
    let long = raw(&[7; 5_000]);
    let wrong = raw(b"wrong");
    let absent = raw(b"absent");
    let cids = [&good, &long, &wrong, &absent].map(ToString::to_string);
    let lines: String =
        cids.iter().map(|cid| format!("{{\"Cid\":\"{cid}\",\"Type\":\"recursive\",\"Name\":\"\"}}\n")).collect();
    let known = cids.clone();
    let mock = Mock::start(move |command| {
        let is_about = |index: usize| command.starts_with(&format!("block/get?arg={}", known[index]));
        match command {
            "pin/ls?type=recursive&names=true&stream=true" => (200, lines.clone().into_bytes()),
            "pin/ls?type=direct&names=true&stream=true" => (200, Vec::new()),
            _ if is_about(0) => (200, b"good".to_vec()),
            _ if is_about(1) => (200, vec![7; 5_000]),
            _ if is_about(2) => (200, b"other bytes".to_vec()),
            _ => (500, br#"{"Message":"block was not found locally","Code":0,"Type":"error"}"#.to_vec()),
        }
    });
    let node = SingleNode::start();
    let address = format!("http://{}", mock.address);
    let moved = node.run(&["import", "--json", "--block-max", "4KiB", "--from", &address]);
    let sums = sums(&moved, 1);
    assert_eq!((&sums["pinned"], &sums["failed"], &sums["left_out"]), (&json!(1), &json!(3), &json!(3)), "{sums}");
    for (cid, reason) in [(&cids[1], "more than 4096 bytes"), (&cids[2], ""), (&cids[3], "not found locally")] {
        let line = moved.stderr.lines().find(|line| line.contains(&format!("{cid} was left out")));
        assert!(line.is_some_and(|line| line.contains(reason)), "{}", moved.stderr);
    }
    let missing: Vec<&str> = moved.stderr.lines().filter(|line| line.contains("blocks are missing")).collect();
    assert!(missing.len() == 1 && missing[0].contains(&cids[3]), "{}", moved.stderr);
    assert_eq!(node.run(&["get", &cids[0]]).stdout, b"good");
    let fetches = || mock.asked.lock().unwrap().iter().filter(|asked| asked.contains(&cids[0])).count();
    assert_eq!(fetches(), 1);
    assert_eq!(node.run(&["import", "--from", &address]).code, 1);
    assert_eq!(fetches(), 1, "a block that is there isn't fetched again");
}

#[test]
fn a_repository_on_the_disk_gives_its_blocks() {
    let node = SingleNode::start();
    let blocks = node.dir().join("repository/blocks");
    let shard = |bytes: &[u8], content: &[u8]| {
        let name = Base::Base32Upper.encode(raw(bytes).multihash().unwrap().as_bytes());
        let shard = blocks.join(&name[name.len() - 3..name.len() - 1]);
        fs::create_dir_all(&shard).unwrap();
        fs::write(shard.join(format!("{name}.data")), content).unwrap();
        fs::write(shard.join("put-123"), b"unfinished").unwrap();
    };
    shard(b"one", b"one");
    shard(b"two", b"two");
    fs::write(blocks.join("SHARDING"), "/repo/flatfs/shard/v1/next-to-last/2\n").unwrap();
    fs::write(blocks.join("_README"), "text").unwrap();
    node.put(b"one");
    fs::create_dir(blocks.with_file_name("keystore")).unwrap();
    fs::write(blocks.with_file_name("keystore").join("key_onuxizi"), "").unwrap();
    fs::write(blocks.with_file_name("config"), r#"{"Import":{"CidVersion":1,"HashFunction":null}}"#).unwrap();
    let dry = node.run(&["import", "--dry-run", "--from", "repository"]);
    for said in
        ["1 blocks would be taken over", "keys self, site;", r#"http_add_defaults = ["CidVersion=1"]"#, "All pins"]
    {
        assert!(dry.code == 0 && dry.stderr.contains(said), "{}", dry.stderr);
    }
    let moved = node.run(&["import", "--from", "repository"]);
    assert_eq!(moved.code, 0, "{}", moved.stderr);
    assert!(moved.stderr.contains("3 B in 1 blocks taken over, 1 were there already, 0 left out"), "{}", moved.stderr);
    assert!(moved.stderr.contains("blockraft pin add CID"), "{}", moved.stderr);
    assert_eq!(node.run(&["gc", "--remove"]).text(), "removed: 0  0 B\n");
    assert_eq!(node.run(&["get", &raw(b"two").to_string()]).stdout, b"two");

    shard(b"damaged", b"other");
    shard(&[1; 5_000], &[1; 5_000]);
    fs::write(blocks.join("AA.data"), b"").unwrap();
    fs::create_dir_all(blocks.join("AA")).unwrap();
    fs::write(blocks.join("AA/NOTABLOCK.data"), b"x").unwrap();
    let moved = node.run(&["import", "--json", "--block-max", "4KiB", "--from", "repository/blocks"]);
    let sums = sums(&moved, 1);
    assert_eq!(
        (&sums["blocks"], &sums["present"], &sums["left_out"]),
        (&json!(0), &json!(2), &json!(3)),
        "{}",
        moved.stderr
    );
    assert!(moved.stderr.contains("more than --block-max allows"), "{}", moved.stderr);

    // Both runs have pinned the same list.
    let [one, two] = [b"one", b"two"].map(|bytes| raw(bytes).to_string());
    node.done(&["pin", "add", &one]);
    node.done(&["pin", "rm", "--name", "kubo-repository", sums["pin"].as_str().unwrap()]);
    node.done(&["gc", "--remove"]);
    assert_eq!([&one, &two].map(|cid| node.run(&["has", cid]).code), [0, 3]);
}

#[test]
fn a_wrong_source_is_explained() {
    let node = SingleNode::start();
    let closed = free_address().unwrap();
    let gateway = Mock::start(|_| (404, b"404 page not found".to_vec()));
    fs::create_dir(node.dir().join("other")).unwrap();
    fs::write(node.dir().join("other/SHARDING"), "/repo/flatfs/shard/v9/x\n").unwrap();
    for (source, code, reason) in [
        (format!("http://{closed}"), 1, "ipfs daemon"),
        (format!("http://{}", gateway.address), 1, "ipfs config Addresses.API"),
        ("https://id:word@127.0.0.1:5001".to_owned(), 2, "--from: only http:// works"),
        ("http://127.0.0.1:5001/ipfs/x".to_owned(), 2, "the address alone"),
        ("/ip4/127.0.0.1/tcp/5001".to_owned(), 2, "http://127.0.0.1:5001"),
        (closed.to_string(), 2, "without http://"),
        (format!("/unix{}/api.sock", node.dir().display()), 2, "Unix socket"),
        (format!("http://{closed}#word@{closed}"), 2, "percent-encoded"),
        ("nowhere".to_owned(), 1, "SHARDING is missing"),
        (".".to_owned(), 1, "such as ~/.ipfs"),
        ("other".to_owned(), 1, "unknown format"),
    ] {
        let refused = node.run(&["import", "--from", &source]);
        assert_eq!(refused.code, code, "{source}: {}", refused.stderr);
        assert!(refused.stderr.contains(reason), "{source}: {}", refused.stderr);
    }
    assert_eq!(node.run(&["import", "--from", "other", "x.car"]).code, 2);
    let two = format!("--from http://{closed} --from http://{closed}");
    for wrong in ["--dry-run", "--dry-run x.car", "--pinset x", "--pinset x --from other", &two] {
        assert_eq!(node.run(&format!("import {wrong}").split(' ').collect::<Vec<_>>()).code, 2, "{wrong}");
    }
}

/// Takes over from a Kubo with pins of one type, and with `blocks`.
fn take_over(node: &SingleNode, kind: &'static str, pins: &[String], blocks: Vec<Block>) -> Run {
    let lines: Vec<String> = pins.iter().map(|cid| json!({ "Cid": cid, "Type": kind }).to_string()).collect();
    let mock = Mock::start(move |command| {
        let Some(rest) = command.strip_prefix("block/get?arg=") else {
            return (200, if command.contains(kind) { lines.join("\n").into_bytes() } else { Vec::new() });
        };
        let cid: Cid = rest.split('&').next().unwrap().parse().unwrap();
        let found = blocks.iter().find(|block| cid.multihash() == Some(block.multihash()));
        found.map_or((500, Vec::new()), |block| (200, block.bytes().to_vec()))
    });
    node.run(&["import", "--json", "--from", &format!("http://{}", mock.address)])
}

#[test]
fn a_pin_with_an_unsupported_hash_fails_alone() {
    let sha1 = multibase::encode(Base::Base32Lower, [&[1_u8, 0x55, 0x11, 20][..], &[7_u8; 20][..]].concat());
    let pins = [sha1, raw(b"good").to_string()];
    let moved = take_over(&SingleNode::start(), "recursive", &pins, vec![Block::hash(HashCode::Sha2_256, "good")]);
    assert!(moved.stderr.contains(&format!("{} isn't pinned", pins[0])), "{}", moved.stderr);
    let sums = sums(&moved, 1);
    assert_eq!((&sums["pinned"], &sums["failed"]), (&json!(1), &json!(1)), "{sums}");
}

#[test]
fn nothing_below_a_direct_pin_is_fetched() {
    let root = list_of(&[raw(b"leaf"), raw(b"absent")]);
    let pins = [root.cid(Codec::DAG_JSON).to_string()];
    let moved = take_over(&SingleNode::start(), "direct", &pins, vec![root, Block::hash(HashCode::Sha2_256, "leaf")]);
    assert_eq!(sums(&moved, 0)["blocks"], 1);
}

#[test]
fn links_inside_of_identity_cids_are_followed() {
    let node = SingleNode::start();
    let [one, two] = ["one", "two"].map(|text| Block::hash(HashCode::Sha2_256, text));
    let root = list_of(&[identity(list_of(&[raw(b"one")]).bytes())]);
    let pins = [root.cid(Codec::DAG_JSON).to_string(), identity(list_of(&[raw(b"two")]).bytes()).to_string()];
    let moved = take_over(&node, "recursive", &pins, vec![root, one, two]);
    assert_eq!(moved.code, 0, "{}", moved.stderr);
    assert!(node.run(&["pin", "ls"]).text().contains(&format!("{}  recursive", pins[1])));
    node.done(&["gc", "--remove"]);
    let found = node.run(&["has", &raw(b"one").to_string(), &raw(b"two").to_string()]);
    assert_eq!(found.code, 0, "{}{}", found.text(), moved.stderr);
}

#[test]
fn credentials_in_the_url_are_sent_and_never_printed() {
    let node = SingleNode::start();
    for (credentials, header) in [("ops:s3cret%2F", "Basic b3BzOnMzY3JldC8="), ("s3cret", "Bearer s3cret")] {
        let kubo = Mock::start(|_| (403, Vec::new()));
        let run = node.run(&["import", "--from", &format!("http://{credentials}@{}", kubo.address)]);
        assert!(run.stderr.contains("check the credentials") && !run.stderr.contains("s3cret"), "{}", run.stderr);
        assert!(kubo.asked.lock().unwrap().contains(&format!("authorization: {header}")));
    }
}

#[test]
fn a_swarm_key_and_a_filestore_are_reported_for_every_source() {
    let node = SingleNode::start();
    for (path, text) in [
        ("blocks/SHARDING", "/repo/flatfs/shard/v1/next-to-last/2"),
        ("config", r#"{"Experimental":{"FilestoreEnabled":true}}"#),
        ("swarm.key", ""),
    ] {
        let path = node.dir().join("kubo").join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let url = format!("http://{}", Mock::start(|_| (200, Vec::new())).address);
    for (source, expected) in [
        (["--from", "kubo"], &["kubo/swarm.key", "not counting the filestore"][..]),
        (["--keys", "kubo"], &["kubo/swarm.key"]),
        (["--from", &url], &["swarm.key and denylists are not checked"]),
    ] {
        for command in [&["import", "--dry-run"][..], &["import"]] {
            let said = node.run(&[command, &source].concat()).stderr;
            assert!(expected.iter().all(|text| said.matches(text).count() == 1), "{command:?} {source:?}: {said}");
        }
    }
}

#[test]
fn the_denylists_of_a_repository_are_migrated_and_no_repetition_lifts_a_takedown() {
    let (node, http) = SingleNode::start_with_http();
    let [one, two, three] = [&b"one"[..], b"two", b"three"].map(|bytes| node.put(bytes));
    let write = |path: &str, text: &str| {
        let path = node.dir().join("kubo").join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    };
    let denied = || [&one, &two, &three].map(|cid| http.rpc(&format!("cat?arg={cid}")).text().contains("is blocked"));
    write("blocks/SHARDING", "/repo/flatfs/shard/v1/next-to-last/2");
    write("denylists/notes.txt", "no list");
    write("denylists/legal/My List.deny", &format!("/ipfs/{one}\n"));
    node.done(&["import", "--dry-run", "--from", "kubo"]);
    assert_eq!(denied(), [false; 3]);
    for (rules, expected, lists) in [
        (format!("/ipfs/{one}\n"), [true, false, false], 1),
        (format!("/ipfs/{one}\n/ipfs/{two}"), [true, true, false], 1),
        (format!("/ipfs/{three}\n"), [true; 3], 2),
        (format!("/ipfs/{three}\n"), [true; 3], 2),
    ] {
        write("denylists/legal/My List.deny", &rules);
        node.done(&["import", "--from", "kubo"]);
        assert_eq!(denied(), expected, "{rules}");
        assert_eq!(node.run(&["config", "ls"]).text().matches("http_denylist.kubo-my-list").count(), lists, "{rules}");
    }
    write("denylists/wrong.deny", "/ipfs/no-cid\n");
    let refused = node.run(&["import", "--from", "kubo"]);
    assert!(refused.code == 1 && refused.stderr.contains("line 1 of kubo/denylists/wrong.deny"), "{}", refused.stderr);
}

#[test]
fn neither_a_dry_nor_a_real_import_relies_on_the_pin_of_an_owner() {
    let (source, address) = serve_rpc();
    let target = SingleNode::start();
    let cid = source.put(b"handed over");
    source.done(&["pin", "add", "--name", "docs", &cid]);
    target.done(&["import", "--from", &address]);
    target.done(&["token", "add", "laptop", "--owner", "bob"]);
    target.done(&["pin", "edit", "--name", "docs", "--set-owner", "bob", &cid]);
    for command in [&["import", "--dry-run"][..], &["import"]] {
        let sums = sums(&target.run(&[command, &["--json", "--from", &address]].concat()), 0);
        assert_eq!((&sums["pinned"], &sums["present"]), (&json!(1), &json!(0)), "{command:?}");
    }
}

#[test]
fn a_pin_on_the_denylist_of_the_source_fails_with_that_cause() {
    let pin = json!({ "Cid": raw(b"denied").to_string(), "Type": "recursive" }).to_string();
    let kubo = Mock::start(move |command| match command {
        "pin/ls?type=recursive&names=true&stream=true" => (200, pin.clone().into_bytes()),
        _ if command.starts_with("block/get") => {
            (500, br#"{"Message":"x is blocked and cannot be provided"}"#.to_vec())
        }
        _ => (200, Vec::new()),
    });
    let node = SingleNode::start();
    let url = format!("http://{}", kubo.address);
    for command in [&["import", "--dry-run"][..], &["import"]] {
        let run = node.run(&[command, &["--from", &url]].concat());
        assert!(run.code == 1 && run.stderr.contains("Kubo's denylist blocks"), "{}", run.stderr);
        assert!(!run.stderr.contains("repeat the command"), "{}", run.stderr);
    }
}
