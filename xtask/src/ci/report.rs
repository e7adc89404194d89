//! The end of a CI run: errors, the slowest tests, the table of steps and the exit status.

use std::panic::{self, AssertUnwindSafe};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};

use crate::ci::steps::Tier;
use crate::skipped::Skipped;
use crate::test::timings::Timing;

/// A line of the table.
pub(crate) struct Row {
    pub(crate) name: &'static str,
    /// Since the start of the run.
    start: Duration,
    took: Duration,
    pub(crate) result: Result<()>,
}

impl Row {
    /// Runs `step`. A panic counts as its failure, since other steps may be waiting for this row.
    pub(crate) fn time(name: &'static str, run_started: Instant, step: impl FnOnce() -> Result<()>) -> Self {
        let start = run_started.elapsed();
        let result = panic::catch_unwind(AssertUnwindSafe(step)).unwrap_or_else(|_| Err(anyhow!("it panicked")));
        Self { name, start, took: run_started.elapsed().saturating_sub(start), result }
    }

    fn skipped(&self) -> Option<&Skipped> {
        self.result.as_ref().err()?.downcast_ref()
    }

    fn failure(&self) -> Option<&anyhow::Error> {
        self.result.as_ref().err().filter(|_| self.skipped().is_none())
    }
}

/// Errors stand next to the table, since readers of a long log begin at its end.
pub(crate) fn render(rows: &[Row], slowest: &[Timing], total: Duration) -> String {
    let mut lines = Vec::new();
    if !slowest.is_empty() {
        lines.push("\nThe slowest tests:".to_owned());
        lines.extend(slowest.iter().map(|test| format!("{:>7}  {}", clock(test.took), test.name)));
    }
    lines.extend(rows.iter().filter_map(|row| Some(format!("\n{} failed: {:#}", row.name, row.failure()?))));
    lines.push(format!("\n{:<10} {:>7} {:>7}", "step", "start", "took"));
    for row in rows {
        let verdict = match row.skipped() {
            Some(reason) => format!("SKIPPED: {reason}"),
            None if row.result.is_ok() => "ok".to_owned(),
            None => "FAILED".to_owned(),
        };
        lines.push(format!("{:<10} {:>7} {:>7}  {verdict}", row.name, clock(row.start), clock(row.took)));
    }
    lines.push(format!("{:<18} {:>7}\n", "total", clock(total)));
    lines.join("\n")
}

/// Fails if a step failed. A full run also fails if something couldn't run, and lists what.
pub(crate) fn check(rows: &[Row], tier: Tier) -> Result<()> {
    let failed: Vec<&str> = rows.iter().filter(|row| row.failure().is_some()).map(|row| row.name).collect();
    let mut errors = Vec::from_iter((!failed.is_empty()).then(|| format!("failed: {}", failed.join(", "))));
    if tier == Tier::Full {
        errors.extend(rows.iter().filter_map(|row| Some(format!("couldn't run {}: {}", row.name, row.skipped()?))));
    }
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

fn clock(time: Duration) -> String {
    let seconds = time.as_secs();
    format!("{}:{:02}", seconds / 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::{Duration, Instant, Row, Skipped, Tier, check, render};

    fn rows() -> [Row; 3] {
        let now = Instant::now();
        [
            Row::time("fmt", now, || Ok(())),
            Row::time("clients", now, || bail!(Skipped("no npm".to_owned()))),
            Row::time("api", now, || bail!("a variant is missing")),
        ]
    }

    #[test]
    fn only_a_full_run_fails_for_what_could_not_run() {
        let error = |count, tier| check(&rows()[..count], tier).err().map(|error| error.to_string());
        assert_eq!(error(2, Tier::Short), None);
        assert_eq!(error(2, Tier::Full).unwrap(), "couldn't run clients: no npm");
        assert_eq!(error(3, Tier::Short).unwrap(), "failed: api");
        assert_eq!(error(3, Tier::Full).unwrap(), "failed: api\ncouldn't run clients: no npm");
    }

    #[test]
    fn the_report_has_each_error_and_each_reason_for_a_skip() {
        let text = render(&rows(), &[], Duration::from_secs(125));
        for part in ["api failed: a variant is missing", "SKIPPED: no npm", "FAILED", "2:05"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
