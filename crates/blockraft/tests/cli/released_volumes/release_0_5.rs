//! The volumes, backups, checkpoints and restore points that release 0.5.0 stored in `tests/released/2b6153d4.tar.xz`.
//!
//! The archive adds two named denylists, of which `large` is stored as a file, an IPNS name for the site, and two encrypted
//! backups with the peer and IPNS keys. `gateway.txt` and `keys.txt` hold the release's responses. All keys belong to this
//! test cluster alone.

use std::collections::BTreeSet;

use blockraft_server::Server;

use crate::released_volumes::Archive;
use crate::released_volumes::sample::{SITE_PAGE, Sample, gateway};

#[test]
fn the_volumes_of_2b6153d4_keep_their_state_denylists_keys_and_bucket() {
    let archive = Archive::unpack(SAMPLE.commit);
    let servers = archive.start_members();
    for server in &servers {
        assert_name_leads_to_the_site(&archive, server);
    }
    assert_eq!(archive.run("key ls --client client").text(), archive.text("keys.txt"));
    SAMPLE.assert_members_keep_their_state(&archive, servers);
}

#[test]
fn the_newest_backup_and_checkpoint_of_2b6153d4_restore_its_final_state() {
    SAMPLE.assert_newest_restore_the_final_state();
}

#[test]
fn the_older_backups_checkpoint_and_restore_point_of_2b6153d4_restore_earlier_states() {
    SAMPLE.assert_earlier_states(&[
        ("backups --id 20270103T045659Z-2409c126", 22, 8),
        ("encrypted --encryption-key backup.key --id 20270103T045701Z-984fbd60 --with-keys", 22, 8),
        ("bucket/cold --id 20270103T045658Z-00000000", 22, 8),
        ("bucket/cold --at 2027-01-03T04:56:41Z", 23, 8),
    ]);
}

#[test]
fn the_encrypted_backup_of_2b6153d4_restores_its_final_state_and_keys() {
    let archive = Archive::unpack(SAMPLE.commit);
    archive.assert_two_are_restorable(ENCRYPTED);
    let server = archive.start_with_swarm(archive.restored(&format!("{ENCRYPTED} --with-keys")));
    SAMPLE.assert_final_state(&archive, &server, "restored/client");
    assert_name_leads_to_the_site(&archive, &server);

    // The new node takes the peer ID of node 1, and keeps the other peer keys under new names.
    let expected = archive
        .text("keys.txt")
        .replace("self  at node 2", "former-node-2  at node 1")
        .replace("self  at node 3", "former-node-3  at node 1")
        .replace("at nodes 1, 2, 3", "at node 1");
    let listed = archive.run("key ls --client restored/client");
    assert_eq!(BTreeSet::from_iter(listed.text().lines()), BTreeSet::from_iter(expected.lines()));
    archive.run("scrub --holds --client restored/client");
    archive.stop(vec![server]);
}

fn assert_denylists(archive: &Archive, server: &Server, client: &str) {
    for name in ["short", "large"] {
        let list = archive.run(&format!("config get http_denylist.{name} --client {client} --node {}", server.id().0));
        // A failed `assert_eq!` would print megabytes.
        assert!(list.text() == archive.text(&format!("denylist-{name}.txt")), "the list {name} differs");
    }
    let (gateway, recorded) = (gateway(archive, server), archive.text("gateway.txt"));
    let paths = recorded.lines().map(|line| line.split_once(' ').unwrap().1);
    let statuses = paths.map(|path| format!("{} {path}\n", gateway.request(&format!("GET {path}"), None).status));
    assert_eq!(statuses.collect::<String>(), recorded, "node {}", server.id());
}

fn assert_name_leads_to_the_site(archive: &Archive, server: &Server) {
    let request = format!("GET /ipns/{}/", archive.text("ipns-name.txt").trim());
    assert_eq!(gateway(archive, server).request(&request, None).text(), SITE_PAGE, "node {}", server.id());
}

const SAMPLE: Sample = Sample {
    commit: "2b6153d4",
    blocks: 23,
    root: "bafybeihqqrbss3k2sg7msacyuni2x3pjfhcofunnfpkbzfg3egwk3p3w4a",
    pin_ids: ["97.0", "91.0", "84.0"],
    expires: 2_211_624_000,
    assert_additions: assert_denylists,
};

/// The arguments that select the encrypted backups.
const ENCRYPTED: &str = "encrypted --encryption-key backup.key";
