//! The volumes, backups, checkpoints and restore points that release 0.5.0 stored in `tests/released/2b6153d4.tar.xz`.

use crate::released_volumes::Archive;
use crate::released_volumes::denylists_and_keys::{assert_denylists, open_members_with_keys, restore_encrypted_backup};
use crate::released_volumes::sample::Sample;

#[test]
fn the_volumes_of_2b6153d4_keep_their_state_denylists_keys_and_bucket() {
    let archive = Archive::unpack(SAMPLE.commit);
    SAMPLE.assert_members_accept_changes(&archive, open_members_with_keys(&SAMPLE, &archive));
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
    let server = restore_encrypted_backup(&SAMPLE, &archive);
    archive.stop(vec![server]);
}

const SAMPLE: Sample = Sample {
    commit: "2b6153d4",
    blocks: 23,
    root: "bafybeihqqrbss3k2sg7msacyuni2x3pjfhcofunnfpkbzfg3egwk3p3w4a",
    pin_ids: ["97.0", "91.0", "84.0"],
    expires: 2_211_624_000,
    assert_additions: assert_denylists,
};
