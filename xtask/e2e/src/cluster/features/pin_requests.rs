//! The pinning service: pin requests, replacements, and pin requests whose blocks come late or never.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xtask::live::wait;

use crate::cluster::model::dag::{Dag, raw};
use crate::cluster::model::endpoint::text;
use crate::cluster::model::history::Facts;
use crate::cluster::model::pin;
use crate::cluster::model::run_state::{Case, Fact, Feature, RunState};

pub(crate) const FEATURE: Feature =
    Feature { name: "pin-requests", scripts: &[replaced, failing, pinned_again], check, ..Feature::EMPTY };

fn replaced(case: &mut Case<'_>) -> Result<()> {
    let (old, before) = pinned(case)?;
    let dag = case.dag("new");
    let after = case.pin(&dag, &case.name);
    let mut part = dag.clone();
    if case.rng.below(2) == 0 {
        part.blocks.retain(|cid, _| *cid == dag.root);
    }
    case.ask("store blocks", |at| at.store(&part))?;
    case.allow(&[&before, &after]);
    case.allow(&[&after]);
    let new = request_pin(case, &old, &dag)?;
    complete(case, &new, &dag)?;
    poll("the replaced pin stays", || {
        Ok(case.ask("ask for the old pin", |at| at.http(&format!("GET {old}"), &[]))?.status == 404)
    })?;
    case.reach(&[&after])?;
    delete(case, &new, &[])
}

/// A replacement whose blocks never come leaves the old pin alone.
fn failing(case: &mut Case<'_>) -> Result<()> {
    let (old, before) = pinned(case)?;
    let dag = case.dag("never");
    case.history.own(case.pin(&dag, &case.name).0);
    let new = request_pin(case, &old, &dag)?;
    poll("an order without blocks doesn't fail", || Ok(status(case, &new)?["status"] == "failed"))?;
    delete(case, &new, &[&before])?;
    delete(case, &old, &[])
}

/// A pin that is acknowledged after its failed replacement outlasts the late blocks.
fn pinned_again(case: &mut Case<'_>) -> Result<()> {
    let (old, before) = pinned(case)?;
    let dag = case.dag("late");
    let after = case.pin(&dag, &case.name);
    case.history.own(after.0.clone());
    let new = request_pin(case, &old, &dag)?;
    case.ask("pin add of the old pin", |at| pin::add(at, &before.0))?;
    case.allow(&[&before, &after]);
    complete(case, &new, &dag)?;
    case.reach(&[&before, &after])?;
    delete(case, &new, &[&before])
}

/// Each node's index counts the named recursive pins and finds them by name, also those from before an upgrade.
fn check(run_state: &RunState, facts: &Facts) -> Result<()> {
    let mut counts = BTreeMap::from([(String::new(), 0_usize)]);
    // The pins of a root's CIDv0 and CIDv1 are one fact, but count twice.
    let listed = run_state.pins(&run_state.any()?)?;
    let keys = listed.iter().map(|((key, _), _)| key).filter(|key| facts.contains_key(*key));
    for [_, kind, name] in keys.filter_map(|key| pin::parts(key)) {
        let name = name.split(' ').next().unwrap_or_default();
        if kind == "recursive" && !name.is_empty() && !name.starts_with("blockraft/") {
            *counts.entry(String::new()).or_default() += 1;
            *counts.entry(format!("&name={name}")).or_default() += 1;
        }
    }
    for at in run_state.endpoints() {
        let get = |request: &str| anyhow::Ok(serde_json::from_slice::<Value>(&at.expect(200, request, &[])?)?);
        poll("the index of pins stays incomplete", || Ok(get("GET /page/pins")?["total"].is_u64()))?;
        for (filter, count) in &counts {
            let told = get(&format!("GET /pins?limit=1{filter}"))?;
            ensure!(told["count"] == *count, "node {} doesn't count {count} pins for `{filter}`: {told}", at.node);
        }
    }
    Ok(())
}

/// The path and the fact of a new, complete pin request.
fn pinned(case: &mut Case<'_>) -> Result<(String, Fact)> {
    let dag = case.dag("old");
    let fact = case.pin(&dag, &case.name);
    case.ask("store the blocks", |at| at.store(&dag))?;
    case.allow(&[&fact]);
    let path = request_pin(case, "/pins", &dag)?;
    complete(case, &path, &dag)?;
    case.reach(&[&fact])?;
    Ok((path, fact))
}

fn request_pin(case: &mut Case<'_>, path: &str, dag: &Dag) -> Result<String> {
    let request = format!("POST {path}");
    let body = json!({ "cid": dag.root.to_string(), "name": case.name }).to_string();
    let told = case.ask(&format!("{request} {body}"), |at| at.expect(202, &request, body.as_bytes()))?;
    Ok(format!("/pins/{}", text(&serde_json::from_slice::<Value>(&told)?["requestid"])))
}

/// Supplies missing blocks until the request is pinned. A size that isn't provisional must be exact.
fn complete(case: &mut Case<'_>, path: &str, dag: &Dag) -> Result<()> {
    let lengths: BTreeMap<_, _> = dag.blocks.iter().map(|(cid, bytes)| (raw(cid), bytes.len())).collect();
    let size = [lengths.len(), lengths.values().sum()].map(|number| number.to_string());
    poll("the order stays incomplete", || {
        let told = status(case, path)?;
        let info = &told["info"];
        let is_pinned = told["status"] == "pinned";
        if told["status"] == "failed" {
            case.ask("store the blocks", |at| at.store(dag))?;
        } else if is_pinned && info["status_details"].is_null() {
            ensure!(size == [text(&info["blocks"]), text(&info["bytes"])], "the size is {size:?}, not {info}");
        }
        Ok(is_pinned)
    })
}

fn status(case: &mut Case<'_>, path: &str) -> Result<Value> {
    let request = format!("GET {path}");
    Ok(serde_json::from_slice(&case.ask(&request, |at| at.expect(200, &request, &[]))?)?)
}

fn delete(case: &mut Case<'_>, path: &str, state: &[&Fact]) -> Result<()> {
    let request = format!("DELETE {path}");
    case.change(&request, state, |at| at.expect(202, &request, &[])).map(drop)
}

pub(super) fn poll(complaint: &str, mut is_done: impl FnMut() -> Result<bool>) -> Result<()> {
    let end = Instant::now() + Duration::from_secs(90);
    while !is_done()? {
        ensure!(Instant::now() < end, "{complaint}");
        wait::pause(Duration::from_millis(200));
    }
    Ok(())
}
