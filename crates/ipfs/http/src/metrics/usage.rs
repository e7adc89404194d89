//! The metrics of HTTP requests and of pins.

use std::sync::atomic::Ordering;

use blockraft_catalog::PinQuery;
use blockraft_node::{Consistency, Node};

use crate::metrics::text::{MetricKind, MetricsPage};
use crate::traffic::{ROUTES, SECONDS, STATUSES, TrafficMetrics};

#[derive(Clone, Copy, Debug)]
pub(crate) struct PinCount {
    complete: u64,
    incomplete: u64,
}

impl PinCount {
    pub(super) async fn of(node: &Node) -> Option<Self> {
        let (pins, mut query) = (node.pin_set(), PinQuery::default());
        query.is_complete = Some(true);
        let complete = pins.count(&query, Consistency::Local).await.ok()??;
        query.is_complete = Some(false);
        Some(Self { complete, incomplete: pins.count(&query, Consistency::Local).await.ok()?? })
    }
}

impl MetricsPage {
    pub(super) fn http_requests(&mut self, traffic: &TrafficMetrics) {
        const REQUESTS: &str = "blockraft_http_requests_total";
        const TIME: &str = "blockraft_http_request_seconds";
        self.family(
            REQUESTS,
            MetricKind::Counter,
            "HTTP requests by status class; none if the client disconnected first.",
        );
        for (route, name) in ROUTES {
            for (status, count) in STATUSES.iter().zip(&traffic.of(route).statuses) {
                self.sample(REQUESTS, &[("route", &name), ("status", status)], count.load(Ordering::Relaxed));
            }
        }
        self.family(TIME, MetricKind::Histogram, "Time until the HTTP response started or the client disconnected.");
        for (route, name) in ROUTES {
            let counters = traffic.of(route);
            let mut seen = 0;
            for (end, count) in SECONDS.iter().map(f64::to_string).chain(["+Inf".to_owned()]).zip(&counters.times) {
                seen += count.load(Ordering::Relaxed);
                self.sample(&format!("{TIME}_bucket"), &[("route", &name), ("le", &end)], seen);
            }
            let seconds = counters.microseconds.load(Ordering::Relaxed) as f64 / 1e6;
            self.sample(&format!("{TIME}_sum"), &[("route", &name)], seconds);
            self.sample(&format!("{TIME}_count"), &[("route", &name)], seen);
        }
    }

    pub(super) fn pins(&mut self, count: Option<PinCount>) {
        const PINS: &str = "blockraft_pins";
        self.family(PINS, MetricKind::Gauge, "Pins in the cluster; absent until an upgraded cluster has indexed them.");
        if let Some(count) = count {
            self.sample(PINS, &[("state", &"complete")], count.complete);
            self.sample(PINS, &[("state", &"incomplete")], count.incomplete);
        }
    }
}
