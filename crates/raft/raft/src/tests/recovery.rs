//! The survivor of a permanent quorum loss.

use blockraft_types::{NodeId, Position};

use crate::error::{Error, ErrorKind};
use crate::tests::group::{COMPACTION, Group, MANY, assert_error, pass, until};
use crate::tests::list::Command;

/// A group whose members have all crashed, with entries after their stored states.
async fn crashed(planned: Group) -> Group {
    let mut group = planned.started().await;
    group.write(1, MANY).await;
    pass(COMPACTION).await;
    group.write(1, 3).await;
    for id in group.listed.clone() {
        group.crash(id).await;
    }
    group
}

async fn recover(group: &mut Group, id: u64, lost: &[u64]) -> Result<(), Error> {
    group.start_with(id, |builder| builder.force_recovery(lost.iter().copied().map(NodeId))).await
}

#[tokio::test(start_paused = true)]
async fn a_survivor_keeps_its_log_and_the_option_is_harmless_later() {
    for planned in [Group::planned(3), Group::planned(3).with_databases()] {
        let mut group = crashed(planned).await;
        for newcomer in [4, 5, 6] {
            recover(&mut group, 1, &[2, 3]).await.unwrap();
            group.add(1, newcomer).await;
            group.write(newcomer, 1).await;
            group.check().await;
            group.crash(1).await;
        }
        assert!(group[4].members().await.unwrap().voters.into_keys().eq([1, 4, 5, 6].map(NodeId)));
    }
}

/// Member 5 misses the last commands, and member 4 forgets its commit index in a restart.
#[tokio::test(start_paused = true)]
async fn the_survivor_with_the_greatest_last_entry_has_all_commands() {
    for is_compacted in [false, true] {
        let mut group = Group::of(5).await;
        group[1].transfer_leadership(NodeId(1)).await.unwrap();
        group.write(1, 3).await;
        group.check().await;
        group.isolate(5);
        group.write(4, 3).await;
        if is_compacted {
            group[4].snapshot().await.unwrap();
            until(|| group[4].stats().log_size == 0).await;
        }
        pass(COMPACTION).await;
        let last = Position { term: group[4].current_term(), index: group[4].stats().commit_index };
        for id in 1..=4 {
            group.crash(id).await;
        }
        group.start(4).await.unwrap();
        assert_eq!(group[4].stats().log_size == 0, is_compacted);
        assert_eq!(group[4].last_entry(), Some(last));
        group.reconnect(5);
        pass(30_000).await;
        assert_eq!(group[5].stats().commit_index < group[4].stats().commit_index, is_compacted);
        assert!(group[5].last_entry().unwrap() < group[4].last_entry().unwrap());
        group.shut_down(4).await;
        group.shut_down(5).await;
        recover(&mut group, 4, &[1, 2, 3, 5]).await.unwrap();
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_survives_a_power_cut_at_every_change() {
    let mut group = crashed(Group::planned(3)).await;
    let storage = group.storages[&1].clone();
    for changes in 0.. {
        group.storages.insert(1, storage.copy());
        group.storages[&1].cut_power_after(Some(changes));
        if recover(&mut group, 1, &[2, 3]).await.is_ok() {
            pass(1_500).await;
            group.nodes.remove(&1).unwrap().shutdown().await;
        }
        if group.storages[&1].awaits_power_cut() {
            return assert!(changes >= 6, "only {changes} changes");
        }
        recover(&mut group, 1, &[2, 3]).await.unwrap();
        group.check().await;
        group.crash(1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrong_list_changes_nothing() {
    let mut group = crashed(Group::planned(5)).await;
    for (id, lost, words) in [
        (1, &[][..], "name the lost members"),
        (1, &[1, 2, 3, 4, 5], "not the survivor"),
        (1, &[4, 5], "if no quorum is left"),
        (1, &[3, 4, 5], "stop member 2"),
        (1, &[2, 3, 4, 5, 7_000], "can't be a member"),
        (6, &[1, 2, 3, 4, 5], "has no group"),
    ] {
        assert_error(&recover(&mut group, id, lost).await.unwrap_err(), ErrorKind::Invalid, words);
    }
    group.started().await;
}

#[tokio::test(start_paused = true)]
async fn lost_members_that_return_do_not_harm_the_survivor() {
    for returning in [&[2][..], &[2, 3]] {
        let mut group = crashed(Group::planned(3)).await;
        for id in returning {
            group.start(*id).await.unwrap();
        }
        recover(&mut group, 1, &[2, 3]).await.unwrap();
        assert_eq!(group[2].superseded_by(), Some(NodeId(1)));
        let _still_running: Vec<_> = returning.iter().map(|id| group.nodes.remove(id)).collect();
        group.crash(1).await;
        group.start(1).await.unwrap();
        pass(20_000).await;
        group.write(1, 1).await;
        group.check().await;
    }
}

/// In a rehearsal on a copy, the real members would refuse the survivor as a clone, and it would stop.
#[tokio::test(start_paused = true)]
async fn a_survivor_dials_no_lost_member_although_it_lists_them() {
    let mut group = crashed(Group::planned(3)).await;
    assert!(!core::mem::take(&mut group.traffic.lock().dialled).is_empty());
    recover(&mut group, 1, &[2, 3]).await.unwrap();
    group.write(1, MANY).await;
    pass(COMPACTION).await;
    group.crash(1).await;
    group.start(1).await.unwrap();
    group.check().await;
    assert!(group.traffic.lock().dialled.is_empty());
}

/// A running group in which member 2 leads, and member 1 was recovered by mistake and reaches nobody.
async fn split() -> Group {
    let mut group = Group::of(3).await;
    group[2].transfer_leadership(NodeId(2)).await.unwrap();
    group.isolate(1);
    group.crash(1).await;
    recover(&mut group, 1, &[2, 3]).await.unwrap();
    group
}

#[tokio::test(start_paused = true)]
async fn an_old_majority_acknowledges_nothing_until_its_fences_are_lifted() {
    for reached in [&[2][..], &[3], &[2, 3]] {
        let mut group = split().await;
        group.write(3, 1).await;
        for id in reached {
            group.network.reconnect(NodeId(1), NodeId(*id));
        }
        for round in 0..3 {
            if round == 1 {
                group.crash(1).await;
                pass(60_000).await;
            } else if round == 2 {
                for id in [2, 3] {
                    group.crash(id).await;
                    group.start_with(id, |builder| builder.lift_fence(NodeId(4))).await.unwrap();
                }
            }
            for id in [2, 3] {
                assert_eq!(group[id].superseded_by(), reached.contains(&id).then_some(NodeId(1)));
                let errors = [
                    group[id].read(|_| ()).await.unwrap_err(),
                    group[id].append_entry(Command::Push(0)).await.unwrap_err(),
                    group[id].remove_member(NodeId(1)).await.unwrap_err(),
                ];
                let words = if reached.contains(&id) { "1 reports that this" } else { "" };
                errors.iter().for_each(|error| assert_error(error, ErrorKind::Unavailable, words));
            }
        }
        for &id in reached {
            group.shut_down(id).await;
            group.start_with(id, |builder| builder.lift_fence(NodeId(1))).await.unwrap();
            group.crash(id).await;
            group.start(id).await.unwrap();
        }
        group.write(3, 1).await;
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_lifted_fence_stays_lifted_while_the_recovered_member_runs() {
    let mut group = split().await;
    for id in [2, 3] {
        group.network.reconnect(NodeId(1), NodeId(id));
        until(|| group[id].superseded_by().is_some()).await;
    }
    for id in [2, 3] {
        group.crash(id).await;
        group.start_with(id, |builder| builder.lift_fence(NodeId(1))).await.unwrap();
    }
    group.crash(2).await;
    group.start(2).await.unwrap();
    // Without a quorum, a member that heeds the report would stop.
    group.crash(3).await;
    pass(60_000).await;
    group.start(3).await.unwrap();
    assert_eq!([2, 3].map(|id| group[id].superseded_by()), [None; 2]);
    group.crash(1).await;
    group.write(2, 1).await;
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn a_fenced_member_can_be_the_next_survivor() {
    let mut group = split().await;
    group.write(2, 1).await;
    group.network.reconnect(NodeId(1), NodeId(2));
    until(|| group[2].superseded_by().is_some()).await;
    for id in 1..=3 {
        group.crash(id).await;
    }
    recover(&mut group, 2, &[3]).await.unwrap_err();
    let files = group.storages[&2].open().0;
    let fence = files.read("fenced").unwrap();
    files.replace("fenced", b"").unwrap();
    assert_error(&group.start(2).await.unwrap_err(), ErrorKind::DataLost, "`fenced` is damaged");
    group.storages[&2].open().0.replace("fenced", &fence).unwrap();

    recover(&mut group, 2, &[1, 3]).await.unwrap();
    group.write(2, 1).await;
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn a_command_in_flight_is_not_acknowledged_after_the_report() {
    for (at, reached) in [(2, 2), (2, 3), (3, 2), (3, 3)] {
        let group = split().await;
        group.write(at, 1).await;
        // Frames take a millisecond, so the command is under way when the report arrives.
        let report = async {
            tokio::task::yield_now().await;
            group.network.reconnect(NodeId(1), NodeId(reached));
        };
        let (result, ()) = tokio::join!(group[at].append_entry(Command::Push(0)), report);
        assert!(result.is_err(), "at {at}, with a report to {reached}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_survivor_shows_committed_entries_after_a_shutdown_and_all_after_a_recovery() {
    let mut group = Group::of(3).await;
    let [leader, second, third] = group.roles();
    group.write(leader, 2).await;
    group.crash(second).await;
    group.crash(third).await;
    assert_eq!(group[leader].append_entry(Command::Push(4)).await.unwrap_err().kind(), ErrorKind::Unknown);
    group.shut_down(leader).await;
    for _ in 0..2 {
        group.start(leader).await.unwrap();
        assert_eq!(group[leader].read_stale(|list| list.numbers.clone()).await.unwrap(), [1, 2, 3]);
        assert_eq!(group[leader].stats().last_applied.0, group[leader].stats().log_size - 1);
        group.crash(leader).await;
    }
    let hint = group.storages[&leader].open().0.read("committed").unwrap();
    for at in 1..hint.len() {
        let mut damaged = hint.clone();
        damaged[at] ^= 1;
        group.storages[&leader].open().0.replace("committed", &damaged).unwrap();
        group.start(leader).await.unwrap();
        assert!(group[leader].read_stale(|list| list.numbers.is_empty()).await.unwrap());
        group.crash(leader).await;
    }
    recover(&mut group, leader, &[second, third]).await.unwrap();
    assert_eq!(group[leader].read(|list| list.numbers.clone()).await.unwrap(), [1, 2, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn replayed_entries_stay_in_the_log_until_a_snapshot_has_them() {
    let mut group = Group::of(1).await;
    group.write(1, MANY).await;
    group.shut_down(1).await;
    for _ in 0..2 {
        group.start(1).await.unwrap();
        pass(COMPACTION).await;
        group.check().await;
        group.crash(1).await;
    }
}
