//! Requests addressed to one particular node: health checks, scrub steps, bucket status and leadership transfer.

use blockraft_blocks::Multihash;
use blockraft_types::NodeId;
use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

use crate::client::audit::{CatalogAudit, CatalogAuditScope};
use crate::client::bucket::BucketStatus;
use crate::client::cluster_time::ClusterTime;
use crate::client::health::NodeHealth;
use crate::client::leadership::{LeaderTransfer, LeaderTransferRefusal};
use crate::client::limits::BLOCKS_MAX;
use crate::client::report::MemberReport;

/// A request that only the node that receives it can serve.
///
/// The order of the variants is part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum InspectionRequest {
    /// Asks for the node's health.
    Health,
    /// Checks and repairs the node's next batch of block copies, starting after the cursor, or at the beginning for
    /// `None`. Administrators only.
    Scrub(Option<ScrubCursor>),
    /// Asks for the bucket's status according to the node's local catalog, which may be stale: no read index is
    /// obtained.
    Bucket,
    /// Asks why the node has just reported this block as unreadable, or, for `None`, why it has just refused a request
    /// as [unreadable](crate::client::RetryElsewhereReason::Unreadable). Those responses have no field for a cause.
    BucketFailure(Option<Multihash>),
    /// Asks for the result of the latest catalog audit, which compares the members' catalogs. If a scope is given
    /// (administrators only), starts a new audit first.
    Audit(Option<CatalogAuditScope>),
    /// Asks for the cluster's time.
    Time,
    /// Asks for the node's `MemberReport`, from which the cluster's health is assessed.
    Report,
    /// Asks the leader to transfer leadership to this voter, or for `None` to the most suitable voter. Administrators
    /// only.
    TransferLeadership(Option<NodeId>),
    /// Asks whether the node's HTTP server trusts loopback clients: whether, without a token, they get access that
    /// remote clients don't. Clients of release 0.7.0 send this; the response is always `false`.
    TrustsLoopback,
    /// Asks whether the node has applied the latest value of a cluster-wide setting, identified by the SHA2-256 hash of
    /// its key.
    Setting(Multihash),
}

/// The response to an [`InspectionRequest`].
///
/// The order of the variants is part of the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum InspectionResult {
    /// The node's health.
    Health(NodeHealth),
    /// The result of a step of a scrub.
    Scrubbed(ScrubPage),
    /// The cause of a failure; see [`failed`](Self::failed).
    Failed(#[serde(deserialize_with = "bounded::text::<_, CAUSE_BYTES_MAX>")] String),
    /// The status of the bucket.
    Bucket(Box<BucketStatus>),
    /// The bucket error that caused the failed read; empty if the read failed for another reason, or the node no longer
    /// remembers it. See [`bucket_failure`](Self::bucket_failure).
    BucketFailure(#[serde(deserialize_with = "bounded::text::<_, CAUSE_BYTES_MAX>")] String),
    /// The latest comparison of the members' catalogs.
    Audit(CatalogAudit),
    /// The cluster's time; `None` unless the node knows the clocks of a majority of the voters.
    Time(Option<ClusterTime>),
    /// The node's report, from which the cluster's health is assessed.
    Report(Box<MemberReport>),
    /// The result of a leadership transfer.
    Leadership(Result<LeaderTransfer, LeaderTransferRefusal>),
    /// Whether HTTP clients on the loopback interface need no token.
    TrustsLoopback(bool),
    /// Whether a cluster-wide setting is in force.
    Setting(SettingStatus),
}

/// Whether the latest value of a cluster-wide setting is in force at a node.
///
/// The order of the variants is part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SettingStatus {
    /// The setting's latest value is in effect on the node.
    InForce,
    /// The node is still loading the setting's latest value.
    Loading,
    /// The node can't read or use the setting's latest value.
    Unusable,
    /// The node couldn't confirm that its value of the setting is the latest.
    Unconfirmed,
}

impl InspectionResult {
    /// Creates a `Failed` response, truncating `cause` to the length limit.
    #[must_use]
    pub fn failed(cause: &str) -> Self {
        Self::Failed(shortened(cause))
    }

    /// Creates a `BucketFailure` response, truncating `cause` to the length limit.
    #[must_use]
    pub fn bucket_failure(cause: &str) -> Self {
        Self::BucketFailure(shortened(cause))
    }
}

/// The result of a step of a scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ScrubPage {
    /// The number of blocks checked in this step.
    pub checked: u64,
    /// The number of bad copies that were repaired.
    pub repaired: u64,
    /// The blocks that still have no good copy at the node, at most [`BLOCKS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
    pub unrepairable: Vec<Multihash>,
    /// The cursor for the next step; `None` at the end.
    pub next: Option<ScrubCursor>,
}

/// The progress of an on-demand scrub. The client sends it with each step, since the node keeps no state between steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ScrubCursor {
    /// When this pass of the scrub began, by the node's clock, in seconds since 1970.
    pub begun: u64,
    /// The number of blocks checked so far.
    pub checked: u64,
    /// The last checked block.
    pub after: Option<Multihash>,
}

/// Truncates an error message so that it fits into a response.
pub(super) fn shortened(cause: &str) -> String {
    cause.chars().take(CAUSE_BYTES_MAX / 4).collect()
}

pub(super) const CAUSE_BYTES_MAX: usize = 2_048;
