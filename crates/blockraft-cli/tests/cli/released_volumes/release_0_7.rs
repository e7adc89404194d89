//! The volumes, backups, checkpoints and restore points that release 0.7.0 stored in `tests/released/fb72db49.tar.xz`.

use crate::released_volumes::denylists_and_keys::assert_denylists;
use crate::released_volumes::replicated_records::SampleWithRecords;
use crate::released_volumes::sample::Sample;

#[test]
fn the_volumes_of_fb72db49_keep_their_state_denylists_keys_clients_and_bucket() {
    RELEASE.assert_members_keep_their_state();
}

#[test]
fn the_records_of_fb72db49_bring_a_members_key_and_client_files_up_to_date() {
    RELEASE.assert_records_update_a_members_files();
}

#[test]
fn the_newest_backup_and_checkpoint_of_fb72db49_restore_its_final_state() {
    RELEASE.sample.assert_newest_restore_the_final_state();
}

#[test]
fn the_older_backups_checkpoint_and_restore_points_of_fb72db49_restore_earlier_states() {
    RELEASE.sample.assert_earlier_states(&[
        ("backups --id 20270108T140118Z-ea50e535", 22, 8),
        ("encrypted --encryption-key backup.key --id 20270108T140119Z-23db1cff --with-keys", 22, 8),
        ("bucket/cold --id 20270108T140118Z-00000000", 22, 8),
        ("bucket/cold --at 2027-01-08T14:00:50Z", 0, 0),
    ]);
}

#[test]
fn the_encrypted_backup_of_fb72db49_restores_its_final_state_and_keys_but_no_client() {
    RELEASE.assert_encrypted_backup_restores_no_client();
}

/// The negative control.
#[test]
fn a_key_that_all_volumes_of_fb72db49_have_lost_and_a_damaged_backup_are_found() {
    RELEASE.assert_a_lost_key_and_a_damaged_backup_are_found();
}

const RELEASE: SampleWithRecords = SampleWithRecords {
    sample: Sample {
        commit: "fb72db49",
        blocks: 23,
        root: "bafybeibdw7wkpo2gniyxan6r4njb5khep53fmaeaznob5fqsjaovwjgueu",
        pin_ids: ["111.0", "105.0", "99.0"],
        expires: 2_211_624_000,
        assert_additions: assert_denylists,
    },
    removed_key: "12D3KooWRGuQ43fidNZFXVFrpZjvv2v6G1mizMceqkBLDowECVft",
    renamed_key: "12D3KooWLS5CZvb3vREp87zrZFE7TPxJyy3GdF6EkCDuC9KQ1NH1",
    kept_key: "21c9b445c9a6ee31ac4f9e8ca6cd3eec22a7a548ff0f1f823114d0d088cb71ac",
    revoked_key: "5da6245c5d40183bed2a24c4239d1dc0c37fb849d27199afb086ef840cdb2749",
    pack: "backups/packs/77e3b035ecfa2916bc77123c0a1b03b7.car",
};
