//! The text format of Prometheus.

use std::fmt::{Display, Write};

/// The text of a metrics page that is being written.
pub(super) struct MetricsPage(pub(super) String);

/// The type of a metric.
#[derive(Clone, Copy)]
pub(super) enum MetricKind {
    Gauge,
    Counter,
    Histogram,
}

impl MetricsPage {
    pub(super) fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.family(name, MetricKind::Gauge, help);
        self.sample(name, &[], value);
    }

    /// Writes a gauge's description, and its sample only if `value` is `Some`.
    pub(super) fn optional_gauge(&mut self, name: &str, help: &str, value: Option<u64>) {
        self.family(name, MetricKind::Gauge, help);
        if let Some(value) = value {
            self.sample(name, &[], value);
        }
    }

    pub(super) fn counter(&mut self, name: &str, help: &str, value: impl Display) {
        self.family(name, MetricKind::Counter, help);
        self.sample(name, &[], value);
    }

    pub(super) fn family(&mut self, name: &str, kind: MetricKind, help: &str) {
        let kind = match kind {
            MetricKind::Gauge => "gauge",
            MetricKind::Counter => "counter",
            MetricKind::Histogram => "histogram",
        };
        self.write(format_args!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
    }

    pub(super) fn sample(&mut self, name: &str, labels: &[(&str, &dyn Display)], value: impl Display) {
        self.write(format_args!("{name}"));
        for (index, (label, text)) in labels.iter().enumerate() {
            let text = text.to_string().replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            let before = if index == 0 { '{' } else { ',' };
            self.write(format_args!("{before}{label}=\"{text}\""));
        }
        self.write(format_args!("{} {value}\n", if labels.is_empty() { "" } else { "}" }));
    }

    fn write(&mut self, text: std::fmt::Arguments<'_>) {
        // Writing to a string can't fail.
        let _written = self.0.write_fmt(text);
    }
}
