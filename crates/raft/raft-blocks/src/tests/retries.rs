//! The calls for many blocks take effect at most once, and their errors deny no effect.

use blockraft_raft::{ErrorKind, NodeId};

use crate::calls::BlockNode;
use crate::cid_command::CidCommand;
use crate::error::BlockError;
use crate::log_entries::{ENTRY_COMMANDS_MAX, in_entries};
use crate::tests::group::{Group, assert_says, pass};
use crate::tests::store::{Store, cid, data};

#[tokio::test(start_paused = true)]
async fn a_delete_whose_reply_is_late_or_lost_does_not_delete_a_later_put() {
    for (silence, expected) in [(12_000, Ok(1)), (45_000, Err(ErrorKind::Unknown))] {
        let group = Group::of(3, 1).await;
        let leader = group[1].current_leader().unwrap().0;
        let deaf = leader % 3 + 1;
        let others = || (1..=3).filter(|id| *id != deaf).map(NodeId);
        group[deaf].put("the member has caught up").await.unwrap();
        others().for_each(|id| group.network.cut(id, NodeId(deaf)));
        let second_client = async {
            pass(1_000).await;
            assert_eq!(group[leader].put_many([(cid(0), data(0))]).await.unwrap(), 1, "the delete has taken effect");
            pass(silence).await;
            others().for_each(|id| group.network.heal(id, NodeId(deaf)));
        };
        let (deleted, ()) = tokio::join!(group[deaf].delete_many([cid(0)]), second_client);
        assert_eq!(deleted.map_err(|error| kind(&error)), expected);
        pass(5_000).await;
        assert_eq!(group[deaf].get(&cid(0)).await.unwrap(), Some(data(0)));
    }
}

#[tokio::test(start_paused = true)]
async fn an_error_waits_for_the_other_entries_and_tells_of_their_effect() {
    let mut group = Group::of(1, 0).await;
    let node = group[1].clone();
    group.shut_down(1).await;
    let stopped = node.stopped().await;
    for (changes, expected) in [(0, ErrorKind::Stopped), (7, ErrorKind::Unknown)] {
        let commands = (0..=ENTRY_COMMANDS_MAX).map(|_| Ok(CidCommand::<Store>::delete(cid(0))));
        let submit = |entry: Vec<_>| {
            let result = if entry.len() == 1 { Ok(changes) } else { Err(stopped.clone().into()) };
            async move {
                pass(if result.is_ok() { 100 } else { 1 }).await;
                result
            }
        };
        let error = in_entries(commands, submit).await.unwrap_err();
        assert_eq!(kind(&error), expected);
        assert_says(&error, if changes == 0 { "shut down" } else { "made 7 of its changes" });
    }
}

#[cfg(mutations)]
#[test]
fn each_injected_bug_of_retries_is_caught() {
    let bugs: [(&str, fn()); 3] = [
        ("UnknownEntryRepeated", a_delete_whose_reply_is_late_or_lost_does_not_delete_a_later_put),
        ("EntryInDoubtGivenUpEarly", a_delete_whose_reply_is_late_or_lost_does_not_delete_a_later_put),
        ("PartialEffectDenied", an_error_waits_for_the_other_entries_and_tells_of_their_effect),
    ];
    for (bug, test) in bugs {
        crate::mutations::choose(Some(bug));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {bug}");
    }
}

fn kind(error: &BlockError) -> ErrorKind {
    let BlockError::Raft(error) = error else { panic!("{error}") };
    error.kind()
}
