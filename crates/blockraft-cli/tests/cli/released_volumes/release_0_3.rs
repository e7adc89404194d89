//! The volumes, backups, checkpoints and restore points that release 0.3.0 stored in `tests/released/5d76c4c.tar.xz`.
//!
//! The cluster has two owners with quotas, a pin that expires in 2040, a site that keeps two versions, MFS and a
//! denylist. `state.txt`, `owners.json` and `pins.json` hold its responses from before all members were killed.

use blockraft_server::Server;
use serde_json::json;

use crate::http_client::HttpClient;
use crate::released_volumes::{Archive, SOURCES};

#[test]
fn the_volumes_of_5d76c4c_keep_their_state_and_bucket() {
    let archive = Archive::unpack(COMMIT);
    let servers = archive.open_two_then_the_third(|server| assert_final_state(&archive, server, "client"));
    archive.put_and_back_up(&servers[0]);
    archive.run("scrub --holds --client client");
    archive.stop(servers);
    archive.assert_backed_up(BLOCKS + 1);
}

#[test]
fn the_newest_backup_and_incremental_checkpoint_of_5d76c4c_restore_its_final_state() {
    for source in SOURCES {
        let archive = Archive::unpack(COMMIT);
        archive.assert_two_are_restorable(source);
        let server = archive.restore(source);
        assert_final_state(&archive, &server, "restored/client");
        archive.run("scrub --holds --client restored/client");
        archive.stop(vec![server]);
    }
}

/// The counts are those that the release itself restores.
#[test]
fn the_older_backup_checkpoint_and_restore_point_of_5d76c4c_restore_earlier_states() {
    for (source, blocks, pins) in [
        ("backups --id 20270101T032302Z-82109185", 2594, 3),
        ("bucket/cold --id 20270101T032301Z-00000000", 2594, 3),
        ("bucket/cold --at 2027-01-01T03:22:50Z", 141, 0),
    ] {
        let archive = Archive::unpack(COMMIT);
        assert_eq!(archive.run("backup ls bucket/cold --points").text().lines().count(), 3);
        let server = archive.restore(source);
        archive.assert_earlier_state(&server, source, blocks, pins);
        archive.stop(vec![server]);
    }
}

fn assert_final_state(archive: &Archive, server: &Server, client: &str) {
    let run = |line: &str| archive.run(&format!("{line} --client {client} --node {}", server.id().0));
    archive.assert_recorded_responses(server, client, "pin ls --long --json");

    let tokens = run("token ls --json").objects();
    let rights: Vec<_> = tokens.iter().map(|token| [&token["owner"], &token["scope"]]).collect();
    assert_eq!(json!(rights), json!([[null, "admin"], ["one", "pin"], ["two", "pin"]]));
    let anonymous = || HttpClient::at(server.http_api().unwrap());
    assert_eq!(anonymous().request("GET /pins", None).status, 401);
    for (token, roots, named) in [("token.txt", 7, 2), ("token-one.txt", 3, 1), ("token-two.txt", 2, 0)] {
        let http = anonymous().with_token(archive.text(token).trim());
        assert_eq!(http.rpc("pin/ls?type=recursive").done()[0]["Keys"].as_object().unwrap().len(), roots, "{token}");
        assert_eq!(http.request("GET /pins", None).done()[0]["count"], named, "{token}");
    }
    assert_eq!(archive.with_token(server).rpc("files/ls").done()[0]["Entries"][0]["Name"], "d");

    let gateway = HttpClient::at(server.http_gateway().unwrap()).with_token(archive.text("token.txt").trim());
    assert_eq!(gateway.request("GET / HTTP/1.0 | Host: www.example.org", None).text(), "v3\n");
}

const COMMIT: &str = "5d76c4c";

/// The number of blocks in `state.txt`.
const BLOCKS: u64 = 2603;
