//! The checks of what the archives have since release 0.5.0.
//!
//! That is two named denylists, of which `large` is stored as a file, an IPNS name for the site, and two encrypted backups
//! with the peer and IPNS keys. `gateway.txt` and `keys.txt` hold the release's responses. All keys belong to the test
//! clusters alone.

use std::collections::BTreeSet;

use blockraft_server::Server;

use crate::released_volumes::Archive;
use crate::released_volumes::sample::{SITE_PAGE, Sample, gateway};

/// Checks the state and the keys of two members, and then of the third. Returns all three.
pub(super) fn open_members_with_keys(sample: &Sample, archive: &Archive) -> Vec<Server> {
    let servers = archive.open_two_then_the_third(|server| {
        sample.assert_final_state(archive, server, "client");
        assert_name_leads_to_the_site(archive, server);
    });
    // This command asks every member.
    assert_eq!(archive.run("key ls --client client").text(), archive.text("keys.txt"));
    servers
}

/// Checks the state and the keys of a node that is restored from the newest encrypted backup, and returns the node.
pub(super) fn restore_encrypted_backup(sample: &Sample, archive: &Archive) -> Server {
    archive.assert_two_are_restorable(ENCRYPTED);
    let server = archive.start_with_swarm(archive.restored(&format!("{ENCRYPTED} --with-keys")));
    sample.assert_final_state(archive, &server, "restored/client");
    assert_name_leads_to_the_site(archive, &server);

    // The new node takes the peer ID of node 1, and keeps the other peer keys under new names.
    let expected = archive
        .text("keys.txt")
        .replace("self  at node 2", "former-node-2  at node 1")
        .replace("self  at node 3", "former-node-3  at node 1")
        .replace("at nodes 1, 2, 3", "at node 1");
    let listed = archive.run("key ls --client restored/client");
    assert_eq!(BTreeSet::from_iter(listed.text().lines()), BTreeSet::from_iter(expected.lines()));
    archive.run("scrub --holds --client restored/client");
    server
}

pub(super) fn assert_denylists(archive: &Archive, server: &Server, client: &str) {
    for name in ["short", "large"] {
        let list = archive.run(&format!("config get http_denylist.{name} --client {client} --node {}", server.id().0));
        // A failed `assert_eq!` would print megabytes.
        assert!(list.text() == archive.text(&format!("denylist-{name}.txt")), "the list {name} differs");
    }
    let gateway = gateway(archive, server);
    let recorded = archive.text("gateway.txt");
    let paths = recorded.lines().map(|line| line.split_once(' ').unwrap().1);
    let statuses = paths.map(|path| format!("{} {path}\n", gateway.request(&format!("GET {path}"), None).status));
    assert_eq!(statuses.collect::<String>(), recorded, "node {}", server.id());
}

fn assert_name_leads_to_the_site(archive: &Archive, server: &Server) {
    let request = format!("GET /ipns/{}/", archive.text("ipns-name.txt").trim());
    assert_eq!(gateway(archive, server).request(&request, None).text(), SITE_PAGE, "node {}", server.id());
}

/// The arguments that select the encrypted backups.
const ENCRYPTED: &str = "encrypted --encryption-key backup.key";
