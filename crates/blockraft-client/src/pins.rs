//! Garbage collection, and the code that all requests about pins, imports and references share.

use blockraft_blocks::identity_placeholder::IdentityCidPlaceholder;
use blockraft_blocks::{Cid, Multihash};
pub use blockraft_protocol::client::PinOutcome;
use blockraft_protocol::client::dag::{DagNodeId, GcPageResult, GcRunMode, UnpinnedBlockSummary};
use blockraft_protocol::client::reference::NAME_BYTES_MAX;
use blockraft_protocol::client::{Consistency, DagChange, DagOperation, DagResult, GiveUpReason};
use blockraft_types::NodeId;
use futures::future::BoxFuture;
use thiserror::Error;

use crate::client::Client;
use crate::get::GetError;
use crate::old_node::UPGRADE_NODE;
use crate::pool::{ClusterRequestError, MemberResponse, RequestKind};
use crate::unavailable::Unavailable;

/// The result of one page of a GC run: the unpinned blocks that were deleted, or only counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GcPage {
    /// The number of blocks.
    pub blocks: u64,
    /// The total size of the blocks in bytes.
    pub bytes: u64,
    /// The cursor to pass as `after` to get the next page; `None` on the last page.
    pub next: Option<Multihash>,
}

/// Why a request about pins or imports failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum DagError {
    /// No member could respond, and nothing was done. Try again later.
    #[error("no node was available to carry out the request")]
    Unavailable(#[source] Unavailable),
    /// No attempt got a response. The request may have been carried out, or may still be.
    #[error("whether the change took effect is unknown: node {node} took the request, and no outcome came back")]
    Unknown {
        /// The member that got the request.
        node: NodeId,
    },
    /// Blocks of the DAG are absent, so no block was pinned.
    #[error("{} blocks below {root} are absent, including {}: put them first", missing.len(), first(missing))]
    Incomplete {
        /// The root of the DAG that was to be pinned.
        root: Cid,
        /// Absent blocks, nearest to the root first; possibly not all.
        missing: Vec<Cid>,
    },
    /// The cluster refused to set the pin or to change the reference.
    #[error("{reason}")]
    Impossible {
        /// The reason, as the node reports it.
        reason: String,
    },
    /// GC deleted nothing, because an open import may need any block, or a DAG is being pinned. Also returned during a
    /// catalog audit [alarm](crate::CatalogAudit::alarm).
    #[error("blocks are being imported or pinned: garbage collection can run once that has finished")]
    HeldByImport,
    /// Too many imports are open.
    #[error("too many imports are open; retry when some have finished or expired")]
    TooManyImports,
    /// The import has expired. The blocks that it protected may have been garbage-collected since: put them again.
    #[error("the import has expired: blocks that it relied on may have been garbage collected")]
    ImportExpired,
    /// The reference doesn't have the expected target, and was not changed. Read the reference again.
    #[error("the reference was changed meanwhile")]
    ReferenceDiffers,
    /// The name is too long.
    #[error("a name of {bytes} bytes is too long: the limit is {NAME_BYTES_MAX}")]
    NameTooLong {
        /// The length of the name in bytes.
        bytes: usize,
    },
    /// Nothing was done, because a member isn't known to run a release that supports the request.
    #[error("node {node} isn't known to run a release that supports the request: upgrade the node, or start it")]
    MemberTooOld {
        /// The member that may run an older release.
        node: NodeId,
    },
    /// The node runs an older release that doesn't support the request.
    #[error("node {node} {UPGRADE_NODE}")]
    TooOld {
        /// The member that got the request.
        node: NodeId,
    },
    /// The cluster permanently refuses the request.
    #[error("node {node} refuses: {reason}")]
    Refused {
        /// The member that got the request.
        node: NodeId,
        /// The reason.
        reason: GiveUpReason,
    },
    /// The node's response isn't a valid result for the request.
    #[error("node {node} sent a response that this release doesn't recognise")]
    Unexpected {
        /// The member that got the request.
        node: NodeId,
    },
}

impl Client {
    /// Runs GC on one page of the block listing, starting after `after`: deletes the unpinned blocks or only counts
    /// them, depending on `purpose`.
    ///
    /// **All blocks without a pin are deleted**, even a block that was put a moment ago. The exception is blocks that
    /// an open [import](Self::open_import) put or found. Only the client `admin` may remove blocks.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn collect(&self, after: Option<Multihash>, purpose: GcRunMode) -> Result<GcPage, DagError> {
        let operation = DagOperation::Collect { after, limit: PAGE, purpose };
        match self.ask_dag(operation).await? {
            MemberResponse { result: DagResult::Collected { blocks, bytes, next }, node } => {
                // Reject a cursor that doesn't advance, or the listing would never end.
                let advances = next.is_none_or(|next| after.is_none_or(|after| after < next));
                advances.then_some(GcPage { blocks, bytes, next }).ok_or(DagError::Unexpected { node })
            }
            MemberResponse { result: DagResult::HeldByImport, .. } => Err(DagError::HeldByImport),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    /// Runs GC on one page of the block listing like [`collect`](Self::collect), and also counts the unpinned blocks
    /// that it doesn't delete.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn sweep(&self, after: Option<Multihash>) -> Result<GcPageResult, DagError> {
        match self.ask_dag(DagOperation::Sweep { after }).await? {
            // Reject a cursor that doesn't advance, or the listing would never end.
            MemberResponse { result: DagResult::Swept(sweep), .. } if sweep.next.is_none() || after < sweep.next => {
                Ok(sweep)
            }
            MemberResponse { result: DagResult::HeldByImport, .. } => Err(DagError::HeldByImport),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    /// Counts unpinned blocks on a page of the listing that starts after `after`, and those that continuous GC would
    /// delete.
    ///
    /// The settings in the response are those of the node that responded.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn survey(&self, after: Option<Multihash>) -> Result<UnpinnedBlockSummary, DagError> {
        match self.ask_dag(DagOperation::Survey { after, limit: PAGE }).await? {
            MemberResponse { result: DagResult::Surveyed(survey), node } => {
                // Reject a cursor that doesn't advance, or the listing would never end.
                let advances = survey.next.is_none_or(|next| after.is_none_or(|after| after < next));
                advances.then_some(survey).ok_or(DagError::Unexpected { node })
            }
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    /// Returns the CID of a root from a pin listing. An identity CID is listed as a placeholder block, so that block is
    /// fetched to recover the CID.
    pub(crate) async fn pinned_cid(&self, root: DagNodeId) -> Result<Cid, DagError> {
        if !IdentityCidPlaceholder::marks(root.codec) {
            return Ok(cid(&root));
        }
        let block = Box::pin(self.get(root.multihash, Consistency::default())).await.map_err(|error| match error {
            GetError::Unavailable(unavailable) => DagError::Unavailable(unavailable),
            GetError::Refused { node, reason } => DagError::Refused { node, reason },
        })?;
        Ok(block
            .and_then(|block| IdentityCidPlaceholder::identity_cid(&block, root.codec))
            .unwrap_or_else(|| cid(&root)))
    }

    pub(crate) fn ask_dag(
        &self,
        operation: DagOperation,
    ) -> BoxFuture<'_, Result<MemberResponse<DagResult>, DagError>> {
        Box::pin(async move {
            let effect = match &operation {
                // Send GC deletions as writes, which aren't retried after an unknown outcome: a duplicate that is
                // applied late could delete blocks that were put in between.
                DagOperation::Sweep { .. } | DagOperation::Collect { purpose: GcRunMode::Remove, .. } => {
                    RequestKind::Write
                }
                DagOperation::Pins { .. }
                | DagOperation::NamedPins { .. }
                | DagOperation::SearchPins(..)
                | DagOperation::Reference { .. }
                | DagOperation::References { .. }
                | DagOperation::KeptVersions(_)
                | DagOperation::Owners { .. }
                | DagOperation::OwnerGarbage(_)
                | DagOperation::Imports
                | DagOperation::Cover { .. }
                | DagOperation::Survey { .. }
                | DagOperation::Collect { .. } => RequestKind::Read,
                _ => RequestKind::Repeatable,
            };
            map_response(self.pool.ask(&operation, effect, &mut self.pool.attempts()).await)
        })
    }

    /// Applies a change exactly once, through any node that responds.
    pub(crate) async fn change(&self, change: DagChange) -> Result<MemberResponse<DagResult>, DagError> {
        let operation = |request_id| DagOperation::InSession { turn: request_id, change: Box::new(change.clone()) };
        let mut attempts = self.pool.attempts();
        let response = map_response(Box::pin(self.pool.write(&[], operation, &mut attempts)).await);
        match (response, attempts.unknown()) {
            // Report an unknown outcome despite the refusal: an earlier attempt whose response was lost may still be
            // carried out.
            (Err(DagError::MemberTooOld { .. }), Some(node)) => Err(DagError::Unknown { node }),
            (response, _) => response,
        }
    }
}

fn map_response(
    asked: Result<MemberResponse<DagResult>, ClusterRequestError>,
) -> Result<MemberResponse<DagResult>, DagError> {
    match asked.map_err(failure)? {
        MemberResponse { result: DagResult::MemberTooOld { node }, .. } => Err(DagError::MemberTooOld { node }),
        response => Ok(response),
    }
}

pub(crate) fn failure(error: ClusterRequestError) -> DagError {
    match error {
        ClusterRequestError::Unavailable(unavailable) => DagError::Unavailable(unavailable),
        ClusterRequestError::Unknown { node } => DagError::Unknown { node },
        ClusterRequestError::Refused { node, reason: GiveUpReason::Malformed } => DagError::TooOld { node },
        ClusterRequestError::Refused { node, reason } => DagError::Refused { node, reason },
        ClusterRequestError::TooLarge(_) => unreachable!("DAG requests are far below the size limit"),
    }
}

pub(crate) const fn cid(dag_node: &DagNodeId) -> Cid {
    Cid::v1(IdentityCidPlaceholder::unmarked(dag_node.codec), dag_node.multihash)
}

fn first(missing: &[Cid]) -> String {
    missing.first().map_or_else(|| "none".to_owned(), ToString::to_string)
}

/// The maximum number of blocks that one GC or survey request examines.
const PAGE: u32 = 1_000;
