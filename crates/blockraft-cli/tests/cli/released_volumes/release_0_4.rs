//! The volumes, backups, checkpoints and restore points that release 0.4.0 stored in `tests/released/6716dd11.tar.xz`.

use crate::released_volumes::Archive;
use crate::released_volumes::sample::Sample;

#[test]
fn the_volumes_of_6716dd11_keep_their_state_and_bucket() {
    let archive = Archive::unpack(SAMPLE.commit);
    let servers = archive.open_two_then_the_third(|server| SAMPLE.assert_final_state(&archive, server, "client"));
    SAMPLE.assert_members_accept_changes(&archive, servers);
}

#[test]
fn the_newest_backup_and_checkpoint_of_6716dd11_restore_its_final_state() {
    SAMPLE.assert_newest_restore_the_final_state();
}

#[test]
fn the_older_backup_checkpoint_and_restore_points_of_6716dd11_restore_earlier_states() {
    SAMPLE.assert_earlier_states(&[
        ("backups --id 20270102T024140Z-bfce67d8", 15, 4),
        ("bucket/cold --id 20270102T024140Z-00000000", 15, 4),
        ("bucket/cold --at 2027-01-02T02:41:34Z", 10, 3),
        ("bucket/cold --at 2027-01-02T02:41:33Z", 6, 2),
    ]);
}

const SAMPLE: Sample = Sample {
    commit: "6716dd11",
    blocks: 16,
    root: "bafybeieir5jvclk5hpxlk4wgkwp43gtrlkopuzyvlqwhy2kga5au6kmogi",
    pin_ids: ["96.0", "86.0", "75.0"],
    expires: 2_211_624_000,
    assert_additions: |_, _, _| {},
};
