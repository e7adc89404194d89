//! The volumes, backups, checkpoints and restore points that release 0.3.0 stored in `tests/released/5d76c4c.tar.xz`.
//!
//! The cluster has two owners with quotas, a pin that expires in 2040, a site that keeps two versions, MFS and a
//! denylist. `state.txt`, `owners.json` and `pins.json` hold its responses from before all members were killed.

use blockraft_node::Consistency;
use blockraft_server::Server;
use serde_json::json;

use crate::harness::Run;
use crate::http_client::HttpClient;
use crate::released::{exported, hashed};
use crate::released_volumes::{Archive, SOURCES};

#[test]
fn the_volumes_of_5d76c4c_keep_their_state_and_bucket() {
    let archive = Archive::unpack(COMMIT);
    let servers = archive.start_members();
    for server in &servers {
        assert_final_state(&archive, server, "client");
    }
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
        let (server, state) = (archive.restore(source), archive.text("state.txt"));
        archive.runtime.block_on(server.node().count(Consistency::Linearizable)).unwrap();
        let run = |line: &str| archive.run(&format!("{line} --client restored/client"));
        assert_eq!(run("ls --quiet").text().lines().count(), blocks, "{source}");
        let listed = run("pin ls");
        assert_eq!(listed.text().lines().count(), pins, "{source}");
        assert!(listed.text().lines().all(|pin| state.contains(pin)), "{source}: {}", listed.text());
        assert!(pins == 0 || state.contains(&exported(&run, "site")), "{source}");
        run("scrub --holds");
        archive.stop(vec![server]);
    }
}

fn assert_final_state(archive: &Archive, server: &Server, client: &str) {
    let run = |line: &str| archive.run(&format!("{line} --client {client} --node {}", server.id().0));
    assert_eq!(archive.state(server, client) + &added_state(&run), archive.text("state.txt"), "node {}", server.id());
    assert_eq!(run("owner ls --json").text(), archive.text("owners.json"));
    assert_eq!(run("pin ls --long --json").text(), archive.text("pins.json"));
    assert_eq!(run("config get http_denylist").text(), archive.text("denylist.txt"));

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

/// The parts of `state.txt` that earlier releases don't have.
fn added_state(run: &dyn Fn(&str) -> Run) -> String {
    let sorted = |command: &str| {
        let output = run(command);
        let mut lines: Vec<_> = output.text().lines().collect();
        lines.sort_unstable();
        format!("# {command}\n{}\n", lines.join("\n"))
    };
    let settings = ["config get http_denylist", "config get http_sites"].map(|command| hashed(command, run(command)));
    [sorted("ref keep site"), settings.concat(), sorted("pin ls --owner one"), sorted("pin ls --owner two")].concat()
}

const COMMIT: &str = "5d76c4c";

/// The number of blocks in `state.txt`.
const BLOCKS: u64 = 2603;
