//! Reports how much data the learners still have to copy.

use std::time::Duration;

use blockraft_client::internal::reports::of_leader;
use blockraft_protocol::client::{Connection, MemberKind, MemberStatus};
use tokio::time::sleep;

use crate::connection::ConnectionArguments;
use crate::output::Output;
use crate::size;

/// Periodically prints how much data the learners still have to copy, until `waiting` completes.
pub(super) async fn report_during<T>(
    waiting: impl Future<Output = T>,
    connection: &ConnectionArguments,
    output: &Output,
) -> T {
    tokio::select! {
        done = waiting => done,
        done = Box::pin(report(connection, output)) => done,
    }
}

/// Prints the learners' copying progress every `REPORT_PERIOD`. Never returns.
async fn report<T>(connection: &ConnectionArguments, output: &Output) -> T {
    loop {
        sleep(REPORT_PERIOD).await;
        // Skip this progress report if connecting fails: the command's main request reports such errors.
        let Ok(client) = connection.connect().await else { continue };
        let nodes = client.status_all().await;
        client.close().await;
        let members = of_leader(&nodes).into_iter().flat_map(|group| &group.members);
        members.filter_map(sentence).for_each(|sentence| output.remark(sentence));
    }
}

fn sentence(member: &MemberStatus) -> Option<String> {
    let is_copying = member.kind == MemberKind::Learner && member.connection == Connection::Up;
    let bytes = member.payload_lag_bytes.filter(|bytes| is_copying && *bytes > 0)?;
    Some(format!("node {} is copying data: at most {} to go", member.node, size::human(bytes)))
}

const REPORT_PERIOD: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use blockraft_types::NodeId;

    use super::{Connection, MemberKind, MemberStatus, sentence};

    #[test]
    fn only_a_connected_learner_that_lacks_data_is_reported() {
        let learner = MemberStatus {
            node: NodeId(4),
            kind: MemberKind::Learner,
            connection: Connection::Up,
            address: None,
            match_index: None,
            payload_lag_bytes: Some(1 << 20),
        };
        assert_eq!(sentence(&learner).unwrap(), "node 4 is copying data: at most 1.0 MiB to go");
        for other in [
            MemberStatus { kind: MemberKind::Voter, ..learner },
            MemberStatus { connection: Connection::Down, ..learner },
            MemberStatus { payload_lag_bytes: Some(0), ..learner },
        ] {
            assert_eq!(sentence(&other), None);
        }
    }
}
