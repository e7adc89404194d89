//! Requests with the types of their responses.

use blockraft_protocol::client::{
    DagOperation, DagRequest, DagResponse, DagResult, Operation, OperationResult, Refusal, Request, Response,
    UnverifiedBlock,
};
use blockraft_types::Position;
use blockraft_types::frames::EncodeError;
use blockraft_types::frames::frame::Frame;
use bytes::Bytes;

/// A request whose response type is known.
pub(crate) trait TypedRequest: Sync {
    type Output: Send;

    fn encode(&self, position: Position) -> Result<Frame, EncodeError>;

    /// The approximate number of bytes of blocks in the response.
    fn response_bytes(&self) -> u64;

    /// The blocks that the node has to pass on to its peers.
    fn blocks(&self) -> &[UnverifiedBlock] {
        &[]
    }

    /// Whether the node may need blocks from a bucket for the response.
    fn reads_blocks(&self) -> bool {
        self.response_bytes() > 0
    }

    /// The number of writes in this request if it consists of small writes, otherwise zero. Such a request is short,
    /// safe to repeat, and contains only deletes or blocks of at most `block_bytes_max`.
    fn small_writes(&self, _block_bytes_max: usize) -> usize {
        0
    }

    /// Decodes a response; `None` if the response doesn't match the request.
    fn read(&self, head: Bytes, tail: Bytes) -> Option<DecodedResponse<Self::Output>>;

    /// Whether this is a status-like request, which the client may also send in the background. Its response isn't
    /// recorded as the client's last response.
    fn is_status(&self) -> bool;
}

/// A response of a node.
#[derive(Debug)]
pub(crate) enum DecodedResponse<A> {
    Success { position: Position, result: A },
    Refused(Refusal),
}

impl TypedRequest for Operation {
    type Output = OperationResult;

    fn encode(&self, position: Position) -> Result<Frame, EncodeError> {
        Request { position, operation: self.clone() }.encode()
    }

    fn response_bytes(&self) -> u64 {
        match self {
            Self::Get { multihashes, .. } => (multihashes.len() as u64 * GOT_BLOCK_BYTES).min(RESPONSE_BYTES),
            _ => 0,
        }
    }

    fn blocks(&self) -> &[UnverifiedBlock] {
        match self {
            Self::Put { blocks } | Self::PutInSession { blocks, .. } => blocks.as_slice(),
            _ => &[],
        }
    }

    fn small_writes(&self, block_bytes_max: usize) -> usize {
        match self {
            Self::PutInSession { blocks, .. } => {
                let mut lengths = blocks.iter().map(|block| block.bytes.len());
                let is_short = lengths.clone().sum::<usize>() <= SMALL_WRITES_BYTES_MAX;
                if is_short && lengths.all(|length| length <= block_bytes_max) { blocks.len() } else { 0 }
            }
            Self::DeleteInSession { multihashes, .. } => multihashes.len(),
            _ => 0,
        }
    }

    fn read(&self, head: Bytes, tail: Bytes) -> Option<DecodedResponse<OperationResult>> {
        match Response::decode_parts(head, tail) {
            Ok(Response::Success { position, result }) if fits(self, &result) => {
                Some(DecodedResponse::Success { position, result })
            }
            Ok(Response::Refused(refusal)) => Some(DecodedResponse::Refused(refusal)),
            Ok(Response::Success { .. }) | Err(_) => None,
        }
    }

    fn is_status(&self) -> bool {
        matches!(self, Self::Status)
    }
}

impl TypedRequest for DagOperation {
    type Output = DagResult;

    fn encode(&self, position: Position) -> Result<Frame, EncodeError> {
        DagRequest { position, operation: self.clone() }.encode()
    }

    fn response_bytes(&self) -> u64 {
        0
    }

    /// Returns true because pinning reads blocks to follow their links.
    fn reads_blocks(&self) -> bool {
        true
    }

    fn read(&self, head: Bytes, tail: Bytes) -> Option<DecodedResponse<DagResult>> {
        match DagResponse::decode_parts(head, tail).ok()? {
            DagResponse::Success { position, result } => Some(DecodedResponse::Success { position, result }),
            DagResponse::Refused(refusal) => Some(DecodedResponse::Refused(refusal)),
        }
    }

    fn is_status(&self) -> bool {
        false
    }
}

/// Whether the response matches the request: the same kind, with an outcome for each block.
fn fits(operation: &Operation, result: &OperationResult) -> bool {
    match (operation, result) {
        (Operation::Put { blocks } | Operation::PutInSession { blocks, .. }, OperationResult::Put { outcomes }) => {
            blocks.len() == outcomes.len()
        }
        (Operation::Get { multihashes, .. }, OperationResult::Get { blocks }) => multihashes.len() == blocks.len(),
        (Operation::Stat { multihashes, .. }, OperationResult::Stat { presences }) => {
            multihashes.len() == presences.len()
        }
        (
            Operation::Delete { multihashes } | Operation::DeleteInSession { multihashes, .. },
            OperationResult::Delete { outcomes },
        ) => multihashes.len() == outcomes.len(),
        (Operation::List { cursor, .. }, OperationResult::List { next, .. }) => {
            // Reject a cursor that doesn't advance, or the listing would never end.
            !matches!((cursor, next), (Some(from), Some(next)) if next.after <= from.after)
        }
        (Operation::Status, OperationResult::Status(_))
        | (
            Operation::ChangeMembers(_) | Operation::ChangeMembersAcceptingDataLoss(_),
            OperationResult::ChangeMembers { .. },
        )
        | (Operation::OpenSession, OperationResult::SessionOpened { .. }) => true,
        (
            Operation::Put { .. }
            | Operation::Get { .. }
            | Operation::Stat { .. }
            | Operation::Delete { .. }
            | Operation::List { .. }
            | Operation::Status
            | Operation::ChangeMembers(_)
            | Operation::ChangeMembersAcceptingDataLoss(_)
            | Operation::OpenSession
            | Operation::PutInSession { .. }
            | Operation::DeleteInSession { .. },
            _,
        ) => false,
    }
}

/// The maximum size of a block that is batched with other callers' blocks. Nodes treat all blocks up to this size
/// alike.
pub(crate) const SMALL_BYTES_MAX: usize = 4 << 10;

/// The maximum total size of the blocks in a request that is routed to the leader. Larger requests go to the client's
/// current member, so that the leader doesn't have to send all their bytes to the other members.
const SMALL_WRITES_BYTES_MAX: usize = 64 << 10;

/// The size assumed for each block when estimating the response to a get: the largest block that every cluster accepts.
const GOT_BLOCK_BYTES: u64 = 2 << 20;

/// The maximum number of bytes of blocks in a response; further blocks are left out.
const RESPONSE_BYTES: u64 = 8 << 20;

#[cfg(test)]
mod tests {
    use blockraft_blocks::{HashCode, Multihash};
    use blockraft_protocol::client::{DeleteOutcome, Operation, OperationResult, Response};
    use blockraft_test_inputs::check_parser;
    use blockraft_types::Position;
    use bytes::Bytes;

    use super::{DecodedResponse, TypedRequest};

    #[test]
    fn mutated_responses_are_taken_only_with_an_outcome_for_each_block() {
        let request = Operation::Delete { multihashes: vec![Multihash::of(HashCode::Sha2_256, b"a"); 2] };
        let result = OperationResult::Delete { outcomes: vec![DeleteOutcome::Deleted, DeleteOutcome::Absent] };
        let sample = Response::Success { position: Position::ZERO, result }.encode().unwrap().into_contiguous();
        check_parser(&[sample], |bytes| {
            let reply = request.read(Bytes::copy_from_slice(bytes), Bytes::new());
            let Some(DecodedResponse::Success { result, .. }) = reply else { return false };
            assert!(matches!(&result, OperationResult::Delete { outcomes } if outcomes.len() == 2), "{result:?}");
            true
        });
    }
}
