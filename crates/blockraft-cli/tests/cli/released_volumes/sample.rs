//! The checks that the archives of releases 0.4.0 to 0.7.0 share.
//!
//! Each cluster has two owners with pins of one root, a pin that was changed in place, an unpinned upload, paused expiry,
//! a site, MFS and a denylist. `state.txt`, `owners.json` and `pins.json` hold its responses from before all members
//! were killed. The other expected values are those that the release returns after a restore.

use std::fs;

use blockraft_server::Server;
use serde_json::{Value, json};

use crate::harness::{TEST_TIMEOUT, wait_until};
use crate::http_client::HttpClient;
use crate::released_volumes::{Archive, SOURCES};

/// The values in which the archives differ.
pub(super) struct Sample {
    pub(super) commit: &'static str,
    /// The number of blocks in `state.txt`.
    pub(super) blocks: u64,
    /// The root that both owners have pinned.
    pub(super) root: &'static str,
    /// The ids of the root's pins: the named one, that of the owner `two`, and the unnamed one of the owner `one`.
    pub(super) pin_ids: [&'static str; 3],
    /// When the named pin expires.
    pub(super) expires: u64,
    /// Checks what only this archive has in its final state. It gets the directory of the server's client.
    pub(super) assert_additions: fn(&Archive, &Server, &str),
}

impl Sample {
    /// Changes the state of the archive's members, backs it up, and stops them.
    pub(super) fn assert_members_accept_changes(&self, archive: &Archive, servers: Vec<Server>) {
        archive.put_and_back_up(&servers[0]);
        assert_gc_frees_the_quota(archive, "client", GARBAGE_BLOCKS + 1);
        archive.run("scrub --holds --client client");
        archive.stop(servers);
        archive.assert_backed_up(self.blocks + 1);
    }

    pub(super) fn assert_newest_restore_the_final_state(&self) {
        let archive = Archive::unpack(self.commit);
        for source in SOURCES {
            archive.assert_two_are_restorable(source);
            let server = archive.restore(source);
            self.assert_final_state(&archive, &server, "restored/client");
            assert_gc_frees_the_quota(&archive, "restored/client", GARBAGE_BLOCKS);
            archive.run("scrub --holds --client restored/client");
            discard(&archive, server);
        }
    }

    /// Each case has the arguments of `backup restore`, and the expected numbers of blocks and pins.
    pub(super) fn assert_earlier_states(&self, cases: &[(&str, usize, usize)]) {
        let archive = Archive::unpack(self.commit);
        for &(source, blocks, pins) in cases {
            let server = archive.restore(source);
            // A restore point may have been saved in the middle of a pin, which the new node has to finish.
            let is_complete = || !archive.run("pin ls --client restored/client").text().contains("incomplete");
            wait_until("complete pins", TEST_TIMEOUT, is_complete);
            archive.assert_earlier_state(&server, source, blocks, pins);
            discard(&archive, server);
        }
    }

    pub(super) fn assert_final_state(&self, archive: &Archive, server: &Server, client: &str) {
        archive.assert_recorded_responses(server, client, "pin ls --json");
        let run = |line: &str| archive.run(&format!("{line} --client {client} --node {}", server.id().0));
        assert_eq!(run("config get pin_expiry_paused").text(), "true\n");

        // The recorded list shows neither owners nor expiries.
        let pins = run("pin ls --long --json").objects();
        let of_root = pins.iter().filter(|pin| pin["cid"] == self.root);
        let fields: Value = of_root.map(|pin| json!([pin["id"], pin["owner"], pin["name"], pin["expires"]])).collect();
        let [named, of_two, of_one] = self.pin_ids;
        let expiring = json!([named, "one", "named", self.expires]);
        assert_eq!(fields, json!([expiring, [of_two, "two", null, null], [of_one, "one", null, null]]));

        let tokens = run("token ls --json").objects();
        let rights: Vec<_> = tokens.iter().map(|token| [&token["owner"], &token["scope"]]).collect();
        assert_eq!(json!(rights), json!([["one", "pin"], ["two", "pin"]]));
        let anonymous = || HttpClient::at(server.http_api().unwrap());
        assert_eq!(anonymous().request("GET /pins", None).status, 401);
        let changed = json!([named, "pinned", { "cid": self.root, "name": "named", "meta": { "k": "second" } }]);
        for (token, expected) in [("token-one.txt", json!([changed])), ("token-two.txt", json!([]))] {
            let page = anonymous().with_token(archive.text(token).trim()).request("GET /pins", None).done().remove(0);
            let found = page["results"].as_array().unwrap().iter();
            let found: Value = found.map(|pin| json!([pin["requestid"], pin["status"], pin["pin"]])).collect();
            assert_eq!(found, expected, "{token}");
        }

        assert_eq!(gateway(archive, server).request("GET / HTTP/1.0 | Host: site.localhost", None).text(), SITE_PAGE);
        (self.assert_additions)(archive, server, client);
    }
}

/// A client of the server's gateway, with the token of the owner `two`.
pub(super) fn gateway(archive: &Archive, server: &Server) -> HttpClient {
    HttpClient::at(server.http_gateway().unwrap()).with_token(archive.text("token-two.txt").trim())
}

/// The unpinned upload of the owner `two` counts towards its quota until it is deleted.
fn assert_gc_frees_the_quota(archive: &Archive, client: &str, blocks: u64) {
    let run = |line: &str| archive.run(&format!("{line} --json --client {client}")).objects();
    assert_eq!(run("gc --remove")[0]["blocks"], blocks);
    let usage: Value = run("owner ls").iter().map(|owner| json!([owner["uploaded_bytes"], owner["used"]])).collect();
    assert_eq!(usage, json!([[0, 600_158], [0, 600_158]]));
}

/// Stops and deletes a restored node, so that the next restore needn't unpack the archive again.
fn discard(archive: &Archive, server: Server) {
    archive.stop(vec![server]);
    fs::remove_dir_all(archive.path("restored")).unwrap();
}

/// The index page of the site's last version.
pub(super) const SITE_PAGE: &str = "version 3\n";

/// The unpinned upload, and the two blocks of the site's first version.
const GARBAGE_BLOCKS: u64 = 3;
