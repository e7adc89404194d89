//! Clusters in bad states: all front ends give the same verdict, and the printed advice leads to a healthy cluster.
//!
//! Each row is here for a printed command. `tests/cluster/advice.rs` tests the choice of the step, in virtual time.

#![expect(clippy::panic, reason = "advice that can't be followed fails the test")]

mod advice;
mod cluster;
mod faults;
mod front_ends;

use self::advice::{follow, is_outdated};
use self::cluster::Cluster;
use self::front_ends::{Expected, agreed_verdict, assert_consequences};

/// Each row is a test: its name, the cluster, the fault, and what the front ends must report.
macro_rules! bad_states {
    ($($name:ident: $form:ident, $fault:ident => $verdict:literal, $tolerates:literal, $problem:literal, $unready:expr;)*) => {
        $(#[test]
        fn $name() {
            let expected = Expected { verdict: $verdict, tolerates: $tolerates, problem: $problem, unready: &$unready };
            let mut cluster = Cluster::$form();
            faults::$fault(&mut cluster);
            diagnose_and_repair(&mut cluster, &expected);
        })*
    };
}

bad_states! {
    a_follower_is_down: by_init, kill_follower => "degraded", 0, "node 3 does not respond", [];
    a_member_hangs: by_init, pause_member => "degraded", 0, "node 3 does not respond", [];
    a_member_is_lost: by_init, lose_member => "degraded", 0, "node 3 does not respond", [];
    a_majority_is_down: by_init, kill_majority => "no quorum", 0, "too few voters respond", [1];
    a_majority_is_lost: by_init, lose_majority => "no quorum", 0, "too few voters respond", [1];
    a_removed_majority_returns: by_init, return_removed => "degraded", 0, "node 2 was removed", [2, 3];
    a_volume_is_lost: by_secret, wipe_member => "degraded", 0, "node 3 runs on an empty volume", [];
    a_volume_is_not_mounted: by_secret, unmount_member => "degraded", 0, "node 3 runs on an empty volume", [];
    a_majority_is_not_mounted: by_secret, unmount_majority => "no quorum", 0, "too few voters respond", [1];
    a_disk_is_full: by_init, fill_disk => "degraded", 0, "node 3 cannot write: its disk is full", [3];
    a_block_is_lost: by_init, damage_all_copies => "degraded", 0, "node 1 finds no good copy of 1 block", [];
    a_catalog_differs: by_init, drop_catalog_row => "degraded", 1, "the members' catalogs are inconsistent: that of node 3", [];
    the_bucket_fails: by_init, break_bucket => "degraded", 1, "the bucket needs attention: it fails", [];
    the_bucket_awaits_adoption: by_init, recover_with_bucket => "degraded", 0, "the bucket needs attention: it keeps", [];
    the_cluster_is_replaced: by_init, take_over => "degraded", 0, "this cluster was replaced", [1, 2, 3];
}

fn diagnose_and_repair(cluster: &mut Cluster, expected: &Expected) {
    let mut verdict = agreed_verdict(cluster, |verdict| expected.matches(verdict));
    assert_consequences(cluster, &verdict, expected.unready);
    let mut followed = Vec::new();
    while let Some(step) = verdict.next_step {
        assert!(followed.len() < STEPS_MAX, "the advice leads nowhere: {followed:#?}");
        follow(cluster, &step);
        verdict = agreed_verdict(cluster, |verdict| {
            verdict.next_step.as_ref().is_none_or(|next| *next != step && !is_outdated(cluster, next))
        });
        followed.push(step);
    }
    assert_eq!(verdict.state, "healthy");
    assert_consequences(cluster, &verdict, &[]);
}

/// Nodes that start pass through several states, each with its own step.
const STEPS_MAX: usize = 10;
