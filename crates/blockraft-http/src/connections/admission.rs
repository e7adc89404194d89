//! Admission of requests: a fair share of the request slots for each client, and a check of the header `Host`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use blockraft_catalog::imports::IMPORTS_MAX;
use tokio::sync::Semaphore;

use crate::caller::{Caller, is_loopback};
use crate::connections::crowd::{Client, Counted, Crowd};
use crate::connections::held::Held;
use crate::connections::patience::{Hurried, REQUEST_BUFFER_BYTES};
use crate::connections::source::Source;
use crate::rpc::upload::drain_refused;
use crate::served::Served;

/// The purpose of a group of routes with its own request slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Health checks and metrics, which are also served beyond the connection limit.
    Probes,
    Users,
}

/// The request slots of a group of routes.
pub(crate) struct Slots {
    served: Arc<Served>,
    purpose: Purpose,
    requests: Crowd,
    /// Those of the requests that [`is_upload`] matches.
    uploads: Crowd,
    /// Those of the uploads that belong to owners.
    imports: Crowd,
    /// For refused uploads that are being read.
    drains: Arc<Semaphore>,
}

/// Refuses requests beyond their client's share of the slots, and counts them. A request ends with the last byte of its
/// response. The layer belongs inside the one that finds the [`Caller`].
pub(crate) fn bounded(router: Router, slots: &Arc<Slots>) -> Router {
    let slots = Arc::clone(slots);
    router.layer(from_fn(move |mut request: Request, next: Next| {
        let source = Source::of(request.extensions());
        let (taken, drains) = (slots.take(&mut request, source), Arc::clone(&slots.drains));
        if taken.is_none() {
            slots.served.overloads.fetch_add(1, Ordering::Relaxed);
        }
        async move {
            let Some(taken) = taken else {
                let (parts, body) = request.into_parts();
                if !source.is_overflow
                    && let Ok(_drain) = drains.try_acquire_owned()
                {
                    drain_refused(&parts.headers, body).await;
                }
                let refusal = "too many concurrent requests; retry later\n";
                return (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "1")], refusal).into_response();
            };
            next.run(request).await.map(|body| Body::new(Held { body, _until_end: taken }))
        }
    }))
}

impl Slots {
    pub(crate) fn new(served: &Arc<Served>, purpose: Purpose) -> Arc<Self> {
        let (requests, uploads, drains) = (Crowd::default(), Crowd::default(), Arc::new(Semaphore::new(DRAINS_MAX)));
        Arc::new(Self { served: Arc::clone(served), purpose, requests, uploads, imports: Crowd::default(), drains })
    }

    /// Takes the slots that a request needs, and marks it as [`Hurried`] if one of them is reserved.
    fn take(&self, request: &mut Request, source: Source) -> Option<Vec<Counted>> {
        if source.is_overflow && self.purpose == Purpose::Users {
            return None;
        }
        let client = Client::of(request.extensions().get::<Caller>(), source.address);
        let requests_max = self.served.config.requests_max.min(affordable(self.served.node.memory_budget().total()));
        let mut slots = vec![self.requests.admit(&client, requests_max)?];
        if is_upload(request) {
            let members = self.served.node.memberships().borrow().membership.members().count();
            slots.push(self.uploads.admit(&client, uploads_max(requests_max, members))?);
            if matches!(client, Client::Owner(_)) {
                slots.push(self.imports.admit(&client, imports_max(members))?);
            }
        }
        if slots.iter().any(|slot| slot.is_reserved) {
            request.extensions_mut().insert(Hurried);
        }
        Some(slots)
    }
}

/// The slots of a port whose buffers take half of the memory budget, if all clients are blocked.
fn affordable(budget_bytes: usize) -> usize {
    (budget_bytes / 2 / REQUEST_BUFFER_BYTES).max(REQUESTS_MIN)
}

/// Whether a request has a body, or may keep an import open as long as an upload does.
fn is_upload(request: &Request) -> bool {
    let command = request.uri().path().strip_prefix("/api/v0/").unwrap_or_default();
    !request.body().is_end_stream()
        || ["pin/add", "pin/update", "files/read"].iter().any(|name| command.starts_with(name))
}

/// The whole cluster has one limit on open imports, so each member gives owners only its part.
fn imports_max(members: usize) -> usize {
    IMPORTS_MAX / members.max(1)
}

/// Uploads leave some slots to reads.
fn uploads_max(requests_max: usize, members: usize) -> usize {
    (requests_max - requests_max / 16).min(imports_max(members).max(UPLOADS_MIN))
}

/// Whether `Host` names this machine or is absent. Browsers always send `Host`.
pub(crate) fn is_local(headers: &HeaderMap) -> bool {
    headers
        .get_all(header::HOST)
        .iter()
        .all(|host| Authority::try_from(host.as_bytes()).is_ok_and(|host| is_loopback(&host)))
}

/// For embedders whose budget is below the minimum of the setting.
const REQUESTS_MIN: usize = 64;

/// Lets a client without an owner run 240 uploads on one member, in a cluster of any size, with the usual budget.
const UPLOADS_MIN: usize = 320;

/// The most refused uploads that are read at a time. Together with the request slots, they must leave connections free.
const DRAINS_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use blockraft_catalog::imports::IMPORTS_MAX;

    use super::{DRAINS_MAX, affordable, imports_max, uploads_max};
    use crate::HttpConfig;
    use crate::connections::crowd::Usage;

    /// The slots that a client gets while it is alone.
    fn share(capacity: usize) -> usize {
        (0..=capacity).take_while(|&own| Usage { own, all: own, capacity }.allows_another()).count()
    }

    #[test]
    fn the_slots_follow_the_memory_budget() {
        assert_eq!([1, 64, 128, 256, 480].map(|mib| affordable(mib << 20)), [64, 85, 170, 341, 640]);
        assert_eq!(share(uploads_max(affordable(256 << 20), 3)), 240);
    }

    #[test]
    fn the_default_limits_fit_a_busy_client_and_leave_connections_and_imports_to_others() {
        let HttpConfig { requests_max, connections_max, .. } = HttpConfig::new("1.2.3");
        assert!(400 <= share(requests_max) && 200 <= share(uploads_max(requests_max, 3)));
        assert!(share(requests_max) + DRAINS_MAX < share(connections_max));
        assert!(requests_max + DRAINS_MAX < connections_max);
        for members in 1..=15 {
            assert!(members * imports_max(members) <= IMPORTS_MAX, "{members} members");
            assert!(240 <= share(uploads_max(requests_max, members)), "{members} members");
        }
    }
}
