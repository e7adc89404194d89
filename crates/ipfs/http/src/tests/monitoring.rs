//! The dashboard and the alert rules name metrics that exist.

use std::collections::BTreeSet;

use crate::tests::cold_site::{ColdSite, metrics_with};
use crate::tests::fake_swarm::FakeSwarm;

#[tokio::test]
async fn each_metric_of_the_dashboard_and_the_alerts_exists() {
    let cold = ColdSite::new().await;
    cold.attach().await;
    let _swarm = FakeSwarm::attach(&cold.site.access.node);
    let known = known(&metrics_with(&cold.site, "blockraft_catalog_suspect").await);
    assert_eq!(unknown(DASHBOARD, &known), BTreeSet::new());
    assert_eq!(unknown(ALERTS, &known), BTreeSet::new());

    // The check notices a wrong name.
    let wrong = ALERTS.replace("blockraft_store_state", "blockraft_store_mood");
    assert_eq!(unknown(&wrong, &known), BTreeSet::from(["blockraft_store_mood"]));
}

#[test]
fn each_alert_says_what_to_do() {
    let count = |text: &str| ALERTS.matches(text).count();
    assert!(count("- alert: ") > 10);
    assert_eq!((count(" summary: "), count(" action: ")), (count("- alert: "), count("- alert: ")));
}

/// The names of all series, from the types on the page.
fn known(metrics: &str) -> BTreeSet<String> {
    let types = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    types
        .flat_map(|(name, kind)| {
            let suffixes: &[&str] = if kind == "histogram" { &["_bucket", "_sum", "_count"] } else { &[""] };
            suffixes.iter().map(move |suffix| format!("{name}{suffix}"))
        })
        .collect()
}

/// The names in `text` that no metric has.
fn unknown<'a>(text: &'a str, known: &BTreeSet<String>) -> BTreeSet<&'a str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| word.starts_with("blockraft_") && !known.contains(*word)).collect()
}

const DASHBOARD: &str = include_str!("../../../../../deploy/monitoring/dashboard.json");
const ALERTS: &str = include_str!("../../../../../deploy/monitoring/alerts.yml");
