//! Groups that are created, moved and deleted on hosts that crash and lose messages, in virtual time.
//!
//! A run has five hosts with real directories, and members in memory with random priorities. It checks that:
//!
//! - all members of a group apply the same commands, and none of another group;
//! - every acknowledged command is there at the end;
//! - a deleted member never starts again, although the hosts keep trying;
//! - after the faults, every group accepts writes, and a member of its highest priority becomes and stays the leader;
//! - after a forced recovery, the removed members are fenced, whatever the survivor's host knows about theirs.

mod ledger;
mod operator;
mod recovery;
mod run_state;

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_raft::internal::ScopedTasks;
use blockraft_test_inputs::{replay_hint, rounds, seeds, sized};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::tests::simulation::operator::Operator;
use crate::tests::simulation::recovery::recover_by_force;
use crate::tests::simulation::run_state::{RunState, Sabotage};

#[test]
fn groups_survive_faults_while_they_are_created_moved_and_deleted() {
    let events =
        ["created", "moved", "returned", "deleted", "refused", "crashes", "acknowledged", "restores", "fenced"];
    let default_seeds = 0..rounds(8, 100);
    let seeds = seeds(default_seeds.clone());
    let may_end_early = sized(seeds == default_seeds, false);
    let mut totals = BTreeMap::<&str, u64>::new();
    for seed in seeds.clone() {
        if may_end_early && seed >= 3 && events.iter().all(|event| totals.contains_key(event)) {
            break;
        }
        let counts = run(seed, None).unwrap_or_else(|failure| panic!("{failure}\n{}", replay_hint(seed)));
        for (event, count) in counts.into_iter().filter(|(event, _)| *event != "trace") {
            *totals.entry(event).or_default() += count;
        }
    }
    println!("{seeds:?}: {totals:?}");
    for event in events {
        assert!(seeds.end - seeds.start < 8 || totals.contains_key(event), "no run has counted `{event}`");
    }
}

/// In this run, a member loses the description of a snapshot that its source has dropped.
#[test]
fn a_member_catches_up_promptly_when_its_source_has_a_new_snapshot() {
    assert_eq!(run(319_984_222, None).map(drop), Ok(()));
}

#[cfg(mutations)]
#[test]
fn a_removal_that_a_host_hides_is_caught() {
    crate::mutations::choose(Some("HostRefusalHidesRemoval"));
    assert!((0..20).any(|seed| run(seed, None).is_err_and(|failure| failure.contains("isn't fenced"))));
}

#[test]
fn a_seed_gives_the_same_run() {
    assert_eq!(run(3, None), run(3, None));
}

#[test]
fn each_check_fails_when_it_should() {
    for (sabotage, expected) in [
        (Sabotage::LoseTombstones, "has started again"),
        (Sabotage::IgnorePriorities, "preferred leader"),
        (Sabotage::LoseStorages, "applies"),
        (Sabotage::AcknowledgeEarly, "has lost"),
    ] {
        let is_found = |seed| run(seed, Some(sabotage)).is_err_and(|failure| failure.contains(expected));
        assert!((0..20).any(is_found), "{sabotage:?}");
    }
}

/// Returns the counts of what has happened, or the first violation.
fn run(seed: u64, sabotage: Option<Sabotage>) -> Result<BTreeMap<&'static str, u64>, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(ScopedTasks::run(|tasks| async move {
        let (failures, mut failed) = mpsc::unbounded_channel();
        let simulation = Arc::new(RunState::new(seed, sabotage, tasks, failures));
        simulation.start_hosts_and_faults();
        let (running, mut ended) = mpsc::channel::<()>(1);
        for group in GROUPS {
            let operator = Operator::new(&simulation, group);
            let running = running.clone();
            simulation.tasks.spawn(async move {
                operator.run().await;
                drop(running);
            });
        }
        drop(running);
        let operations = async {
            ended.recv().await;
            recover_by_force(&simulation, simulation.pick(&GROUPS)).await
        };
        tokio::select! {
            biased;
            Some(failure) = failed.recv() => Err(format!("{failure}\n{}", simulation.describe())),
            ended = timeout(RUN_TIME_MAX, operations) => match ended {
                Ok(Ok(())) => Ok(simulation.counts()),
                Ok(Err(failure)) => Err(format!("{failure}\n{}", simulation.describe())),
                Err(_) => Err(format!("an operation never ended\n{}", simulation.describe())),
            },
        }
    }))
}

const GROUPS: [&str; 3] = ["a", "b", "c"];

const RUN_TIME_MAX: Duration = Duration::from_secs(600);
