//! The service, which accepts native requests and sends the responses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use blockraft_node::Node;
use blockraft_protocol::client::{AnyRequest, GiveUpReason, PutProgress, Refusal, Response};
use blockraft_transport_quic::{ClientListener, ClientName, ClientRequest};
use blockraft_types::frames::frame::{DecodeError, EncodeError, Frame};
use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tracing::{debug, error};

use crate::native::audit::RequestLogRecords;
use crate::native::buckets;
use crate::native::dags;
use crate::native::dumps;
use crate::native::host_cache::HostLookupCache;
use crate::native::inspections;
use crate::native::operations;
use crate::native::response_budget::{ResponseBudget, ResponseMemoryReservation};
use crate::native::served_node::{NodeInfo, ServedNode};
use crate::native::swarm;

/// Serves the clients of a node.
#[derive(Clone, Debug)]
pub struct Service {
    served: ServedNode,
    requests: Arc<Semaphore>,
    is_finishing: Arc<AtomicBool>,
    budget: Arc<ResponseBudget>,
}

/// A response, as the two parts of its frame. Its blocks count against the memory budget until the value is dropped.
#[derive(Debug)]
pub struct OutgoingResponse {
    /// The frame's header; at most 64 KiB.
    pub head: Bytes,
    /// The frame's body, with the block data.
    pub tail: Bytes,
    _share: ResponseMemoryReservation,
}

impl Service {
    /// Creates a service that executes native client requests on `node`.
    #[must_use]
    pub fn new(node: Node, info: NodeInfo) -> Self {
        let budget = Arc::new(ResponseBudget::new(node.memory_budget().clone()));
        let served =
            ServedNode { node, info: Arc::new(info), names: HostLookupCache::default(), read_failures: Arc::default() };
        let requests = Arc::new(Semaphore::new(REQUESTS_MAX));
        Self { served, requests, is_finishing: Arc::default(), budget }
    }

    /// Serves until the listener is closed, as happens when the node's transport closes.
    ///
    /// Requests in flight are finished by tasks of their own.
    pub async fn run(self, listener: ClientListener) {
        self.run_with(listener, |_| None).await;
    }

    /// As [`run`](Self::run), but `other` sees the head of each request first, and may return the head of the response.
    ///
    /// This is meant for short requests outside the native protocol. The heads of native requests begin with `bR`.
    pub(crate) async fn run_with(self, listener: ClientListener, other: impl Fn(&[u8]) -> Option<Bytes> + Send) {
        while let Some(ClientRequest { client, header, body, responder }) = listener.accept().await {
            let permit = Arc::clone(&self.requests).try_acquire_owned().ok();
            let Some(permit) = permit.filter(|_| !self.is_finishing.load(Ordering::SeqCst)) else {
                responder.refuse();
                continue;
            };
            if let Some(head) = other(&header) {
                tokio::spawn(async move { drop((responder.respond(head, Bytes::new()).await, permit)) });
                continue;
            }
            let service = self.clone();
            tokio::spawn(async move {
                let OutgoingResponse { head, tail, _share } = service.respond(&client, header, body).await;
                if let Err(error) = responder.respond(head, tail).await {
                    debug!(%client, error = &error as &dyn std::error::Error, "answer_not_sent");
                }
                drop(permit);
            });
        }
    }

    /// Stops accepting requests, so that clients fail over to other nodes. Waits up to `timeout` until the accepted
    /// requests have their responses.
    pub async fn finish(&self, timeout: Duration) {
        self.drain(timeout).await;
    }

    /// As [`finish`](Self::finish), and returns whether all requests have ended. Either may be called again.
    pub async fn drain(&self, time_max: Duration) -> bool {
        self.is_finishing.store(true, Ordering::SeqCst);
        let all = u32::try_from(REQUESTS_MAX).unwrap_or(u32::MAX);
        timeout(time_max, self.requests.acquire_many(all)).await.is_ok()
    }

    /// Responds to a client's request; malformed bytes get a refusal.
    ///
    /// Waits a bounded time for memory while other responses hold too many bytes of blocks.
    pub async fn respond(&self, client: &ClientName, head: Bytes, tail: Bytes) -> OutgoingResponse {
        let mut share = self.budget.share(client);
        let served = &self.served;
        let _received = served.node.memory_budget().charge(tail.len());
        let request = AnyRequest::decode_parts(head, tail);
        let records = RequestLogRecords::begin(client, request.as_ref().ok());
        let frame = match request {
            Ok(AnyRequest::Basic(request)) => operations::perform(served, client, &mut share, request).await.encode(),
            Ok(AnyRequest::PutTimes) => served.node.put_times().encode(),
            Ok(AnyRequest::Dag(request)) => dags::perform(served, client, request).await.encode(),
            Ok(AnyRequest::PutProgress(request)) => {
                PutProgress { delivered_bytes: served.node.put_progress(&request.multihashes) }.encode()
            }
            Ok(AnyRequest::Dump(operation)) => dumps::respond(served, client, &mut share, operation).await,
            Ok(AnyRequest::Inspection(request)) => inspections::perform(served, client, request).await,
            Ok(AnyRequest::Bucket(operation)) => buckets::respond(served, client, operation).await,
            Ok(AnyRequest::Swarm(operation)) => Box::pin(swarm::respond(served, client, *operation)).await,
            Err(DecodeError::Version { supported, .. }) => refused(GiveUpReason::Version { supported }).encode(),
            Err(error) => {
                debug!(error = &error as &dyn std::error::Error, "refused_request");
                refused(GiveUpReason::Malformed).encode()
            }
        };
        let outgoing = OutgoingResponse::of(frame, share);
        if let Some(records) = records {
            records.end(&outgoing.head, &outgoing.tail);
        }
        outgoing
    }
}

impl OutgoingResponse {
    fn of(frame: Result<Frame, EncodeError>, share: ResponseMemoryReservation) -> Self {
        let (head, tail) = match frame {
            Ok(frame) => frame.into_parts(),
            Err(error) => {
                // Log the error and send an empty response. This shouldn't happen, because responses are built within
                // the protocol's limits.
                error!(error = &error as &dyn std::error::Error, "unencodable_answer");
                (Bytes::new(), Bytes::new())
            }
        };
        Self { head, tail, _share: share }
    }
}

const fn refused(reason: GiveUpReason) -> Response {
    Response::Refused(Refusal::GiveUp { reason })
}

/// The maximum number of concurrent requests; more are refused as busy.
const REQUESTS_MAX: usize = 4_096;
