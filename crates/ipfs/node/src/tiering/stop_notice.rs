//! Stop notices: a voter records in the catalog that it is stopping, and withdraws the notice after its restart. The
//! leader refuses writes while the stopping voters would break the quorum.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::tiering::{CommandPosition, RestorePointHistoryChange, TieringChange, TieringCommand};
use tokio::time::{sleep, timeout};

use crate::peers::proposer::BatchProposer;
use crate::peers::stop_gate::{ends_quorum, history};
use crate::read::reader::BlockReader;
use crate::tiering::host::commit;
use crate::write::writer::CommandWriter;

/// Records this node's stop notice. Returns once this node has applied the notice, or the notices of enough other
/// voters to break the quorum, or after `time_max`.
pub(crate) async fn record_stop(writer: &CommandWriter, reader: &BlockReader, time_max: Duration) {
    let is_voter = reader.driver.memberships().borrow().membership.is_voter(reader.driver.node());
    let needless = async {
        while is_voter && history(&reader.rows).is_some_and(|it| !ends_quorum(&it, &reader.driver)) {
            sleep(PAUSE).await;
        }
    };
    let record = async {
        while set_stopping(writer, reader, true).await.is_none() {
            sleep(PAUSE).await;
        }
    };
    tokio::select! {
        biased;
        () = needless => {}
        _ = timeout(time_max, record) => {}
    }
}

/// Withdraws the stop notice that this node recorded before its restart. Never returns, because the notice may appear
/// in the local catalog only later.
pub(crate) async fn record_return(writer: CommandWriter, reader: BlockReader, proposer: Arc<BatchProposer>) {
    loop {
        // Called only for its side effect: it updates the time since which `QuorumShutdownGate` has been refusing
        // writes. Proposals normally do that, but a follower proposes nothing, so it would keep the time of an earlier
        // shutdown.
        drop(proposer.refusal_before_stop());
        let history = history(&reader.rows);
        if history.is_some_and(|it| it.is_stopping(reader.driver.node())) && !writer.is_admission_closed() {
            set_stopping(&writer, &reader, false).await;
        }
        sleep(if history.is_some() { 10 * PAUSE } else { 50 * PAUSE }).await;
    }
}

async fn set_stopping(writer: &CommandWriter, reader: &BlockReader, is_stopping: bool) -> Option<CommandPosition> {
    let change = TieringChange::History(RestorePointHistoryChange::SetStopping(reader.driver.node(), is_stopping));
    let tier = reader.rows.tier().ok()?.value?.id;
    commit(writer, reader, TieringCommand { tier, change }).await.ok()?
}

const PAUSE: Duration = Duration::from_millis(20);
