//! The volumes, backups, checkpoints and restore points that release 0.4.0 stored in `tests/released/6716dd11.tar.xz`.
//!
//! The cluster has two owners with pins of one root, a pin that was changed in place, an unpinned upload, paused expiry,
//! a site, MFS and a denylist. `state.txt`, `owners.json` and `pins.json` hold its responses from before all members
//! were killed. The expected values in this file are those that the release returns after a restore.

use blockraft_server::Server;
use serde_json::{Value, json};

use crate::harness::{PATIENCE, wait_until};
use crate::http_client::HttpClient;
use crate::released_volumes::{Archive, SOURCES};

#[test]
fn the_volumes_of_6716dd11_keep_their_state_and_bucket() {
    let archive = Archive::unpack(COMMIT);
    let servers = archive.start_members();
    for server in &servers {
        assert_final_state(&archive, server, "client");
    }
    archive.put_and_back_up(&servers[0]);
    assert_gc_frees_the_quota(&archive, "client", GARBAGE_BLOCKS + 1);
    archive.run("scrub --holds --client client");
    archive.stop(servers);
    archive.assert_backed_up(BLOCKS + 1);
}

#[test]
fn the_newest_backup_and_checkpoint_of_6716dd11_restore_its_final_state() {
    for source in SOURCES {
        let archive = Archive::unpack(COMMIT);
        archive.assert_two_are_restorable(source);
        let server = archive.restore(source);
        assert_final_state(&archive, &server, "restored/client");
        assert_gc_frees_the_quota(&archive, "restored/client", GARBAGE_BLOCKS);
        archive.run("scrub --holds --client restored/client");
        archive.stop(vec![server]);
    }
}

#[test]
fn the_older_backup_checkpoint_and_restore_points_of_6716dd11_restore_earlier_states() {
    for (source, blocks, pins) in [
        ("backups --id 20270102T024140Z-bfce67d8", 15, 4),
        ("bucket/cold --id 20270102T024140Z-00000000", 15, 4),
        ("bucket/cold --at 2027-01-02T02:41:34Z", 10, 3),
        ("bucket/cold --at 2027-01-02T02:41:33Z", 6, 2),
    ] {
        let archive = Archive::unpack(COMMIT);
        let server = archive.restore(source);
        // One restore point was saved in the middle of a pin, which the new node has to finish.
        let is_complete = || !archive.run("pin ls --client restored/client").text().contains("incomplete");
        wait_until("complete pins", PATIENCE, is_complete);
        archive.assert_earlier_state(&server, source, blocks, pins);
        archive.stop(vec![server]);
    }
}

fn assert_final_state(archive: &Archive, server: &Server, client: &str) {
    archive.assert_recorded_responses(server, client, "pin ls --json");
    let run = |line: &str| archive.run(&format!("{line} --client {client} --node {}", server.id().0));
    assert_eq!(run("config get pin_expiry_paused").text(), "true\n");

    // The recorded list shows neither owners nor expiries.
    let pins = run("pin ls --long --json").objects();
    let of_root = pins.iter().filter(|pin| pin["cid"] == ROOT);
    let fields: Value = of_root.map(|pin| json!([pin["id"], pin["owner"], pin["name"], pin["expires"]])).collect();
    let named = json!(["96.0", "one", "named", 2_211_624_000_u64]);
    assert_eq!(fields, json!([named, ["86.0", "two", null, null], ["75.0", "one", null, null]]));

    let tokens = run("token ls --json").objects();
    let rights: Vec<_> = tokens.iter().map(|token| [&token["owner"], &token["scope"]]).collect();
    assert_eq!(json!(rights), json!([["one", "pin"], ["two", "pin"]]));
    let anonymous = || HttpClient::at(server.http_api().unwrap());
    assert_eq!(anonymous().request("GET /pins", None).status, 401);
    let changed = json!(["96.0", "pinned", { "cid": ROOT, "name": "named", "meta": { "k": "second" } }]);
    for (token, expected) in [("token-one.txt", json!([changed])), ("token-two.txt", json!([]))] {
        let page = anonymous().with_token(archive.text(token).trim()).request("GET /pins", None).done().remove(0);
        let found = page["results"].as_array().unwrap().iter();
        let found: Value = found.map(|pin| json!([pin["requestid"], pin["status"], pin["pin"]])).collect();
        assert_eq!(found, expected, "{token}");
    }

    let gateway = HttpClient::at(server.http_gateway().unwrap()).with_token(archive.text("token-two.txt").trim());
    assert_eq!(gateway.request("GET / HTTP/1.0 | Host: site.localhost", None).text(), "version 3\n");
}

/// The unpinned upload of the owner `two` counts towards its quota until it is deleted.
fn assert_gc_frees_the_quota(archive: &Archive, client: &str, blocks: u64) {
    let run = |line: &str| archive.run(&format!("{line} --json --client {client}")).objects();
    assert_eq!(run("gc --remove")[0]["blocks"], blocks);
    let usage: Value = run("owner ls").iter().map(|owner| json!([owner["uploaded_bytes"], owner["used"]])).collect();
    assert_eq!(usage, json!([[0, 600_158], [0, 600_158]]));
}

const COMMIT: &str = "6716dd11";

/// The root that both owners have pinned.
const ROOT: &str = "bafybeieir5jvclk5hpxlk4wgkwp43gtrlkopuzyvlqwhy2kga5au6kmogi";

/// The number of blocks in `state.txt`.
const BLOCKS: u64 = 16;

/// The unpinned upload, and the two blocks of the site's first version.
const GARBAGE_BLOCKS: u64 = 3;
