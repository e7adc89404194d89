//! The requests with which a backup reads a cluster.

use blockraft_protocol::client::{DUMP_BYTES_MAX, DumpOperation, DumpResult, Response};
use blockraft_types::frames::EncodeError;
use blockraft_types::frames::frame::Frame;
use blockraft_types::{NodeId, Position};
use bytes::Bytes;

use crate::client::Client;
use crate::pins::{DagError, failure};
use crate::pool::{ClusterRequestError, RequestKind};
use crate::typed_request::{DecodedResponse, TypedRequest};

impl Client {
    /// Sends one request of a backup, as `blockraft_server::backup::ClusterBackupSource` does. Only the client `admin` may
    /// call this.
    ///
    /// Returns the node that responded. The client may fail over to another node at any time, and pages from different
    /// nodes must not be combined.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn dump(&self, operation: &DumpOperation) -> Result<(NodeId, DumpResult), DagError> {
        match self.pool.ask(operation, RequestKind::Read, &mut self.pool.attempts()).await {
            Ok(response) => Ok((response.node, response.result)),
            Err(ClusterRequestError::TooLarge(error)) => Err(DagError::Impossible { reason: error.to_string() }),
            Err(error) => Err(failure(error)),
        }
    }

    /// As [`dump`](Self::dump), with a single attempt at one node. `None` if the node refuses or doesn't respond.
    pub async fn dump_at(&self, node: NodeId, operation: &DumpOperation) -> Option<DumpResult> {
        let slot = self.pool.known_members.slot(node)?;
        slot.link(self.pool.options.connect_time_max).await.ok()?;
        self.pool.attempt(&slot, operation, RequestKind::Read, self.pool.attempts().deadline()).await.ok()
    }
}

impl TypedRequest for DumpOperation {
    type Output = DumpResult;

    fn encode(&self, _position: Position) -> Result<Frame, EncodeError> {
        self.encode()
    }

    fn response_bytes(&self) -> u64 {
        match self {
            Self::Blocks { blocks, .. } => blocks.iter().map(|(_, length)| u64::from(*length)).sum(),
            Self::Page { .. } => DUMP_BYTES_MAX,
            _ => 0,
        }
    }

    fn read(&self, head: Bytes, tail: Bytes) -> Option<DecodedResponse<DumpResult>> {
        let Ok(result) = DumpResult::decode_parts(head.clone(), tail.clone()) else {
            let Response::Refused(refusal) = Response::decode_parts(head, tail).ok()? else { return None };
            return Some(DecodedResponse::Refused(refusal));
        };
        let fits = match (self, &result) {
            (Self::Blocks { blocks, .. }, DumpResult::Blocks(copies)) => blocks.len() == copies.len(),
            (Self::Page { .. }, DumpResult::Page(_)) | (Self::Page { .. } | Self::Close { .. }, DumpResult::Closed) => {
                true
            }
            _ => false,
        };
        fits.then_some(DecodedResponse::Success { position: Position::ZERO, result })
    }

    fn is_status(&self) -> bool {
        false
    }
}
