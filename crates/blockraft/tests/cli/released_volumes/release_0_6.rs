//! The volumes, backups, checkpoints and restore points that release 0.6.0 stored in `tests/released/eb1c6fc1.tar.xz`.
//!
//! The archive adds replicated records of IPNS keys and of clients. The key `removed` was removed, and `before` was renamed
//! to `renamed`. Member 2 issued the clients `kept` and `revoked`, and the latter is revoked. `clients.txt` lists the clients.

use std::fs;

use blockraft_node::swarm::SwarmErrorKind;
use blockraft_server::Server;
use serde_json::{Value, json};

use crate::harness::{PATIENCE, run_in, wait_until};
use crate::released_volumes::Archive;
use crate::released_volumes::denylists_and_keys::{
    assert_denylists, assert_members_keep_their_keys, restore_encrypted_backup,
};
use crate::released_volumes::sample::Sample;

#[test]
fn the_volumes_of_eb1c6fc1_keep_their_state_denylists_keys_clients_and_bucket() {
    let archive = Archive::unpack(SAMPLE.commit);
    for volume in ["m1", "m2", "m3"] {
        assert_eq!(clients(&archive, volume), archive.text("clients.txt"), "{volume}");
    }
    let servers = archive.start_members();
    assert_members_keep_their_keys(&archive, &servers);
    for server in &servers {
        assert_key_changes_are_known(&archive, server);
    }
    let revoked = archive.run("lost-key ls --json --client client").objects();
    let revoked: Value = revoked.iter().map(|key| json!([key["key"], key["holder"]])).collect();
    assert_eq!(revoked, json!([[REVOKED_KEY, "client revoked"]]));
    SAMPLE.assert_members_keep_their_state(&archive, servers);
}

#[test]
fn the_records_of_eb1c6fc1_bring_a_members_key_and_client_files_up_to_date() {
    let archive = Archive::unpack(SAMPLE.commit);
    let client_records = archive.text("m3/issued/cluster.txt");
    let revoked_keys = archive.text("m3/node/lost-keys");
    for file in ["m3/issued/cluster.txt", "m3/node/lost-keys", "m3/node/swarm/keys/site"] {
        fs::remove_file(archive.path(file)).unwrap();
    }
    let keys = archive.path("m3/node/swarm/keys");
    fs::rename(keys.join("renamed"), keys.join("before")).unwrap();
    assert_eq!(clients(&archive, "m3"), "admin\n");

    let servers = archive.start_members();
    let has_keys = || archive.run("key ls --client client").text() == archive.text("keys.txt");
    wait_until("updating the keys", PATIENCE, has_keys);
    let has_text =
        |file: &str, expected: &str| fs::read_to_string(archive.path(file)).is_ok_and(|text| text == expected);
    wait_until("copying the client records", PATIENCE, || has_text("m3/issued/cluster.txt", &client_records));
    wait_until("copying the revoked key", PATIENCE, || has_text("m3/node/lost-keys", &revoked_keys));
    assert_eq!(clients(&archive, "m3"), archive.text("clients.txt"));

    // Only the volume of member 2 has this client's certificate.
    let revoked = archive.run("lost-key add kept --json --client client").objects();
    assert_eq!(revoked, [json!({ "key": KEPT_KEY, "holder": "client kept", "outcome": "refused" })]);
    archive.stop(servers);
}

#[test]
fn the_newest_backup_and_checkpoint_of_eb1c6fc1_restore_its_final_state() {
    SAMPLE.assert_newest_restore_the_final_state();
}

#[test]
fn the_older_backups_checkpoint_and_restore_points_of_eb1c6fc1_restore_earlier_states() {
    SAMPLE.assert_earlier_states(&[
        ("backups --id 20270104T173627Z-85bca38d", 22, 8),
        ("encrypted --encryption-key backup.key --id 20270104T173627Z-78d6d289 --with-keys", 22, 8),
        ("bucket/cold --id 20270104T173626Z-00000000", 22, 8),
        ("bucket/cold --at 2027-01-04T17:36:17Z", 15, 4),
    ]);
}

#[test]
fn the_encrypted_backup_of_eb1c6fc1_restores_its_final_state_and_keys_but_no_client() {
    let archive = Archive::unpack(SAMPLE.commit);
    let server = restore_encrypted_backup(&SAMPLE, &archive);
    assert_eq!(clients(&archive, "restored"), "admin\n");
    archive.stop(vec![server]);
}

/// The negative control.
#[test]
fn a_key_that_all_volumes_of_eb1c6fc1_have_lost_and_a_damaged_backup_are_found() {
    let archive = Archive::unpack(SAMPLE.commit);
    let pack = archive.path("backups/packs/a1ff42d4ec46e6b092d53ed2a952193a.car");
    let mut bytes = fs::read(&pack).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(pack, bytes).unwrap();
    let verified = run_in(archive.folder.path(), &["backup", "verify", "backups", "--json"], b"");
    assert_eq!(verified.code, 1, "{}", verified.stderr);
    assert!(verified.objects().iter().any(|backup| backup["restorable"] == false), "{}", verified.text());

    for volume in ["m1", "m2", "m3"] {
        fs::remove_file(archive.path(format!("{volume}/node/swarm/keys/renamed"))).unwrap();
    }
    let servers = archive.start_members();
    let listed = archive.run("key ls --client client");
    let recorded = archive.text("keys.txt");
    let missing = Vec::from_iter(recorded.lines().filter(|key| !listed.text().contains(key)));
    assert!(matches!(missing[..], [key] if key.contains("  renamed  ")), "{}", listed.text());
    archive.stop(servers);
}

/// Repeating a removal or a rename succeeds only if the node has the record of the first one.
fn assert_key_changes_are_known(archive: &Archive, server: &Server) {
    let swarm = server.node().swarm().unwrap();
    archive.runtime.block_on(async {
        assert_eq!(swarm.remove_key("removed").await.unwrap().peer_id, REMOVED_KEY);
        assert_eq!(swarm.rename_key("before", "renamed").await.unwrap().peer_id, RENAMED_KEY);
        assert_eq!(swarm.remove_key("unknown").await.unwrap_err().kind, SwarmErrorKind::Absent);
    });
}

/// The clients that a volume knows, in the form of `clients.txt`.
fn clients(archive: &Archive, volume: &str) -> String {
    let listed = archive.run(&format!("client list --json --ca {volume}")).objects();
    listed.iter().flat_map(|client| [client["name"].as_str().unwrap(), "\n"]).collect()
}

const SAMPLE: Sample = Sample {
    commit: "eb1c6fc1",
    blocks: 23,
    root: "bafybeidfxbgr4uqocny33c2efe52rvd42fx2flvd63awsgnfducpps74te",
    pin_ids: ["94.0", "89.0", "83.0"],
    expires: 2_211_624_000,
    assert_additions: assert_denylists,
};

/// The IPNS keys, as peer IDs.
const REMOVED_KEY: &str = "12D3KooWJTMUNUDLWP7u3xzys8x3M8yyRbNAmcbyAehKrKvkmaSC";
const RENAMED_KEY: &str = "12D3KooWCFvHjuCt2cTNkpMFQcHciipyv6jtRNvjR7Rzw6V7uZCf";

/// The fingerprints of the clients' keys.
const KEPT_KEY: &str = "cbef66b689c9f0743fdbf3b2ec3ae969b903e25462b47547d2e84b1d49222bc5";
const REVOKED_KEY: &str = "0c996540ad68b5247d5c221819b6293cf5db6cc449a527a762b37de59feabb9d";
