//! Counts and times all requests, and begins their records for the request log.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::HOST;
use axum::http::uri::Authority;
use axum::middleware::{Next, from_fn};
use blockraft_node::internal::RequestLog;
use tokio::time::Instant;

use crate::audit::{self, RequestLogRecord};

/// The counters of a server, for each [`RouteGroup`].
#[derive(Debug, Default)]
pub(crate) struct TrafficMetrics([RouteCounters; ROUTES.len()]);

/// A group of routes. Text from a client never becomes a metric label.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RouteGroup {
    Gateway,
    Rpc,
    Pins,
    Other,
}

#[derive(Debug, Default)]
pub(crate) struct RouteCounters {
    /// The number of requests for each status class in [`STATUSES`].
    pub(crate) statuses: [AtomicU64; STATUSES.len()],
    /// A histogram of request durations: one counter for each limit in [`SECONDS`], and one for longer requests.
    pub(crate) times: [AtomicU64; SECONDS.len() + 1],
    pub(crate) microseconds: AtomicU64,
}

/// A request, which is counted when dropped.
struct RequestTimer<'a> {
    counters: &'a RouteCounters,
    begun: Instant,
    status: Option<StatusCode>,
}

impl TrafficMetrics {
    pub(crate) fn around(self: &Arc<Self>, router: Router, route_of: fn(&str) -> RouteGroup) -> Router {
        let traffic = Arc::clone(self);
        router.layer(from_fn(move |mut request: Request, next: Next| {
            let traffic = Arc::clone(&traffic);
            async move {
                let method = request.method();
                let path = request.uri().path();
                let pending =
                    RequestTimer { counters: traffic.of(route_of(path)), begun: Instant::now(), status: None };
                let record = audit::begin(RequestLog::Requests, request.extensions(), || format!("{method} {path}"));
                if record.is_on() {
                    // Fall back to the URI's authority, where HTTP/2 requests carry the host.
                    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
                    record
                        .at_host(host.or_else(|| request.uri().authority().map(Authority::as_str)).unwrap_or_default());
                    request.extensions_mut().insert(RequestLogRecord(record.clone()));
                }
                let response = next.run(request).await;
                pending.end(response.status());
                record.end(|| response.status().as_str().to_owned());
                response
            }
        }))
    }

    pub(crate) const fn of(&self, route: RouteGroup) -> &RouteCounters {
        &self.0[route as usize]
    }
}

impl RouteGroup {
    pub(crate) fn at_api(path: &str) -> Self {
        match path.split('/').nth(1) {
            Some("api") => Self::Rpc,
            Some("pins") => Self::Pins,
            _ => Self::Other,
        }
    }
}

impl RequestTimer<'_> {
    fn end(mut self, status: StatusCode) {
        self.status = Some(status);
    }
}

impl Drop for RequestTimer<'_> {
    fn drop(&mut self) {
        let time = self.begun.elapsed();
        let class = self.status.map_or(0, |status| usize::from(status.as_u16() / 100).clamp(2, 5) - 1);
        self.counters.statuses[class].fetch_add(1, Ordering::Relaxed);
        self.counters.times[SECONDS.partition_point(|end| *end < time.as_secs_f64())].fetch_add(1, Ordering::Relaxed);
        self.counters.microseconds.fetch_add(time.as_micros() as u64, Ordering::Relaxed);
    }
}

pub(crate) const ROUTES: [(RouteGroup, &str); 4] = [
    (RouteGroup::Gateway, "gateway"),
    (RouteGroup::Rpc, "rpc"),
    (RouteGroup::Pins, "pins"),
    (RouteGroup::Other, "other"),
];

/// The labels of the status classes. `none` is for requests that ended before they got a response.
pub(crate) const STATUSES: [&str; 5] = ["none", "2xx", "3xx", "4xx", "5xx"];

pub(crate) const SECONDS: [f64; 14] =
    [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0];
