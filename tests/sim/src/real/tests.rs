//! Negative controls for the checks around real nodes, in a cluster without faults or clients.

use core::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use blockraft_blocks::{HashCode, Multihash, VouchedBlock, VouchedStore};
use blockraft_catalog::Outcome;
use blockraft_node::internal::simulation::TaskId;
use blockraft_node::{StopReason, WriteError};
use blockraft_node_core::member::forwarding::BatchOutcome;
use blockraft_node_core::member::write_machine::CommandOutcome;
use blockraft_types::{LogIndex, Position, Term};
use bytes::Bytes;
use tracing::warn;

use crate::catch_up::{NEW, fair, leader};
use crate::client_operation::ClientOperation;
use crate::event_queue::EventKind;
use crate::invariant::Invariant;
use crate::node_index::node_at;
use crate::real::blocks::CheckedStore;
use crate::real::host::Host;
use crate::replica_checks::check_bounds;
use crate::run::await_shutdowns;
use crate::simulation::Simulation;
use crate::trace::Lines;

#[test]
fn a_lost_write_does_not_hide_a_duplicate() {
    // Two clients delete the same block. The first request is lost, and the second one is submitted `times` times.
    let submit = |at_leader: bool, times: usize, is_traced: bool| {
        violation(|simulation, leader| {
            let name = Multihash::of(HashCode::Sha2_256, b"a block");
            for _ in 0..2 {
                simulation.env.oracle.requested(&ClientOperation::Delete(name, None));
            }
            let host = simulation.members[if at_leader { leader } else { follower(leader) }].host().unwrap();
            let Host { boot, node, process, .. } = host;
            process.spawn(async move {
                if is_traced {
                    boot.env(|env| env.oracle.origins.requested(TaskId::current()));
                }
                for _ in 0..times {
                    node.delete(name).await.unwrap();
                }
            });
        })
    };
    for at_leader in [true, false] {
        assert_eq!(submit(at_leader, 1, true), None);
        assert_eq!(submit(at_leader, 2, true), Some(Invariant::AtMostOnce));
        assert_eq!(submit(at_leader, 2, false), None, "the counts alone find two entries for two requests");
    }
}

#[test]
fn the_gc_checker_learns_what_a_node_had_applied_when_it_selected_garbage() {
    let seen = Rc::new(Cell::new(None));
    let noted = Rc::clone(&seen);
    let invariant = in_task(|Host { boot, node, .. }| async move {
        node.collect(None, 1).await.unwrap();
        noted.set(boot.env(|env| {
            let (last, _) = env.oracle.links(LogIndex(u64::MAX)).pop().unwrap();
            (last.index, env.oracle.origins.selected_at(last, 0))
        }));
    });
    let (collected_at, selected_at) = seen.get().unwrap();
    assert!(selected_at.is_some_and(|index| index > LogIndex::ZERO && index < collected_at), "{selected_at:?}");
    assert_eq!(invariant, None);
}

#[test]
fn a_node_that_forgets_a_high_water_mark_is_a_violation() {
    let learns = |further_terms: u64| {
        violation(|simulation, leader| {
            let mut learnt = simulation.members[follower(leader)].running.as_ref().unwrap().endpoint.learnt.lock();
            let mark = learnt.get_mut(&node_at(leader)).unwrap();
            assert_eq!(Some(mark.term), simulation.env.leading[leader], "the mark follows the leader's messages");
            mark.term.0 += further_terms;
        })
    };
    assert_eq!(learns(0), None);
    assert_eq!(learns(1), Some(Invariant::BehindItsPastIsSilent));
}

#[test]
fn a_leader_without_the_committed_entries_is_a_violation() {
    let leads = |node_index: usize| {
        violation(|simulation, _| {
            simulation.env.leading[node_index] = Some(Term(99));
            simulation.env.check_leader(node_index);
            simulation.env.leading[node_index] = None;
        })
    };
    assert_eq!(leads(0), None);
    assert_eq!(leads(NEW), Some(Invariant::LeaderCompleteness));
}

#[test]
fn a_logged_alarm_or_a_refused_payload_is_a_violation() {
    let logs = |log: fn()| in_task(move |_| async move { log() });
    assert_eq!(logs(|| warn!(target: DRIVER, alarm = %"CommitStalled", "alarmed")), None);
    assert_eq!(logs(|| warn!(target: DRIVER, alarm = %"Other", "alarmed")), Some(Invariant::NoAlarm));
    assert_eq!(logs(|| warn!(target: DRIVER, "unreadable_range")), Some(Invariant::NoAlarm));
    assert_eq!(logs(|| warn!(target: DRIVER, "foreign_body")), Some(Invariant::RightBytes));
    assert_eq!(logs(|| warn!(target: "blockraft_node::peers::inbox", "refused_payload")), Some(Invariant::RightBytes));
}

#[test]
fn a_node_that_stops_without_a_fault_is_a_violation() {
    let stops = |reason| {
        violation(|simulation, node_index| {
            simulation.env.after(
                0,
                node_index,
                simulation.members[node_index].boot(),
                EventKind::Exit(Box::new(Ok(reason))),
            );
        })
    };
    assert_eq!(stops(StopReason::Shutdown), None);
    assert_eq!(stops(StopReason::Cancelled), Some(Invariant::NoPanic));
}

#[test]
fn healing_waits_for_a_requested_shutdown_and_one_that_never_ends_is_a_violation() {
    let shuts_down = |is_stuck: bool| {
        Simulation::simulate(1, fair(), Lines::Dropped, |mut simulation| {
            let node_index = leader(&mut simulation).unwrap();
            let running = simulation.members[node_index].running.as_mut().unwrap();
            running.terminate();
            if is_stuck {
                running.process.pause();
            }
            await_shutdowns(&mut simulation)
                .map(|()| simulation.members[node_index].is_up())
                .map_err(|violation| violation.invariant)
        })
    };
    assert_eq!(shuts_down(false), Ok(false));
    assert_eq!(shuts_down(true), Err(Invariant::Progress));
}

#[test]
fn storing_other_bytes_than_a_block_names_is_a_violation() {
    let stores = |bytes: &'static [u8]| {
        violation(|simulation, node_index| {
            let running = simulation.members[node_index].running.as_ref().unwrap();
            let store = CheckedStore(Arc::clone(&running.observer));
            let name = Multihash::of(HashCode::Sha2_256, b"right");
            let block = VouchedBlock::under_other_checksum(name, Bytes::from_static(bytes));
            running.process.spawn(async move { store.put_vouched(&[block]).await });
        })
    };
    assert_eq!(stores(b"right"), None);
    assert_eq!(stores(b"wrong"), Some(Invariant::RightBytes));
}

#[test]
fn a_queue_above_its_limit_is_a_violation() {
    let exceeds = |excess| {
        violation(|simulation, node_index| {
            let mut status = simulation.members[node_index].host().unwrap().node.status();
            status.exchange.puts = status.exchange.bounds.puts_max + excess;
            check_bounds(&mut simulation.env, node_index, &status.driver, &status.exchange);
        })
    };
    assert_eq!(exceeds(0), None);
    assert_eq!(exceeds(1), Some(Invariant::Bounds));
}

#[test]
fn a_response_with_the_outcome_of_another_command_is_a_violation() {
    let fails = |error| violation(|simulation, _| _ = simulation.env.end_of_write(Err(error)));
    let too_short = BatchOutcome::Committed { position: Position::ZERO, outcomes: Vec::new() }.of_command(0);
    let CommandOutcome::Unknown { reason } = too_short else { unreachable!("the response has no outcome") };
    assert_eq!(fails(WriteError::Unknown { reason: "the write is still in progress" }), None);
    assert_eq!(fails(WriteError::Unknown { reason }), Some(Invariant::WritesAreTrue));
    assert_eq!(fails(WriteError::RequestIdTaken { outcome: Outcome::Deleted }), Some(Invariant::WritesAreTrue));
}

/// The invariant that is violated when `task` runs in the leader's process.
pub(super) fn in_task<F: Future<Output = ()> + 'static>(task: impl FnOnce(Host) -> F) -> Option<Invariant> {
    violation(|simulation, leader| {
        let host = simulation.members[leader].host().unwrap();
        host.process.spawn(task(host.clone()));
    })
}

/// The invariant that is violated soon after `act`, which gets a settled cluster and the index of its leader.
fn violation(act: impl FnOnce(&mut Simulation, usize)) -> Option<Invariant> {
    Simulation::simulate(1, fair(), Lines::Dropped, |mut simulation| {
        let leader = leader(&mut simulation).unwrap();
        simulation.run(simulation.env.now + SETTLE_MICROS, |_| false).unwrap();
        act(&mut simulation, leader);
        simulation.run(simulation.env.now + SETTLE_MICROS, |_| false).err().map(|violation| violation.invariant)
    })
}

const fn follower(leader: usize) -> usize {
    (leader + 1) % 3
}

/// Longer than the time between two inspections of a node.
const SETTLE_MICROS: u64 = 300_000;

const DRIVER: &str = "blockraft_driver";
