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
    /// A request about blocks, sessions, members or the node's status.
    Basic(Request),
    /// A request for the node's put latency histograms.
    PutTimes,
    /// A request about pins, imports, references or garbage collection.
    Dag(DagRequest),
    /// A request for the progress of slow puts.
    PutProgress(PutProgressRequest),
    /// A request of a backup, which reads a dump: the catalog and its blocks at one moment.
    Dump(DumpOperation),
    /// A request about the node's health.
    Inspection(InspectionRequest),
    /// A request about the cluster's bucket.
    Bucket(BucketOperation),
    /// A request about the IPFS network.
    Swarm(Box<SwarmOperation>),
}

impl AnyRequest {
    /// Decodes a request from the head and the tail of its frame.
    ///
    /// # Errors
    /// The bytes aren't a request that this release understands.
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
