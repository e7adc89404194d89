//! Keeps the time of each test, from the JUnit reports of cargo-nextest.

use std::cmp::Reverse;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::workspace::Workspace;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Timing {
    /// The test binary, and the test with its modules.
    pub(crate) name: String,
    pub(crate) took: Duration,
}

/// Saves the report that nextest has just written with `profile`, if any, since its next run would overwrite it.
pub(crate) fn keep(workspace: &Workspace, profile: &str) -> Result<()> {
    let report = workspace.root().join(STORE).join(profile).join("junit.xml");
    let kept = directory(workspace);
    if report.exists() {
        fs::create_dir_all(&kept)?;
        fs::rename(&report, kept.join(format!("{profile}.xml")))
            .with_context(|| format!("can't move {}", report.display()))?;
    }
    Ok(())
}

/// Deletes the saved reports.
pub(crate) fn clear(workspace: &Workspace) -> Result<()> {
    let kept = directory(workspace);
    if kept.exists() {
        fs::remove_dir_all(&kept).with_context(|| format!("can't remove {}", kept.display()))?;
    }
    Ok(())
}

/// The `count` slowest tests of the saved reports, slowest first.
pub(crate) fn slowest(workspace: &Workspace, count: usize) -> Vec<Timing> {
    let files = fs::read_dir(directory(workspace)).into_iter().flatten().flatten();
    let mut all: Vec<Timing> =
        files.filter_map(|file| fs::read_to_string(file.path()).ok()).flat_map(|text| parse(&text)).collect();
    all.sort_by_key(|test| Reverse(test.took));
    all.truncate(count);
    all
}

/// The names of tests contain nothing that XML escapes.
fn parse(report: &str) -> Vec<Timing> {
    let timing = |element: &str| {
        let attribute = |name: &str| element.split_once(&format!(" {name}=\""))?.1.split('"').next();
        let took = Duration::try_from_secs_f64(attribute("time")?.parse().ok()?).ok()?;
        Some(Timing { name: format!("{} {}", attribute("classname")?, attribute("name")?), took })
    };
    report.split("<testcase").skip(1).filter_map(timing).collect()
}

fn directory(workspace: &Workspace) -> PathBuf {
    workspace.root().join(STORE).join("reports")
}

/// Nextest's default, whatever cargo's target directory is.
const STORE: &str = "target/nextest";

#[cfg(test)]
mod tests {
    use super::{Duration, Timing, parse};

    #[test]
    fn a_report_gives_the_time_of_each_test_and_not_of_the_suite() {
        let report = r#"<testsuites name="nextest-run" time="9.0"><testsuite name="core" tests="1">
            <testcase name="tests::votes" classname="core" timestamp="2027-01-03T09:00:00Z" time="1.500"/>"#;
        assert_eq!(parse(report), [Timing { name: "core tests::votes".into(), took: Duration::from_millis(1500) }]);
    }
}
