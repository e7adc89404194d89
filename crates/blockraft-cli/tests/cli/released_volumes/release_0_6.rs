//! The volumes, backups, checkpoints and restore points that release 0.6.0 stored in `tests/released/eb1c6fc1.tar.xz`.

use crate::released_volumes::denylists_and_keys::assert_denylists;
use crate::released_volumes::replicated_records::SampleWithRecords;
use crate::released_volumes::sample::Sample;

#[test]
fn the_volumes_of_eb1c6fc1_keep_their_state_denylists_keys_clients_and_bucket() {
    RELEASE.assert_members_keep_their_state();
}

#[test]
fn the_records_of_eb1c6fc1_bring_a_members_key_and_client_files_up_to_date() {
    RELEASE.assert_records_update_a_members_files();
}

#[test]
fn the_newest_backup_and_checkpoint_of_eb1c6fc1_restore_its_final_state() {
    RELEASE.sample.assert_newest_restore_the_final_state();
}

#[test]
fn the_older_backups_checkpoint_and_restore_points_of_eb1c6fc1_restore_earlier_states() {
    RELEASE.sample.assert_earlier_states(&[
        ("backups --id 20270104T173627Z-85bca38d", 22, 8),
        ("encrypted --encryption-key backup.key --id 20270104T173627Z-78d6d289 --with-keys", 22, 8),
        ("bucket/cold --id 20270104T173626Z-00000000", 22, 8),
        ("bucket/cold --at 2027-01-04T17:36:17Z", 15, 4),
    ]);
}

#[test]
fn the_encrypted_backup_of_eb1c6fc1_restores_its_final_state_and_keys_but_no_client() {
    RELEASE.assert_encrypted_backup_restores_no_client();
}

/// The negative control.
#[test]
fn a_key_that_all_volumes_of_eb1c6fc1_have_lost_and_a_damaged_backup_are_found() {
    RELEASE.assert_a_lost_key_and_a_damaged_backup_are_found();
}

const RELEASE: SampleWithRecords = SampleWithRecords {
    sample: Sample {
        commit: "eb1c6fc1",
        blocks: 23,
        root: "bafybeidfxbgr4uqocny33c2efe52rvd42fx2flvd63awsgnfducpps74te",
        pin_ids: ["94.0", "89.0", "83.0"],
        expires: 2_211_624_000,
        assert_additions: assert_denylists,
    },
    removed_key: "12D3KooWJTMUNUDLWP7u3xzys8x3M8yyRbNAmcbyAehKrKvkmaSC",
    renamed_key: "12D3KooWCFvHjuCt2cTNkpMFQcHciipyv6jtRNvjR7Rzw6V7uZCf",
    kept_key: "cbef66b689c9f0743fdbf3b2ec3ae969b903e25462b47547d2e84b1d49222bc5",
    revoked_key: "0c996540ad68b5247d5c221819b6293cf5db6cc449a527a762b37de59feabb9d",
    pack: "backups/packs/a1ff42d4ec46e6b092d53ed2a952193a.car",
};
