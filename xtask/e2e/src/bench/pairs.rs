//! A number beside a control, measured in the same rounds.

use crate::bench::row::Row;
use crate::bench::samples::Samples;

/// The number and the control of every round.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pairs(pub(crate) Vec<[f64; 2]>);

impl Pairs {
    /// Rows for the number, for the control, and for the ratio, which is taken round by round.
    pub(crate) fn rows(&self, title: &str, [name, control]: [&str; 2], unit: &str) -> Vec<Row> {
        let all = |of: fn(&[f64; 2]) -> f64| self.0.iter().map(of).collect::<Samples>();
        let rows = [
            Row::of(format!("{title}: {name}"), &all(|pair| pair[0]), unit),
            Row::of(format!("{title}: {control}"), &all(|pair| pair[1]), unit),
            Row::of(format!("{title}: {name} / {control}"), &all(|pair| pair[0] / pair[1]), "times"),
        ];
        rows.into_iter().flatten().collect()
    }
}

/// The indices of a pair in the order of measurement: the two sides go first in turn.
pub(crate) const fn order(round: u32) -> [usize; 2] {
    if round.is_multiple_of(2) { [1, 0] } else { [0, 1] }
}

#[cfg(test)]
mod tests {
    use super::Pairs;

    #[test]
    fn ratios_are_taken_round_by_round() {
        let rows = Pairs(vec![[4.0, 8.0], [2.0, 4.0], [3.0, 8.0]]).rows("gets", ["a", "b"], "MB/s");
        assert_eq!(rows.iter().map(|row| row.value).collect::<Vec<_>>(), [3.0, 8.0, 0.5]);
    }
}
