//! A client's request of any kind, for the node that receives it.

use blockraft_types::frames::frame::{self, DecodeError};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::bucket::BucketOperation;
use crate::client::dag_frame::DagRequest;
use crate::client::dump::DumpOperation;
use crate::client::inspection::InspectionRequest;
use crate::client::put_progress::PutProgressRequest;
use crate::client::request::{Request, WireOperation, WireRequest};
use crate::client::swarm::SwarmOperation;

/// A decoded request. Public only for the server, which must respond to each variant; may change in any release.
#[derive(Debug)]
pub enum AnyRequest {
    /// About blocks, sessions, members or the status.
    Basic(Request),
    /// For the times of puts.
    PutTimes,
    /// About pins, imports, references or garbage collection.
    Dag(DagRequest),
    /// For the progress of slow puts.
    PutProgress(PutProgressRequest),
    /// About a dump.
    Dump(DumpOperation),
    /// About the node's health.
    Inspection(InspectionRequest),
    /// About the bucket.
    Bucket(BucketOperation),
    /// About the IPFS network.
    Swarm(Box<SwarmOperation>),
}

impl AnyRequest {
    /// Reads a frame from its two parts.
    ///
    /// # Errors
    /// The bytes are no request of this release.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (WireRequest { position, operation }, tail) = frame::decode_parts(FrameKind::ClientRequest, head, tail)?;
        let request = match operation {
            WireOperation::PutTimes => Self::PutTimes,
            WireOperation::Graph(operation) => Self::Dag(DagRequest { position, operation }),
            WireOperation::PutProgress { multihashes } => Self::PutProgress(PutProgressRequest { multihashes }),
            WireOperation::Dump(operation) => Self::Dump(operation),
            WireOperation::Inspection(inspection) => Self::Inspection(inspection),
            WireOperation::Bucket(operation) => Self::Bucket(operation),
            WireOperation::Swarm(operation) => Self::Swarm(operation),
            operation => return Request::join((WireRequest { position, operation }, tail)).map(Self::Basic),
        };
        if tail.is_empty() { Ok(request) } else { Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }) }
    }
}
