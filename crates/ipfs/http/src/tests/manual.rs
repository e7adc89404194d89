//! The reference pages list exactly the routes, RPC commands, overview fields and metrics that exist.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use serde_json::Value;

use crate::owner_access::allows_command;
use crate::rpc::guard::scope_of;
use crate::tests::cold_site::{ColdSite, metrics_with};
use crate::tests::fake_swarm::FakeSwarm;
use crate::tests::owner_table::sources;

#[test]
fn the_reference_lists_every_route_with_its_methods() {
    let sources = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    let mut routes = BTreeSet::new();
    for call in sources.split(".route(").skip(1) {
        let (path, handlers) = call.split_once("\n}").map_or(call, |(call, _)| call).split_once(',').unwrap();
        let paths = match path.trim().trim_matches('"') {
            // The static files of the web page.
            "file.path" => vec!["/", "/page/{file}"],
            path => vec![path],
        };
        let methods = ["get", "head", "post", "put", "patch", "delete", "options", "any"];
        let methods = Vec::from_iter(methods.into_iter().filter(|method| handlers.contains(&format!("{method}("))));
        assert!(!methods.is_empty(), "teach this test the methods of {path}");
        for method in methods {
            // The RPC checks the method itself.
            let method = method.replace("any", "post").to_uppercase();
            routes.extend(paths.iter().map(|path| format!("{method} {}", path.replace('*', ""))));
        }
    }
    assert_lists(HTTP_API, "Route", 0, &routes);
}

#[test]
fn the_reference_lists_every_rpc_command_with_its_permissions() {
    let lines = include_str!("../rpc/options.txt").lines().filter(|line| line.starts_with(char::is_lowercase));
    let commands = lines
        .filter_map(|line| line.split(' ').next())
        .map(|name| format!("{name} {} {}", scope_of(name), if allows_command(name) { "yes" } else { "no" }));
    assert_lists(HTTP_API, "Command", 2, &commands.collect());
}

#[tokio::test]
async fn the_reference_lists_every_overview_field() {
    let (cold, _swarm) = with_bucket_and_swarm().await;
    let overview: Value = serde_json::from_slice(&cold.site.ask_api("/overview", &[]).await.body).unwrap();
    let objects = [("", ""), ("members[].", "/members/0"), ("bucket.", "/bucket"), ("swarm.", "/swarm")];
    let fields = objects.into_iter().flat_map(|(prefix, pointer)| {
        overview.pointer(pointer).unwrap().as_object().unwrap().keys().map(move |key| format!("{prefix}{key}"))
    });
    assert_lists(HTTP_API, "Field", 0, &fields.collect());
}

#[tokio::test]
async fn the_reference_lists_every_metric_with_its_type_and_labels() {
    let (cold, _swarm) = with_bucket_and_swarm().await;
    let metrics = metrics_with(&cold.site, "blockraft_catalog_suspect").await;
    let types = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    assert_lists(METRICS, "Metric", 1, &types.map(str::to_owned).collect());
    for family in metrics.split("# TYPE ").skip(1) {
        let Some(sample) = family.lines().nth(1).filter(|line| !line.starts_with('#')) else { continue };
        let labels = sample.split(['{', ',']).filter_map(|pair| Some(pair.split_once('=')?.0));
        let labels = Vec::from_iter(labels.filter(|label| *label != "le")).join(", ");
        let entry = format!("{} {labels}", family.lines().next().unwrap());
        assert!(entries(METRICS, "Metric", 2).contains(&entry), "wrong labels, expected: {entry}");
    }
}

async fn with_bucket_and_swarm() -> (ColdSite, Arc<FakeSwarm>) {
    let cold = ColdSite::new().await;
    cold.attach().await;
    let swarm = FakeSwarm::attach(cold.node());
    (cold, swarm)
}

/// Compares the page with `actual`. As negative controls, a removed row and an invented row must both be noticed.
#[track_caller]
fn assert_lists(page: &str, heading: &str, columns: usize, actual: &BTreeSet<String>) {
    let compare = |page: &str| {
        let listed = entries(page, heading, columns);
        [actual - &listed, &listed - actual]
    };
    let [missing, stale] = compare(page);
    assert!(missing.is_empty() && stale.is_empty(), "missing from the page: {missing:?}; stale: {stale:?}");

    let row = format!("{}\n", rows(page, heading)[0]);
    assert_eq!(compare(&page.replace(&row, "")).map(|found| found.is_empty()), [false, true]);
    let invented = format!("{row}| `invented` | | |\n");
    assert_eq!(compare(&page.replace(&row, &invented)).map(|found| found.is_empty()), [true, false]);
}

/// Each name in a row's first cell, followed by the next `columns` cells.
fn entries(page: &str, heading: &str, columns: usize) -> BTreeSet<String> {
    let mut entries = BTreeSet::new();
    for row in rows(page, heading) {
        let row = row.replace('`', "");
        let cells = Vec::from_iter(row.split('|').map(str::trim));
        entries.extend(cells[1].split(", ").map(|name| [&[name][..], &cells[2..2 + columns]].concat().join(" ")));
    }
    entries
}

/// The rows of all tables whose first column has this heading.
fn rows<'a>(page: &'a str, heading: &str) -> Vec<&'a str> {
    let tables = page.split("\n\n").filter(|block| block.starts_with(&format!("| {heading} |")));
    tables.flat_map(|table| table.lines().skip(2)).collect()
}

const HTTP_API: &str = include_str!("../../../../../docs/reference/http-api.md");
const METRICS: &str = include_str!("../../../../../docs/reference/metrics.md");
