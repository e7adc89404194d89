//! Admission of requests: a limit on concurrent requests, and a check of the header `Host`.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use tokio::sync::Semaphore;

use crate::caller::is_loopback;
use crate::crowd::Crowd;
use crate::held::Held;
use crate::patience::Hurried;
use crate::rpc::upload::drain_refused;

/// Marks a request of an address that has too many under way. The routes refuse such a request in their own form.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Crowded;

/// The address of a client on another machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Remote(pub(crate) IpAddr);

/// Refuses requests beyond `requests_max` at a time, and [`Crowded`] ones, and counts them in `overloads`.
///
/// A request ends with the last byte of its answer. The last quarter of the places is for addresses with few requests,
/// and for uploads without long pauses. The last sixteenth is for requests without a body.
pub(crate) fn bounded(router: Router, requests_max: usize, overloads: Arc<AtomicU64>) -> Router {
    let crowd = Crowd::default();
    let room = Arc::new(Semaphore::new(requests_max));
    let drains = Arc::new(Semaphore::new(DRAINS_MAX));
    router.layer(from_fn(move |mut request: Request, next: Next| {
        let (free, drains) = (room.available_permits(), Arc::clone(&drains));
        let is_short = free <= requests_max / 4;
        if is_short {
            request.extensions_mut().insert(Hurried);
        }
        let most = if is_short { FEW_REQUESTS } else { usize::MAX };
        let is_reserved = free <= requests_max / 16 && !request.body().is_end_stream();
        let counted = request.extensions().get::<Remote>().map(|remote| crowd.admit(remote.0, most));
        let is_crowded = request.extensions().get::<Crowded>().is_some() || matches!(counted, Some(None));
        let place = if is_crowded || is_reserved { None } else { Arc::clone(&room).try_acquire_owned().ok() };
        let place = place.map(|place| (place, counted));
        if place.is_none() {
            overloads.fetch_add(1, Ordering::Relaxed);
        }
        async move {
            let Some(place) = place else {
                let (parts, body) = request.into_parts();
                if let Ok(_drain) = drains.try_acquire_owned() {
                    drain_refused(&parts.headers, body).await;
                }
                let refusal = "too many concurrent requests; retry later\n";
                return (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "1")], refusal).into_response();
            };
            next.run(request).await.map(|body| Body::new(Held { body, _until_end: place }))
        }
    }))
}

/// Whether `Host` names this machine or is absent. Browsers always send `Host`.
pub(crate) fn is_local(headers: &HeaderMap) -> bool {
    headers
        .get_all(header::HOST)
        .iter()
        .all(|host| Authority::try_from(host.as_bytes()).is_ok_and(|host| is_loopback(&host)))
}

/// The requests that an address may have under way when places are short.
const FEW_REQUESTS: usize = 4;

/// The most refused uploads that are read at a time. Each keeps a connection from other clients.
const DRAINS_MAX: usize = 256;
