//! A measured number, beside the limit of the machine.

use std::fmt::Write as _;

use serde::Serialize;

use crate::bench::samples::Samples;

/// A number with a name in plain words. After several measurements, it is the median, with the extremes beside it.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Row {
    pub(crate) name: String,
    pub(crate) value: f64,
    pub(crate) unit: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) min: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max: Option<f64>,
    /// The machine's number without a cluster, in the same unit and minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) floor: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) floor_min: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) floor_max: Option<f64>,
    /// `value` divided by the baseline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ratio: Option<f64>,
    /// The limit for the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) limit: Option<f64>,
    /// The least value that meets the goal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) goal: Option<f64>,
    /// The mean CPU time of a node, for the whole job or, if the value is a rate, for one operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cpu_ms_per_node: Option<f64>,
    /// The work and the system, if the plot has a bar for the row.
    #[serde(skip)]
    pub(crate) bar: Option<[String; 2]>,
}

impl Row {
    /// A row for a single measurement.
    pub(crate) fn new(name: impl Into<String>, value: f64, unit: &str) -> Self {
        Self { name: name.into(), value, unit: unit.to_owned(), ..Self::default() }
    }

    /// A row for several measurements; `None` without any.
    pub(crate) fn of(name: impl Into<String>, samples: &Samples, unit: &str) -> Option<Self> {
        let spread = samples.spread()?;
        Some(Self { min: Some(spread.min), max: Some(spread.max), ..Self::new(name, spread.median, unit) })
    }

    /// Adds the baseline.
    pub(crate) fn beside(self, baseline: &Samples) -> Self {
        match baseline.spread() {
            Some(baseline) if baseline.median > 0.0 => Self {
                ratio: Some(self.value / baseline.median),
                floor: Some(baseline.median),
                floor_min: Some(baseline.min),
                floor_max: Some(baseline.max),
                ..self
            },
            _ => self,
        }
    }

    /// Gives the row a bar in the plot.
    pub(crate) fn drawn(self, work: &str, system: &str) -> Self {
        Self { bar: Some([work.to_owned(), system.to_owned()]), ..self }
    }

    /// Adds the limit.
    pub(crate) fn within(self, limit: f64) -> Self {
        Self { limit: Some(limit), ..self }
    }

    /// Adds the goal.
    pub(crate) fn at_least(self, goal: f64) -> Self {
        Self { goal: Some(goal), ..self }
    }

    /// Prints the row at once, in columns of a fixed width.
    pub(crate) fn print(self) {
        print!("{}", table(&[Self { name: format!("  {:<60}", self.name), ..self }]));
    }
}

/// The rows as text for people.
pub(crate) fn table(rows: &[Row]) -> String {
    let width = rows.iter().map(|row| row.name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for row in rows {
        let Row {
            name,
            value,
            unit,
            min,
            max,
            floor: baseline,
            floor_min: baseline_min,
            floor_max: baseline_max,
            ratio,
            limit,
            goal,
            ..
        } = row;
        let mut beside = row.cpu_ms_per_node.map(|ms| format!("  CPU per node {ms:>9.2} ms")).unwrap_or_default();
        if let (Some(min), Some(max)) = (min, max) {
            beside.push_str(&format!("  {min:.2} to {max:.2}"));
        }
        if let (Some(baseline), Some(min), Some(max), Some(ratio)) = (baseline, baseline_min, baseline_max, ratio) {
            beside.push_str(&format!("  {ratio:.3} of {baseline:.0} ({min:.0} to {max:.0})"));
        }
        if let Some(limit) = limit {
            let verdict = if value <= limit { "within" } else { "OVER" };
            beside.push_str(&format!("  {verdict} {limit}"));
        }
        if let Some(goal) = goal {
            let verdict = if goal <= value { "reaches" } else { "UNDER" };
            beside.push_str(&format!("  {verdict} {goal}"));
        }
        writeln!(text, "{name:<width$}  {value:>10.2} {unit:<9}{beside}").expect("writing to a String can't fail");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{Row, Samples, table};

    #[test]
    fn a_row_has_baseline_and_ratio_together_or_neither() {
        let bare = Row::new("a", 3.0, "ms");
        assert_eq!(serde_json::to_string(&bare).unwrap(), r#"{"name":"a","value":3.0,"unit":"ms"}"#);
        assert_eq!(bare.clone().beside(&Samples::default()), bare);
        let beside = bare.beside(&[1.0, 2.0, 4.0].into_iter().collect());
        assert_eq!((beside.floor, beside.ratio), (Some(2.0), Some(1.5)));
        assert!(table(&[beside]).contains("1.500 of 2 (1 to 4)"));
    }

    #[test]
    fn cpu_time_stands_beside_wall_time() {
        let text = table(&[Row { cpu_ms_per_node: Some(2.0), ..Row::new("a", 3.0, "ms") }]);
        assert_eq!(text.split_whitespace().collect::<Vec<_>>().join(" "), "a 3.00 ms CPU per node 2.00 ms");
    }

    #[test]
    fn a_row_over_its_limit_says_so() {
        assert!(table(&[Row::new("a", 3.0, "ms").within(2.0)]).contains("OVER 2"));
        assert!(table(&[Row::new("a", 2.0, "ms").within(2.0)]).contains("within 2"));
        assert!(table(&[Row::new("a", 1.0, "times").at_least(2.0)]).contains("UNDER 2"));
        assert!(table(&[Row::new("a", 2.0, "times").at_least(2.0)]).contains("reaches 2"));
    }

    #[test]
    fn repeated_measurements_tell_their_median_and_extremes() {
        let row = Row::of("a", &[9.0, 1.0, 3.0].into_iter().collect(), "ms").unwrap();
        assert_eq!((row.value, row.min, row.max), (3.0, Some(1.0), Some(9.0)));
        assert_eq!(Row::of("a", &Samples::default(), "ms"), None);
    }
}
