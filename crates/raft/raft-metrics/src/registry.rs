//! Registers metrics with their help texts and the user's labels.

use core::fmt::Debug;

use metrics::{
    Counter, Gauge, Histogram, Label, Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge,
    histogram,
};

#[derive(Clone)]
pub(crate) struct MetricsRegistry {
    common: Vec<Label>,
}

impl MetricsRegistry {
    pub(crate) fn new(labels: &[(&str, &str)]) -> Self {
        Self { common: labels.iter().map(label).collect() }
    }

    pub(crate) fn counter(&self, name: &'static str, help: &'static str, own: &[(&str, &str)]) -> Counter {
        describe_counter!(name, help);
        counter!(name, self.labels(own))
    }

    pub(crate) fn gauge(&self, name: &'static str, help: &'static str, own: &[(&str, &str)]) -> Gauge {
        describe_gauge!(name, help);
        gauge!(name, self.labels(own))
    }

    pub(crate) fn histogram(&self, name: &'static str, help: &'static str, own: &[(&str, &str)]) -> Histogram {
        describe_histogram!(name, Unit::Seconds, help);
        histogram!(name, self.labels(own))
    }

    fn labels(&self, own: &[(&str, &str)]) -> Vec<Label> {
        let common = self.common.iter().filter(|label| own.iter().all(|(name, _)| *name != label.key()));
        common.cloned().chain(own.iter().map(label)).collect()
    }
}

/// Converts an enum variant's `Debug` name to snake case, for use as a label value. So an error kind that
/// `blockraft-raft` adds later automatically gets its own label value.
pub(crate) fn snake_case(variant: &dyn Debug) -> String {
    let mut label = String::new();
    for letter in format!("{variant:?}").chars() {
        if letter.is_ascii_uppercase() && !label.is_empty() {
            label.push('_');
        }
        label.push(letter.to_ascii_lowercase());
    }
    label
}

fn label(&(name, value): &(&str, &str)) -> Label {
    Label::new(name.to_owned(), value.to_owned())
}
