//! The checks of what the archives have since release 0.6.0: replicated records of IPNS keys and of clients.
//!
//! The key `removed` was removed, and `before` was renamed to `renamed`. Member 2 issued the clients `kept` and `revoked`,
//! and the latter is revoked. `clients.txt` lists the clients.

use std::fs;

use blockraft_node::swarm::SwarmErrorKind;
use blockraft_server::Server;
use serde_json::{Value, json};

use crate::harness::{TEST_TIMEOUT, run_in, wait_until};
use crate::released_volumes::Archive;
use crate::released_volumes::denylists_and_keys::{open_members_with_keys, restore_encrypted_backup};
use crate::released_volumes::sample::Sample;

/// The values in which the archives differ.
pub(super) struct SampleWithRecords {
    pub(super) sample: Sample,
    /// The peer ID of the IPNS key `removed`.
    pub(super) removed_key: &'static str,
    /// The peer ID of the IPNS key `renamed`.
    pub(super) renamed_key: &'static str,
    /// The fingerprint of the key of the client `kept`.
    pub(super) kept_key: &'static str,
    /// The fingerprint of the key of the client `revoked`.
    pub(super) revoked_key: &'static str,
    /// The path of a pack that a backup needs.
    pub(super) pack: &'static str,
}

impl SampleWithRecords {
    pub(super) fn assert_members_keep_their_state(&self) {
        let archive = Archive::unpack(self.sample.commit);
        for volume in ["m1", "m2", "m3"] {
            assert_eq!(clients(&archive, volume), archive.text("clients.txt"), "{volume}");
        }
        let servers = open_members_with_keys(&self.sample, &archive);
        for server in &servers {
            self.assert_key_changes_are_known(&archive, server);
        }
        let revoked = archive.run("lost-key ls --json --client client").objects();
        let revoked: Value = revoked.iter().map(|key| json!([key["key"], key["holder"]])).collect();
        assert_eq!(revoked, json!([[self.revoked_key, "client revoked"]]));
        self.sample.assert_members_accept_changes(&archive, servers);
    }

    pub(super) fn assert_records_update_a_members_files(&self) {
        let archive = Archive::unpack(self.sample.commit);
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
        wait_until("updating the keys", TEST_TIMEOUT, has_keys);
        let has_text =
            |file: &str, expected: &str| fs::read_to_string(archive.path(file)).is_ok_and(|text| text == expected);
        wait_until("copying the client records", TEST_TIMEOUT, || has_text("m3/issued/cluster.txt", &client_records));
        wait_until("copying the revoked key", TEST_TIMEOUT, || has_text("m3/node/lost-keys", &revoked_keys));
        assert_eq!(clients(&archive, "m3"), archive.text("clients.txt"));

        // Only the volume of member 2 has this client's certificate.
        let revoked = archive.run("lost-key add kept --json --client client").objects();
        assert_eq!(revoked, [json!({ "key": self.kept_key, "holder": "client kept", "outcome": "refused" })]);
        archive.stop(servers);
    }

    pub(super) fn assert_encrypted_backup_restores_no_client(&self) {
        let archive = Archive::unpack(self.sample.commit);
        let server = restore_encrypted_backup(&self.sample, &archive);
        assert_eq!(clients(&archive, "restored"), "admin\n");
        archive.stop(vec![server]);
    }

    /// The negative control.
    pub(super) fn assert_a_lost_key_and_a_damaged_backup_are_found(&self) {
        let archive = Archive::unpack(self.sample.commit);
        let pack = archive.path(self.pack);
        let mut bytes = fs::read(&pack).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(pack, bytes).unwrap();
        let verified = run_in(archive.dir.path(), &["backup", "verify", "backups", "--json"], b"");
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
    fn assert_key_changes_are_known(&self, archive: &Archive, server: &Server) {
        let swarm = server.node().swarm().unwrap();
        archive.runtime.block_on(async {
            assert_eq!(swarm.remove_key("removed").await.unwrap().peer_id, self.removed_key);
            assert_eq!(swarm.rename_key("before", "renamed").await.unwrap().peer_id, self.renamed_key);
            assert_eq!(swarm.remove_key("unknown").await.unwrap_err().kind, SwarmErrorKind::Absent);
        });
    }
}

/// The clients that a volume knows, in the form of `clients.txt`.
fn clients(archive: &Archive, volume: &str) -> String {
    let listed = archive.run(&format!("client list --json --ca {volume}")).objects();
    listed.iter().flat_map(|client| [client["name"].as_str().unwrap(), "\n"]).collect()
}
