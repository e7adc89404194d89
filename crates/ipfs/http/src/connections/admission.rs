//! Admission of requests: a fair share of the request slots for each client, and a check of the header `Host`.
//!
//! Every request needs a request slot. A transfer, which is an upload or a response of more than 64 KiB, also needs one
//! of the fewer transfer slots, so some request slots are always left for small responses.
//!
//! If no slot is free, the request aborts the transfer that has been stalled for longest (see [`StallTracker`]), if
//! that is at least 20 seconds, and takes its slot. Failing that, it gets status 429. A request without a body first
//! waits briefly for a request slot, since it holds no buffers.
//!
//! A client that has its whole share can replace only its own requests. Nothing waits for a transfer slot.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use blockraft_catalog::imports::IMPORTS_MAX;
use futures::{StreamExt, stream};
use http_body_util::{BodyStream, StreamBody};
use tokio::sync::Semaphore;
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::caller::{Caller, is_loopback};
use crate::connections::fair_slots::{ClientShareKey, FairRequestSlots, RequestSlotClaim, SlotPermit};
use crate::connections::guarded_body::hold;
use crate::connections::source::RequestSource;
use crate::connections::stall::StallTracker;
use crate::connections::timeouts::{REQUEST_BUFFER_BYTES, SLOT_TIMEOUT};
use crate::handler_state::HandlerState;
use crate::position::may_write;
use crate::rpc::upload::drain_refused;

/// The purpose of a group of routes with its own request slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoutePurpose {
    /// Health checks and metrics, which are also served beyond the connection limit.
    Probes,
    Users,
}

/// The request slots of a group of routes.
pub(crate) struct RequestSlots {
    served: Arc<HandlerState>,
    purpose: RoutePurpose,
    requests: FairRequestSlots,
    /// The requests that are waiting for a request slot, counted per client.
    waiting: FairRequestSlots,
    /// The subset of requests that are uploads or have a large response.
    transfers: FairRequestSlots,
    /// The subset of transfers that [`is_upload`] matches.
    uploads: FairRequestSlots,
    /// The subset of uploads that are made with an owner's token.
    imports: FairRequestSlots,
    /// Limits how many rejected uploads have their bodies read and discarded at a time.
    drains: Semaphore,
}

/// Adds middleware that rejects and counts requests beyond their client's share of the request slots. A request keeps
/// its slot until the last byte of its response. This middleware must run after the one that determines the [`Caller`].
pub(crate) fn bounded(router: Router, slots: &Arc<RequestSlots>) -> Router {
    let slots = Arc::clone(slots);
    router.layer(from_fn(move |request: Request, next: Next| Arc::clone(&slots).serve(request, next)))
}

impl RequestSlots {
    pub(crate) fn new(served: &Arc<HandlerState>, purpose: RoutePurpose) -> Arc<Self> {
        Arc::new(Self {
            served: Arc::clone(served),
            purpose,
            requests: FairRequestSlots::default(),
            waiting: FairRequestSlots::default(),
            transfers: FairRequestSlots::default(),
            uploads: FairRequestSlots::default(),
            imports: FairRequestSlots::default(),
            drains: Semaphore::new(DRAINS_MAX),
        })
    }

    async fn serve(self: Arc<Self>, request: Request, next: Next) -> Response {
        let source = RequestSource::of(request.extensions());
        let upload = StallTracker::default();
        let download = StallTracker::of_response(&request);
        let client = ClientShareKey::of(request.extensions().get::<Caller>(), source.address);
        let claim = RequestSlotClaim { client, stalls: Some([upload.clone(), download]) };
        let is_upload = is_upload(&request);
        let slots = if source.is_overflow && self.purpose == RoutePurpose::Users {
            None
        } else if is_upload {
            self.take_for_upload(&claim)
        } else {
            self.take_or_wait(&claim).await.map(|slot| vec![slot])
        };
        let Some(mut slots) = slots else {
            let (parts, body) = request.into_parts();
            if !source.is_overflow
                && let Ok(_drain) = self.drains.try_acquire()
            {
                drain_refused(&parts.headers, body).await;
            }
            return self.refusal();
        };
        let needs_transfer_slot = !is_upload && request.method() != Method::HEAD;
        // A large response that gets no transfer slot is replaced by status 429 below. Never do that to a write,
        // because it would hide that the write has completed.
        let may_refuse = !may_write(&request);
        let mut response = next.run(request.map(|body| upload.watch_upload(body))).await;
        let length = length(&response);
        if needs_transfer_slot && length.is_none_or(|length| length > SMALL_BYTES_MAX) {
            match self.transfers.take(&claim, transfers_max(self.requests_max())) {
                Some(slot) => slots.push(slot),
                None if !may_refuse || (length.is_none() && ends_soon(response.body_mut()).await) => {}
                None => return self.refusal(),
            }
        }
        response.map(|body| hold(body, slots))
    }

    async fn take_or_wait(&self, claim: &RequestSlotClaim) -> Option<SlotPermit> {
        let requests_max = self.requests_max();
        if let Some(slot) = self.requests.take(claim, requests_max) {
            return Some(slot);
        }
        let _waiting = self.waiting.admit(&claim.client, WAITING_MAX)?;
        self.requests.wait(claim, requests_max).await
    }

    /// Acquires all the slots that an upload needs, the scarcest first: aborting a stalled transfer to get that slot
    /// frees the other kinds too.
    fn take_for_upload(&self, claim: &RequestSlotClaim) -> Option<Vec<SlotPermit>> {
        let requests_max = self.requests_max();
        let members = self.served.node.memberships().borrow().membership.members().count();
        let mut slots = Vec::new();
        if matches!(claim.client, ClientShareKey::Owner(_)) {
            slots.push(self.imports.take(claim, imports_max(members))?);
        }
        slots.push(self.uploads.take(claim, uploads_max(requests_max, members))?);
        slots.push(self.transfers.take(claim, transfers_max(requests_max))?);
        slots.push(self.requests.take(claim, requests_max)?);
        Some(slots)
    }

    fn requests_max(&self) -> usize {
        self.served.config.requests_max.min(affordable(self.served.node.memory_budget().total()))
    }

    fn refusal(&self) -> Response {
        self.served.overloads.fetch_add(1, Ordering::Relaxed);
        let refusal = "too many concurrent requests; retry later\n";
        (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "1")], refusal).into_response()
    }
}

fn length(response: &Response) -> Option<u64> {
    let declared = || response.headers().get(header::CONTENT_LENGTH)?.to_str().ok()?.parse().ok();
    response.body().size_hint().exact().or_else(declared)
}

/// Buffers a body of unknown length, and returns whether it ends within the size and time limits for a small response.
/// If not, the body is left truncated, and must not be sent.
async fn ends_soon(body: &mut Body) -> bool {
    let mut rest = BodyStream::new(mem::take(body));
    let mut frames = Vec::new();
    let read = async {
        let mut bytes = 0;
        while let Some(frame) = rest.next().await {
            let has_failed = frame.is_err();
            bytes += frame.as_ref().ok().and_then(|frame| frame.data_ref()).map_or(0, |data| data.len() as u64);
            frames.push(frame);
            if has_failed || bytes > SMALL_BYTES_MAX {
                return has_failed;
            }
        }
        true
    };
    let is_small = timeout(SLOT_TIMEOUT, read).await.unwrap_or(false);
    // Yield before each buffered frame, so that hyper flushes the data that precedes an error before it sees the error.
    let replayed = stream::iter(frames).then(|frame| async move {
        yield_now().await;
        frame
    });
    *body = Body::new(StreamBody::new(replayed));
    is_small
}

/// The maximum number of request slots per port that the memory budget allows: if all clients stalled, their buffers
/// would fill half of it. Never below `REQUESTS_MIN`.
fn affordable(budget_bytes: usize) -> usize {
    (budget_bytes / 2 / REQUEST_BUFFER_BYTES).max(REQUESTS_MIN)
}

/// Whether a request counts as an upload: it has a body, or is an RPC command that may keep an import open for as long
/// as an upload does.
fn is_upload(request: &Request) -> bool {
    let command = request.uri().path().strip_prefix("/api/v0/").unwrap_or_default();
    !request.body().is_end_stream()
        || ["pin/add", "pin/update", "files/read"].iter().any(|name| command.starts_with(name))
}

/// The maximum number of concurrent uploads by owners on this member: an equal share of the cluster-wide limit on open
/// imports.
fn imports_max(members: usize) -> usize {
    IMPORTS_MAX / members.max(1)
}

/// The maximum number of concurrent transfers. A sixteenth of the request slots is left for small responses.
const fn transfers_max(requests_max: usize) -> usize {
    requests_max - requests_max / 16
}

fn uploads_max(requests_max: usize, members: usize) -> usize {
    transfers_max(requests_max).min(imports_max(members).max(UPLOADS_MIN))
}

/// Whether `Host` names this machine or is absent. Browsers always send `Host`.
pub(crate) fn is_local(headers: &HeaderMap) -> bool {
    headers
        .get_all(header::HOST)
        .iter()
        .all(|host| Authority::try_from(host.as_bytes()).is_ok_and(|host| is_loopback(&host)))
}

/// The maximum size of a response that needs no transfer slot. It usually fits in the socket buffers, so sending it
/// doesn't wait for the client.
const SMALL_BYTES_MAX: u64 = 64 << 10;

/// The maximum number of requests that wait for a slot. It must be low enough that a client with its full share of
/// waiting and running requests doesn't use up the listener's connections.
const WAITING_MAX: usize = 1024;

/// The number of request slots that even the smallest memory budget allows. It matters only to embedders that choose a
/// smaller budget than the setting accepts.
const REQUESTS_MIN: usize = 64;

/// The lower bound for the upload limit, however small a member's share of imports is. With the default memory budget,
/// it lets a client without an owner run 240 uploads on one member, in a cluster of any size.
const UPLOADS_MIN: usize = 320;

/// The maximum number of refused uploads whose bodies are read and discarded at a time. This number plus the request
/// slots must stay below the connection limit.
const DRAINS_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use blockraft_catalog::imports::IMPORTS_MAX;

    use super::{DRAINS_MAX, WAITING_MAX, affordable, imports_max, uploads_max};
    use crate::HttpConfig;
    use crate::connections::fair_slots::SlotUsage;

    /// The number of slots that a client can use while it is the only client.
    fn share(capacity: usize) -> usize {
        (0..=capacity).take_while(|&own| SlotUsage { own, all: own, capacity }.allows_another()).count()
    }

    #[test]
    fn the_slots_follow_the_memory_budget() {
        assert_eq!([1, 64, 128, 256, 480].map(|mib| affordable(mib << 20)), [64, 85, 170, 341, 640]);
        assert_eq!(share(uploads_max(affordable(256 << 20), 3)), 240);
    }

    #[test]
    fn the_default_limits_fit_a_busy_client_and_leave_connections_and_imports_to_others() {
        let HttpConfig { requests_max, connections_max, .. } = HttpConfig::new("1.2.3");
        assert!(share(requests_max) >= 400 && share(uploads_max(requests_max, 3)) >= 200);
        assert!(share(requests_max) + DRAINS_MAX < share(connections_max));
        assert!(requests_max + DRAINS_MAX < connections_max);
        assert!(share(requests_max) + share(WAITING_MAX) + DRAINS_MAX < connections_max);
        for members in 1..=15 {
            assert!(members * imports_max(members) <= IMPORTS_MAX, "{members} members");
            assert!(share(uploads_max(requests_max, members)) >= 240, "{members} members");
        }
    }
}
