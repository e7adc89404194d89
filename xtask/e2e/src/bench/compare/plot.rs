//! All cells at a glance: a bar for each system, the longest for the fastest in the cell.

use core::fmt::Write as _;

use crate::bench::compare::plan::Cell;
use crate::bench::compare::score::Score;

/// The bars of all cells.
pub(crate) fn bars(cells: &[(Cell, Vec<Score>)]) -> String {
    let width = cells.iter().flat_map(|(_, scores)| scores).map(|score| score.name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (cell, scores) in cells {
        let throughputs: Vec<f64> = scores.iter().map(Score::median_throughput).collect();
        let fastest = throughputs.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        writeln!(text, "{cell}: operations a second").expect("writing to a String can't fail");
        for (score, throughput) in scores.iter().zip(throughputs) {
            let bar = "#".repeat((throughput / fastest * BAR_MAX).round() as usize);
            writeln!(text, "  {:<width$}  {bar} {throughput:.0}", score.name).expect("writing to a String can't fail");
        }
    }
    text
}

const BAR_MAX: f64 = 50.0;

#[cfg(test)]
mod tests {
    use super::{Cell, Score, bars};
    use crate::bench::kind::Kind;

    #[test]
    fn who_was_not_measured_has_no_bar() {
        let cell = Cell { kind: Kind::Put, block_bytes: 1 << 10, clients: 1 };
        assert_eq!(bars(&[(cell, vec![Score::of("a")])]), "1 KiB, 1 client: operations a second\n  a   0\n");
    }
}
