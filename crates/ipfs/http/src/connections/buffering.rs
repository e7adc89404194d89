//! Buffers responses in memory until they are complete, in the cases where streaming would fail.
//!
//! - In HTTP/1.0, which nginx uses by default, closing the connection ends a response that has no length, so a
//!   truncated stream would look complete.
//! - nginx stops forwarding an upload once it receives the first byte of the response, so the node and the proxy would
//!   wait for each other.

use std::net::Ipv4Addr;

use axum::Router;
use axum::body::{Body, BodyDataStream, HttpBody};
use axum::extract::Request;
use axum::http::header::{CONTENT_LENGTH, TRAILER, TRANSFER_ENCODING, USER_AGENT};
use axum::http::{HeaderMap, StatusCode, Version};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use blockraft_files::internal::{MemoryBudget, MemoryReservation};
use bytes::Bytes;
use futures::{StreamExt, stream};
use tokio::task::coop::consume_budget;

use crate::caller::is_forwarded;
use crate::connections::fair_slots::{ClientShareKey, FairRequestSlots, RequestSlotClaim, SlotPermit};
use crate::connections::guarded_body::hold;
use crate::connections::stall::StallTracker;
use crate::connections::timeouts::REQUEST_BUFFER_BYTES;
use crate::gateway::streamed::streamed;
use crate::position::may_write;
use crate::rpc::error::RpcError;

/// The memory for buffered responses.
#[derive(Clone, Debug)]
pub(crate) struct ResponseBuffers {
    response_bytes_max: usize,
    budget: MemoryBudget,
    /// A single permit that lets one buffered response grow even when the budget has no spare memory, so that one
    /// response can always finish.
    overdraft: FairRequestSlots,
}

/// The part of a response that has been buffered so far. Its memory stays reserved until the bytes are sent.
struct ResponseBuffer {
    bytes: Vec<u8>,
    reservation: MemoryReservation,
    overdraft: Option<SlotPermit>,
}

/// Why a buffer doesn't hold the complete response.
enum BufferTruncationCause {
    Failed(axum::Error),
    TooLong,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestMutability {
    Reads,
    Writes,
}

impl ResponseBuffers {
    pub(crate) fn new(budget: MemoryBudget) -> Self {
        Self { response_bytes_max: RESPONSE_BYTES_MAX, budget, overdraft: FairRequestSlots::default() }
    }

    /// Adds middleware that buffers responses of unknown length to HTTP/1.0 requests and proxied uploads, so that they
    /// get a `Content-Length`. Also charges the connection's buffers to the memory budget while a request runs.
    pub(crate) fn around(&self, router: Router) -> Router {
        let buffers = self.clone();
        router.layer(from_fn(move |request: Request, next: Next| {
            let effect = if may_write(&request) { RequestMutability::Writes } else { RequestMutability::Reads };
            let is_upload = effect == RequestMutability::Writes && !request.body().is_end_stream();
            let waits = request.version() <= Version::HTTP_10 || (is_upload && is_proxied(request.headers()));
            let mut charge =
                buffers.budget.charge_buffer(if request.body().is_end_stream() { 0 } else { REQUEST_BUFFER_BYTES });
            let buffers = waits.then(|| buffers.clone());
            let stall = StallTracker::of_response(&request);
            async move {
                let response = next.run(request).await;
                let response = match buffers.filter(|_| !has_length(&response)) {
                    Some(buffers) => buffers.measure(response, effect, &stall).await,
                    None => response,
                };
                charge.resize(REQUEST_BUFFER_BYTES);
                response.map(|body| hold(body, charge))
            }
        }))
    }

    async fn measure(&self, response: Response, effect: RequestMutability, stall: &StallTracker) -> Response {
        let (mut head, body) = response.into_parts();
        let mut buffer = ResponseBuffer { bytes: Vec::new(), reservation: self.budget.charge(0), overdraft: None };
        let mut rest = body.into_data_stream();
        let filled = self.fill(&mut buffer, &mut rest, effect, stall).await;
        let bytes = Bytes::from_owner(buffer);
        head.headers.remove(TRAILER);
        let body = match (filled, effect) {
            (Ok(()), _) => Body::from(bytes),
            (Err(truncation), RequestMutability::Reads) => return self.refusal(truncation),
            // The command failed partway. Send its buffered output, which reports the completed writes and the failure.
            // Declare one byte more than is sent, so that the client sees a truncated response.
            (Err(BufferTruncationCause::Failed(error)), RequestMutability::Writes) => {
                head.headers.insert(CONTENT_LENGTH, (bytes.len() + 1).into());
                streamed(stream::iter([Ok(bytes), Err(error)]))
            }
            // The response is too long to buffer, so stream the rest: an error response would hide the writes that have
            // completed. A later failure is reported in the output's last line.
            (Err(BufferTruncationCause::TooLong), RequestMutability::Writes) => {
                Body::from_stream(stream::iter([Ok(bytes)]).chain(rest))
            }
        };
        Response::from_parts(head, body)
    }

    async fn fill(
        &self,
        buffer: &mut ResponseBuffer,
        pieces: &mut BodyDataStream,
        effect: RequestMutability,
        stall: &StallTracker,
    ) -> Result<(), BufferTruncationCause> {
        while let Some(piece) = pieces.next().await {
            let piece = piece.map_err(BufferTruncationCause::Failed)?;
            buffer.bytes.extend_from_slice(&piece);
            if buffer.bytes.len() > self.response_bytes_max {
                return Err(BufferTruncationCause::TooLong);
            }
            buffer.reservation.resize(buffer.bytes.len());
            drop(piece);
            if buffer.bytes.len() > SHORT_BYTES && buffer.overdraft.is_none() && self.budget.spare() == 0 {
                match effect {
                    RequestMutability::Reads => buffer.overdraft = Some(self.acquire_overdraft(stall).await),
                    // An upload may take hours, so it must not hold the only permit to exceed the memory budget
                    // (`overdraft`). Instead, let its response grow without the permit until twice the budget is in
                    // use.
                    RequestMutability::Writes if self.budget.used() / 2 < self.budget.total() => {}
                    RequestMutability::Writes => return Err(BufferTruncationCause::TooLong),
                }
            }
            // No socket applies backpressure to this loop, so yield to other tasks now and then.
            consume_budget().await;
        }
        Ok(())
    }

    /// Waits for the single permit that lets a buffered response exceed the memory budget. If the response that holds
    /// the permit is stalled, it is aborted to free the permit, whichever client it belongs to.
    async fn acquire_overdraft(&self, stall: &StallTracker) -> SlotPermit {
        let client = ClientShareKey::Address(Ipv4Addr::UNSPECIFIED.into());
        let claim = RequestSlotClaim { client, stalls: Some([StallTracker::default(), stall.clone()]) };
        loop {
            if let Some(overdraft) = self.overdraft.wait(&claim, 1).await {
                return overdraft;
            }
        }
    }

    fn refusal(&self, truncation: BufferTruncationCause) -> Response {
        let (status, message) = match truncation {
            BufferTruncationCause::Failed(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
            BufferTruncationCause::TooLong => (
                StatusCode::HTTP_VERSION_NOT_SUPPORTED,
                format!(
                    "the response has more than {} bytes, too many for HTTP/1.0: {ADVICE}",
                    self.response_bytes_max
                ),
            ),
        };
        (status, RpcError::new(message)).into_response()
    }
}

impl AsRef<[u8]> for ResponseBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Guesses whether a proxy forwarded the request. nginx may add no header, but it sends the body length header before
/// `User-Agent`, whereas Go, curl and Python send `User-Agent` first. A false positive only delays the upload's
/// progress output.
fn is_proxied(headers: &HeaderMap) -> bool {
    let mut behind_length = headers.keys().skip_while(|name| ![CONTENT_LENGTH, TRANSFER_ENCODING].contains(name));
    is_forwarded(headers) || behind_length.any(|name| name == USER_AGENT)
}

fn has_length(response: &Response) -> bool {
    response.headers().contains_key(CONTENT_LENGTH) || response.body().size_hint().exact().is_some()
}

const ADVICE: &str = "use HTTP/1.1 (in nginx: proxy_http_version 1.1)";

const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The maximum size of a response that is buffered without waiting for memory, so that long downloads can't block other
/// commands.
const SHORT_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests;
