//! Asking one node about its own storage: health, scrub and bucket.

use std::time::Duration;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_protocol::client::{
    BucketStatus, CatalogAudit, CatalogAuditScope, GiveUpReason, InspectionRequest, InspectionResult, MemberReport,
    NodeHealth, Refusal, Response, ScrubCursor, ScrubPage, SettingStatus,
};
use blockraft_types::NodeId;
use thiserror::Error;
use tokio::time::timeout;

use crate::client::Client;
use crate::old_node::UPGRADE_NODE;
use crate::unavailable::MemberFailureKind;

/// Why a request about a node's storage failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum InspectStorageError {
    /// The client doesn't know the node.
    #[error("the node is not in the client's member list")]
    UnknownNode,
    /// The node runs an older release that doesn't support the request.
    #[error("the node {UPGRADE_NODE}")]
    OldRelease,
    /// Only the administrator may make this request.
    #[error("only the client `admin` may send this request")]
    Forbidden,
    /// The node gave no usable response. The request is safe to repeat.
    #[error(transparent)]
    Unavailable(#[from] MemberFailureKind),
    /// The node tried and failed. The request is safe to repeat.
    #[error("{cause}")]
    Failed {
        /// The node's error message.
        cause: String,
    },
}

impl Client {
    /// The health of one node's disk and copies; no other node is asked.
    ///
    /// # Errors
    ///
    /// [`InspectStorageError`], after [`connect_time_max`](crate::ClientOptions::connect_time_max) at the latest.
    pub async fn health_of(&self, node: NodeId) -> Result<NodeHealth, InspectStorageError> {
        match self.inspect(node, InspectionRequest::Health, self.pool.options.connect_time_max).await? {
            InspectionResult::Health(health) => Ok(health),
            _ => Err(MemberFailureKind::Malformed.into()),
        }
    }

    /// The status of the bucket according to one node's catalog, which may be behind. Needs no quorum; no other node is
    /// asked.
    ///
    /// # Errors
    ///
    /// As [`health_of`](Self::health_of).
    pub async fn bucket_status_of(&self, node: NodeId) -> Result<BucketStatus, InspectStorageError> {
        match self.inspect(node, InspectionRequest::Bucket, self.pool.options.connect_time_max).await? {
            InspectionResult::Bucket(status) => Ok(*status),
            _ => Err(MemberFailureKind::Malformed.into()),
        }
    }

    /// Runs one scrub step: makes a node verify the hashes of the next page of its stored blocks, and repair the
    /// damaged ones from other members. Only the client `admin` may call this.
    ///
    /// `cursor` is `None` at first, then the `next` of that node's previous page. A pass ends when the caller requests
    /// no further step.
    ///
    /// # Errors
    ///
    /// [`InspectStorageError`], at the latest a minute after [`request_time_max`](crate::ClientOptions::request_time_max).
    pub async fn scrub(&self, node: NodeId, cursor: Option<ScrubCursor>) -> Result<ScrubPage, InspectStorageError> {
        let time_max = self.pool.options.request_time_max.saturating_add(REPAIRS_TIME);
        // Reject a cursor that doesn't advance, or the pass would never end.
        let advances = |next: ScrubCursor| cursor.and_then(|cursor| cursor.after) != next.after;
        match self.inspect(node, InspectionRequest::Scrub(cursor), time_max).await? {
            InspectionResult::Scrubbed(page) if page.next.is_none_or(advances) => Ok(page),
            InspectionResult::Failed(cause) => Err(InspectStorageError::Failed { cause }),
            _ => Err(MemberFailureKind::Malformed.into()),
        }
    }

    /// Makes a node start a comparison of all members' catalogs. Only the client `admin` may call this.
    ///
    /// # Errors
    ///
    /// [`InspectStorageError`].
    pub async fn begin_catalog_audit(
        &self,
        node: NodeId,
        scope: CatalogAuditScope,
    ) -> Result<CatalogAudit, InspectStorageError> {
        audit_in(self.inspect(node, InspectionRequest::Audit(Some(scope)), self.pool.options.request_time_max).await?)
    }

    /// The latest comparison of the members' catalogs, as far as one node knows it.
    ///
    /// # Errors
    ///
    /// As [`health_of`](Self::health_of).
    pub async fn catalog_audit_of(&self, node: NodeId) -> Result<CatalogAudit, InspectStorageError> {
        audit_in(self.inspect(node, InspectionRequest::Audit(None), self.pool.options.connect_time_max).await?)
    }

    /// Whether the latest value of a cluster-wide setting is in force at one node.
    ///
    /// # Errors
    ///
    /// As [`health_of`](Self::health_of).
    #[doc(hidden)]
    pub async fn setting_status_of(&self, node: NodeId, key: &str) -> Result<SettingStatus, InspectStorageError> {
        let request = InspectionRequest::Setting(Multihash::of(HashCode::Sha2_256, key.as_bytes()));
        match self.inspect(node, request, self.pool.options.connect_time_max).await? {
            InspectionResult::Setting(status) => Ok(status),
            _ => Err(MemberFailureKind::Malformed.into()),
        }
    }

    pub(crate) async fn report_of(&self, node: NodeId) -> Result<MemberReport, InspectStorageError> {
        match self.inspect(node, InspectionRequest::Report, self.pool.options.connect_time_max).await? {
            InspectionResult::Report(report) => Ok(*report),
            _ => Err(MemberFailureKind::Malformed.into()),
        }
    }

    pub(crate) async fn inspect(
        &self,
        node: NodeId,
        request: InspectionRequest,
        time_max: Duration,
    ) -> Result<InspectionResult, InspectStorageError> {
        let slot = self.pool.known_members.slot(node).ok_or(InspectStorageError::UnknownNode)?;
        let (head, tail) = request.encode().map_err(|_| MemberFailureKind::Malformed)?.into_parts();
        let asking = async {
            let link = slot.link(self.pool.options.connect_time_max).await?;
            link.request(head, tail).await.map_err(|_| link.silence())
        };
        let (head, tail) = timeout(time_max, asking).await.unwrap_or(Err(MemberFailureKind::NoResponse))?;
        InspectionResult::decode_parts(head.clone(), tail.clone()).map_err(|_| {
            match Response::decode_parts(head, tail) {
                Ok(Response::Refused(Refusal::GiveUp { reason: GiveUpReason::Malformed })) => {
                    InspectStorageError::OldRelease
                }
                Ok(Response::Refused(Refusal::GiveUp { reason: GiveUpReason::Forbidden })) => {
                    InspectStorageError::Forbidden
                }
                Ok(Response::Refused(refusal)) => MemberFailureKind::Refused(refusal).into(),
                Ok(Response::Success { .. }) | Err(_) => MemberFailureKind::Malformed.into(),
            }
        })
    }
}

fn audit_in(result: InspectionResult) -> Result<CatalogAudit, InspectStorageError> {
    match result {
        InspectionResult::Audit(audit) => Ok(audit),
        InspectionResult::Failed(cause) => Err(InspectStorageError::Failed { cause }),
        _ => Err(MemberFailureKind::Malformed.into()),
    }
}

/// The extra timeout for one scrub step, whose repairs may wait for block copies that no member has.
const REPAIRS_TIME: Duration = Duration::from_secs(60);
