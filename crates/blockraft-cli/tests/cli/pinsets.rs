//! Moves of a pinset from several Kubos, dry runs, and the comparison at the end of a move.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use blockraft_blocks::{Block, Codec, HashCode};
use serde_json::{Value, json};
use xtask::live::daemon::Daemon;
use xtask::live::ports::free_address;

use crate::cars::list_of;
use crate::harness::{Run, SingleNode, program, wait_until};
use crate::migration::{Mock, raw, sums};

/// A Kubo with these blocks, a key, a setting, and a pin of the block `own`. It gives blocks only offline.
fn kubo(blocks: impl IntoIterator<Item = Block>) -> Mock {
    Mock::start(responder(blocks.into_iter().collect()))
}

fn responder(blocks: Vec<Block>) -> impl Fn(&str) -> (u16, Vec<u8>) {
    move |command| {
        let is_asked = |block: &&Block| {
            let cids = [Codec::RAW, Codec::DAG_JSON].map(|codec| block.cid(codec));
            cids.iter().any(|cid| command == format!("block/get?arg={cid}&offline=true"))
        };
        let response = match command.split('&').next().unwrap() {
            "key/list" => json!({ "Keys": [{ "Name": "self" }, { "Name": "site" }] }),
            "config?arg=Import" => json!({ "Value": { "CidVersion": 1, "BatchMaxNodes": 9 } }),
            "pin/ls?type=recursive" => json!({ "Cid": cid("own"), "Type": "recursive" }),
            "pin/ls?type=direct" | "files/stat?arg=/" => return (200, Vec::new()),
            _ => return blocks.iter().find(is_asked).map_or((500, Vec::new()), |block| (200, block.bytes().to_vec())),
        };
        (200, response.to_string().into_bytes())
    }
}

/// As [`kubo`], but the first request for the block `text` gets no response.
fn kubo_silent_once(blocks: impl IntoIterator<Item = Block>, text: &str) -> Mock {
    let response = responder(blocks.into_iter().collect());
    let cid = cid(text);
    let was_asked = AtomicBool::new(false);
    Mock::start(move |command| {
        if command.contains(&cid) && !was_asked.swap(true, Ordering::Relaxed) {
            std::thread::park();
        }
        response(command)
    })
}

fn leaf(text: &str) -> Block {
    Block::hash(HashCode::Sha2_256, text.to_owned())
}

fn cid(text: &str) -> String {
    raw(text.as_bytes()).to_string()
}

/// Saves a pinset, and returns the command that moves it.
fn command(node: &SingleNode, pins: &[Value], kubos: &[SocketAddr]) -> String {
    fs::write(node.dir().join("pins"), pins.iter().map(Value::to_string).collect::<Vec<_>>().join("\n")).unwrap();
    kubos.iter().fold("import --json --pinset pins".to_owned(), |line, kubo| format!("{line} --from http://{kubo}"))
}

fn run(node: &SingleNode, command: &str) -> Run {
    node.run(&command.split(' ').collect::<Vec<_>>())
}

fn counts(run: &Run, code: i32) -> [u64; 5] {
    let sums = sums(run, code);
    ["pinned", "present", "skipped", "failed", "lacking"].map(|key| sums[key].as_u64().unwrap_or(0))
}

#[test]
fn a_pinset_moves_as_its_dry_run_says_and_a_removal_frees_the_blocks() {
    let (node, http) = SingleNode::start_with_http();
    let tree = list_of(&[raw(b"one"), raw(b"two")]);
    let alone = list_of(&[raw(b"absent")]);
    let [root, direct] = [&tree, &alone].map(|block| block.cid(Codec::DAG_JSON).to_string());
    let kubos = [kubo([tree, leaf("one"), leaf("own")]), kubo([alone, leaf("two"), leaf("nameless"), leaf("wide")])];
    let closed = free_address().unwrap();
    let pins = [
        json!({
            "cid": root, "name": "report", "metadata": { "customer": "7" },
            "timestamp": "2021-03-04T06:06:07+01:00", "expire_at": "2200-01-01T00:00:00Z",
        }),
        json!({ "cid": cid("nameless"), "name": "" }),
        json!({ "cid": direct, "mode": "direct" }),
        json!({ "cid": cid("expired"), "expire_at": "2020-01-01T00:00:00Z" }),
        json!({ "cid": cid("lost") }),
        json!({ "cid": cid("wide"), "metadata": { "key": "v".repeat(256) } }),
    ];
    let import = command(&node, &pins, &[closed, kubos[0].address, kubos[1].address]);

    let dry = run(&node, &format!("{import} --dry-run"));
    assert_eq!(counts(&dry, 1), [3, 0, 1, 2, 0], "{}", dry.stderr);
    let own = format!("{} isn't in the pinset", cid("own"));
    for said in
        ["line 5: ", "line 6: ", "keys self, site;", r#"http_add_defaults = ["CidVersion=1"]"#, "may have more", &own]
    {
        assert!(dry.stderr.contains(said), "{said}: {}", dry.stderr);
    }
    assert!(node.done(&["ls"]).is_empty() && node.done(&["pin", "ls"]).is_empty());

    assert_eq!(counts(&run(&node, &import), 1), [3, 0, 1, 2, 2]);
    assert!(node.run(&["pin", "ls"]).text().contains(&format!("{direct}  direct")));
    let listed = http.request("GET /pins", None).done().remove(0);
    let [nameless, report] = listed["results"].as_array().unwrap().as_slice() else { panic!("{listed}") };
    assert_eq!(nameless["pin"], json!({ "cid": cid("nameless"), "meta": {} }));
    assert_eq!(report["pin"], json!({ "cid": root, "name": "report", "meta": { "customer": "7" } }));
    assert!(report["created"].as_str().unwrap().starts_with("2021-03-04T05:06:07"), "{report}");
    assert_eq!(report["info"]["expires"], "2200-01-01T00:00:00Z");

    // As after an earlier move of Kubo's own pins.
    node.done(&["pin", "add", &root]);
    let again = run(&node, &import);
    assert_eq!(counts(&again, 1), [0, 3, 1, 2, 2]);
    assert_eq!(again.stderr.matches("pin rm --nameless").count(), 1, "{}", again.stderr);
    node.done(&["pin", "rm", "--nameless", &root]);
    assert_eq!(http.request(&format!("DELETE /pins/{}", report["requestid"].as_str().unwrap()), None).status, 202);
    wait_until("the release", TIME_MAX, || node.run(&["gc", "--remove"]).code == 0 && node.done(&["ls"]).len() == 2);
}

#[test]
fn a_silent_kubo_holds_up_only_its_own_pins_and_a_killed_move_goes_on() {
    let node = SingleNode::start();
    let texts: Vec<String> = (0..50).map(|number| number.to_string()).collect();
    let pins: Vec<Value> = texts.iter().map(|text| json!({ "cid": cid(text), "name": text })).collect();
    // More pins wait than are worked on at a time.
    let [first, last] = [&texts[..40], &texts[40..]].map(|texts| texts.iter().map(|text| leaf(text)));
    let first = kubo(first);
    let last = kubo_silent_once(last, "49");
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let import = command(&node, &pins, &[silent.local_addr().unwrap(), last.address]);
    let mut moving = Daemon::spawn(program(node.dir()).args(import.split(' ')).stdout(Stdio::null())).unwrap();
    let complete = || node.done(&["pin", "ls"]).iter().filter(|pin| pin["complete"] == true).count();
    wait_until("the pins of the other Kubo", TIME_MAX, || complete() == 10);
    moving.kill();

    assert_eq!(counts(&run(&node, &command(&node, &pins, &[first.address])), 0), [40, 10, 0, 0, 0]);
    assert_eq!(node.done(&["pin", "ls", "--long"]).len(), 50);
}

#[test]
fn blocks_count_once_although_their_kubo_falls_silent_in_between() {
    let node = SingleNode::start();
    let tree = list_of(&[raw(b"one"), raw(b"two")]);
    let pins = [json!({ "cid": tree.cid(Codec::DAG_JSON).to_string() })];
    for option in [" --dry-run", ""] {
        let kubos = [kubo([]), kubo_silent_once([tree.clone(), leaf("one"), leaf("two")], "two")];
        let import = command(&node, &pins, &kubos.map(|kubo| kubo.address));
        assert_eq!(sums(&run(&node, &(import + option)), 0)["blocks"], 3, "{option}");
    }
}

#[test]
fn a_wrong_port_is_not_reported_as_missing_blocks_and_dropped_fields_are_named() {
    let node = SingleNode::start();
    let gateway = Mock::start(|_| (404, b"404 page not found".to_vec()));
    let empty = Mock::start(|_| (500, br#"{"Message":"block was not found locally"}"#.to_vec()));
    let pins = [json!({ "cid": cid("own"), "origins": ["/dns/a.test"], "meta": { "customer": "7" } })];
    for sources in [&[gateway.address][..], &[gateway.address, empty.address]] {
        let Run { code, stderr, .. } = run(&node, &command(&node, &pins, sources));
        assert!(code == 1 && stderr.contains("not Kubo's RPC") && !stderr.contains("blocks are missing"), "{stderr}");
        assert!(stderr.contains("these fields are not migrated: origins\n"), "{stderr}");
    }
}

#[test]
fn a_block_of_many_pins_is_fetched_once() {
    let node = SingleNode::start();
    let kubo = kubo([leaf("own")]);
    let pins = ["a", "b", "c"].map(|name| json!({ "cid": cid("own"), "name": name }));
    let moved = run(&node, &command(&node, &pins, &[kubo.address]));
    assert!(counts(&moved, 0)[0] == 3 && !moved.stderr.contains("isn't in the pinset"), "{}", moved.stderr);
    assert_eq!(kubo.asked.lock().unwrap().iter().filter(|asked| asked.starts_with("block/get")).count(), 1);
}

#[test]
fn the_comparison_finds_a_pin_that_kubo_got_during_the_move() {
    let node = SingleNode::start();
    let was_listed = AtomicBool::new(false);
    let kubo = Mock::start(move |command| {
        if command.contains("type=recursive") && was_listed.swap(true, Ordering::Relaxed) {
            return (200, json!({ "Cid": cid("late"), "Type": "recursive" }).to_string().into_bytes());
        }
        (200, if command.starts_with("block/get") { b"late".to_vec() } else { Vec::new() })
    });
    let import = format!("import --json --from http://{}", kubo.address);
    assert_eq!(counts(&run(&node, &import), 1), [0, 0, 0, 0, 1]);
    for command in [format!("{import} --dry-run"), import] {
        assert_eq!(counts(&run(&node, &command), 0), [1, 0, 0, 0, 0], "{command}");
    }
}

#[test]
fn the_comparison_names_pins_that_the_source_removed_renamed_or_gave_an_expiry() {
    let node = SingleNode::start();
    let kubo = kubo(["removed", "renamed", "expiring", "own"].map(leaf));
    let same = json!({ "cid": cid("own"), "expire_at": "2200-01-01T00:00:00.5Z" });
    let [removed, renamed, expiring] = ["removed", "renamed", "expiring"].map(|text| json!({ "cid": cid(text) }));
    let first = run(&node, &command(&node, &[same.clone(), removed, renamed, expiring], &[kubo.address]));
    let differences = |run: &Run| ["only_in_cluster", "other_expiry"].map(|key| sums(run, 0)[key].as_u64());
    assert_eq!(differences(&first), [None, None], "{}", first.stderr);

    let renamed = json!({ "cid": cid("renamed"), "name": "new" });
    let expiring = json!({ "cid": cid("expiring"), "expire_at": "2200-01-01T00:00:00Z" });
    let import = command(&node, &[same, renamed, expiring], &[kubo.address]);
    for command in [format!("{import} --dry-run"), import] {
        let again = run(&node, &command);
        assert_eq!(differences(&again), [Some(2), Some(1)], "{}", again.stderr);
        let is_named = |text| again.stderr.contains(&cid(text));
        assert_eq!(["removed", "renamed", "expiring", "own"].map(is_named), [true, true, true, false]);
    }
}

/// Less than a silent Kubo is waited for.
const TIME_MAX: Duration = Duration::from_secs(60);
