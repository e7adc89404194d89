//! How long a running group remembers request ids.

use core::time::Duration;
use std::io;

use blockraft_transport::Network;
use blockraft_types::{LogIndex, NodeId};
use tokio::time::advance;

use crate::app::App;
use crate::node::RaftNode;
use crate::requests::deduplicated::Deduplicated;
use crate::requests::horizon::RetentionHorizon;
use crate::requests::request::{Request, RequestError};
use crate::snapshot::{Snapshot, SnapshotReader};
use crate::storage::memory::MemoryStorage;
use crate::tests::group::{pass, soon};
use crate::tests::list::{Command, List};

#[tokio::test(start_paused = true)]
async fn an_id_outlasts_any_number_of_others_for_a_minute_also_in_a_wrapper_and_after_a_restart() {
    let storage = MemoryStorage::new();
    let request = |id: u64| Request::new(id.to_le_bytes(), Command::Push(id));
    let node = start(&storage).await;
    for first in (0..101_000).step_by(1_000) {
        node.append_entries((first..first + 1_000).map(request)).await.unwrap();
    }
    node.snapshot().await.unwrap();
    soon(node.shutdown()).await;

    let node = start(&storage).await;
    pass(59_000).await;
    assert_eq!(node.append_entry(request(101_000)).await.unwrap(), Ok(101_001));
    assert_eq!(node.append_entry(request(0)).await.unwrap(), Ok(1));
    pass(3_000).await;
    assert_eq!(node.append_entry(request(101_001)).await.unwrap(), Ok(101_002));
    let late = Request::since(0, 0_u64.to_le_bytes(), Command::Push(0));
    assert_eq!(node.append_entry(late).await.unwrap(), Err(RequestError::Expired));
}

#[tokio::test(start_paused = true)]
async fn the_retention_time_is_a_minute_or_six_request_timeouts() {
    for (timeout, retention) in [(1, 60), (20, 120)] {
        let mut horizon = RetentionHorizon::new(Duration::from_secs(timeout));
        for second in 0..200 {
            horizon.advance(LogIndex(second + 1));
            assert_eq!(horizon.index(), LogIndex((second + 1).saturating_sub(retention)));
            advance(Duration::from_secs(1)).await;
        }
    }
}

#[cfg(mutations)]
#[test]
fn each_injected_bug_of_the_retention_is_caught() {
    use crate::requests::history::tests as history;
    use crate::tests::requests;

    let in_a_group = an_id_outlasts_any_number_of_others_for_a_minute_also_in_a_wrapper_and_after_a_restart;
    let bugs: [(&str, fn()); 7] = [
        ("RecentIdEvicted", in_a_group),
        ("HorizonStandsStill", in_a_group),
        ("HorizonIgnoresTime", the_retention_time_is_a_minute_or_six_request_timeouts),
        ("IdsTimedInProtocol1", history::protocol_1_forgets_by_count_alone),
        ("IdsUnlimited", history::a_full_history_refuses_new_ids_until_one_is_old_enough),
        (
            "IdLimitWithinBatchIgnored",
            history::a_request_waits_for_earlier_ones_that_may_fill_the_history_or_expire_its_mark,
        ),
        (
            "OldRequestRowsKeepFormat1",
            requests::the_first_request_of_protocol_2_brings_snapshots_and_rows_into_format_2,
        ),
    ];
    for (bug, test) in bugs {
        crate::mutations::choose(Some(bug));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {bug}");
    }
}

async fn start(storage: &MemoryStorage) -> RaftNode<Wrapper> {
    let builder = RaftNode::builder(NodeId(1), Wrapper(Deduplicated::new(List::default()))).members("1=a:1");
    builder.in_memory(storage).transport(Network::new()).bootstrap().start().await.unwrap()
}

/// Forwards only the methods that an application must have.
struct Wrapper(Deduplicated<List>);

impl App for Wrapper {
    type Command = Request<Command>;
    type Reply = Result<usize, RequestError>;

    fn apply(&mut self, request: Self::Command) -> Self::Reply {
        self.0.apply(request)
    }

    fn snapshot(&self) -> Snapshot {
        self.0.snapshot()
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0.restore(snapshot)
    }
}
