//! Transfers leadership.

use std::time::Duration;

use blockraft_protocol::client::{InspectionRequest, InspectionResult, LeaderTransfer, LeaderTransferRefusal};
use blockraft_types::NodeId;
use thiserror::Error;
use tokio::time::{Instant, sleep};

use crate::client::Client;
use crate::inspection::InspectStorageError;
use crate::old_node::UPGRADE_NODE;
use crate::status::furthest;
use crate::unavailable::MemberFailureKind;

/// Why a leadership transfer failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum LeadershipTransferError {
    /// The leader refused the transfer, or the target wasn't elected.
    #[error(transparent)]
    Refused(LeaderTransferRefusal),
    /// The client isn't the administrator.
    #[error("only the client `admin` may transfer leadership")]
    Forbidden,
    /// The leader runs an older release that doesn't support leadership transfers.
    #[error("the leader, node {leader}, {UPGRADE_NODE}")]
    OldRelease {
        /// The leader that got the request.
        leader: NodeId,
    },
    /// No leader accepted the request in time.
    #[error("the cluster has no leader, or this client can't reach it")]
    NoLeader,
    /// The response was lost, so the leader may have changed.
    #[error("the outcome is unknown: the leader, node {leader}, didn't respond")]
    Unknown {
        /// The leader that got the request.
        leader: NodeId,
    },
}

impl Client {
    /// Makes the voter `to` the leader, or else the most up-to-date other voter, and returns once it leads. Only the
    /// client named `admin` may do this, and it must be able to reach the current leader.
    ///
    /// Cancellation: the leader may still change.
    ///
    /// # Errors
    ///
    /// [`LeadershipTransferError`].
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<LeaderTransfer, LeadershipTransferError> {
        let time_max = self.pool.options.request_time_max;
        let deadline = Instant::now() + time_max;
        loop {
            let nodes = self.status_all().await;
            if let Some(leader) = furthest(&nodes).and_then(|status| status.groups.first()?.leader)
                && nodes.iter().any(|(member, status)| member.node == leader && status.is_ok())
            {
                match self.inspect(leader, InspectionRequest::TransferLeadership(to), time_max).await {
                    Ok(InspectionResult::Leadership(Err(LeaderTransferRefusal::NotLeader)))
                    | Err(
                        InspectStorageError::UnknownNode
                        | InspectStorageError::Unavailable(MemberFailureKind::Refused(_)),
                    ) => {}
                    Ok(InspectionResult::Leadership(result)) => {
                        return result.map_err(LeadershipTransferError::Refused);
                    }
                    Err(InspectStorageError::Forbidden) => return Err(LeadershipTransferError::Forbidden),
                    Err(InspectStorageError::OldRelease) => return Err(LeadershipTransferError::OldRelease { leader }),
                    // Report an unknown outcome instead of retrying: without a target, a retry could move leadership a
                    // second time.
                    Ok(_) | Err(InspectStorageError::Unavailable(_) | InspectStorageError::Failed { .. }) => {
                        return Err(LeadershipTransferError::Unknown { leader });
                    }
                }
            }
            if Instant::now() >= deadline {
                return Err(LeadershipTransferError::NoLeader);
            }
            sleep(PAUSE).await;
        }
    }
}

/// The pause between two attempts to find the leader for a leadership transfer.
const PAUSE: Duration = Duration::from_millis(200);
