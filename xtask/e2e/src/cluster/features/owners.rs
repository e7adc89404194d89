//! Owners over HTTP: shared content, foreign pins, quotas, renewals, expiry and kept versions.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cluster::control::Control;
use crate::cluster::features::pin_requests::poll;
use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, Unavailable, first, text, unless};
use crate::cluster::model::history::{Facts, Keys};
use crate::cluster::model::pin;
use crate::cluster::model::run_state::{Case, Fact, Feature, REFUSED_OWNER, RunState};

/// Each case has owners of its own, and leaves pins for the recount.
pub(crate) const FEATURE: Feature = Feature {
    name: "tenants",
    prepare: before_upgrade,
    scripts: &[apart, expiring, limited, deployed, nearly_full, unpinned, after_upgrade],
    key: "owner",
    observe,
    check,
    ..Feature::EMPTY
};

/// Two owners pin one root under one name, and neither reaches the other's pins.
fn apart(case: &mut Case<'_>) -> Result<()> {
    let ann = User::new(case, "ann", " --quota 1GiB")?;
    let bob = User::new(case, "bob", "")?;
    let dag = case.dag("common");
    let name = case.name.clone();
    let plain = ann.pin(case, &dag, "");
    let ordered = ann.pin(case, &dag, &name);
    let twin = bob.pin(case, &dag, &name);
    ann.add(case, "dag/import", &dag.car(), &[&plain])?;
    case.allow(&[&plain, &ordered]);
    let pin_request = json!({ "cid": dag.root.to_string(), "name": name }).to_string();
    let path = format!("/pins/{}", text(&ann.send(case, 202, "POST /pins", &pin_request)?["requestid"]));
    poll("the order stays incomplete", || Ok(ann.send(case, 200, &format!("GET {path}"), "")?["status"] == "pinned"))?;

    for (method, body) in [("GET", ""), ("DELETE", ""), ("POST", pin_request.as_str())] {
        bob.send(case, 404, &format!("{method} {path}"), body)?;
    }
    let unpin = format!("pin/rm?arg={}", dag.root);
    ensure!(unless(&["not pinned"], bob.call(case, &unpin))?.is_none(), "a foreign pin was removed");
    ensure!(bob.send(case, 200, "GET /pins", "")?["count"] == 0 && !bob.has_pins(case)?, "foreign pins are listed");
    // Garbage collection has to end this charge.
    bob.add(case, "block/put", name.as_bytes(), &[&plain, &ordered])?;
    bob.change(case, &format!("pin/add?arg={}&name={name}", dag.root), &[&plain, &ordered, &twin])?;
    ann.change(case, &unpin, &[&twin])?;
    case.ask("dag/export", |at| at.export(&dag.root)).map(drop)
}

/// A pin goes after its time, and another owner's pin of the root stays.
fn expiring(case: &mut Case<'_>) -> Result<()> {
    let ann = User::new(case, "ann", "")?;
    let bob = User::new(case, "bob", " --quota 1GiB")?;
    let dag = case.dag("expiring");
    let lasting = ann.pin(case, &dag, "");
    let brief = bob.pin(case, &dag, "");
    ann.add(case, "dag/import?expire-at=2200-01-01T00:00:00Z", &dag.car(), &[&lasting])?;
    bob.add(case, "dag/import", &dag.car(), &[&lasting, &brief])?;
    case.allow(&[&lasting]);
    let begun = Instant::now();
    let expire = format!("pin expire {}s {} --owner {}", LIFE.as_secs(), dag.root, bob.name);
    case.ask(&expire, |at| at.cli(&expire))?;
    poll("an expired pin stays", || Ok(!bob.has_pins(case)?))?;
    ensure!(begun.elapsed() >= LIFE, "a pin expired early");
    case.reach(&[&lasting])
}

/// A higher quota gives more space, and an unpin frees space again.
fn limited(case: &mut Case<'_>) -> Result<()> {
    let ann = User::new(case, "ann", "")?;
    let files = [0, 1, 2].map(|number| Dag::leaf(format!("{number}{:999}", case.name)));
    let [one, two, three] = files.each_ref().map(|file| ann.pin(case, file, ""));
    let [low, high] = ["1999", "2000"].map(|bytes| (format!("owner {} quota", ann.name), bytes.to_owned()));
    let set = |at: &Endpoint, quota: &Fact| at.cli(&format!("owner set {} --quota {}", ann.name, quota.1));
    case.change("owner set", &[&low], |at| set(at, &low))?;
    ann.add(case, ADD, files[0].bytes(), &[&low, &one])?;
    ensure!(unless(&["status 507"], ann.upload(case, ADD, files[1].bytes()))?.is_none(), "the quota doesn't hold");
    case.change("owner set", &[&high, &one], |at| set(at, &high))?;
    ann.add(case, ADD, files[1].bytes(), &[&high, &one, &two])?;
    ann.change(case, &format!("pin/rm?arg={}", files[0].root), &[&high, &two])?;
    ann.add(case, ADD, files[2].bytes(), &[&high, &two, &three])
}

/// At 90 % of its quota, an owner pins its root again, renews that pin, has an upload refused, and uploads a small file.
fn nearly_full(case: &mut Case<'_>) -> Result<()> {
    let ann = User::new(case, "ann", " --quota 100000")?;
    let [large, small] = [90, 9].map(|count| Dag::leaf(format!("{:1000}", case.name).repeat(count)));
    let plain = ann.pin(case, &large, "");
    let named = ann.pin(case, &large, &case.name);
    let last = ann.pin(case, &small, "");
    ann.add(case, ADD, large.bytes(), &[&plain])?;
    ann.request_pin(case, &large, &[&plain, &named])?;
    ann.renew(case)?;
    case.reach(&[&plain, &named])?;
    ann.exceed_quota(case, ADD)?;
    let is_disturbed = case.is_under_load && case.run_state.has_faults;
    ann.add(case, ADD, small.bytes(), &[&plain, &named, &last]).map_err(|error| {
        // A fault can keep the node from refunding the refused upload.
        if is_disturbed && format!("{error:#}").contains("quota") { error.context(Unavailable) } else { error }
    })
}

/// One owner's uploads without a pin succeed. Those of another are refused midway, unless a fault interrupts them first.
fn unpinned(case: &mut Case<'_>) -> Result<()> {
    let ann = User::new(case, REFUSED_OWNER, " --quota 10000")?;
    let bob = User::new(case, "bob", " --quota 1GiB")?;
    let leaves = Vec::from_iter((0..400).map(|leaf| Dag::leaf(format!("{leaf:4}{:27};", case.name))));
    let car = Dag::above(&case.name, &leaves).car();
    let import = "dag/import?pin-roots=false";
    case.run_state.records().owners.insert(ann.name.clone(), car.len());
    ensure!(unless(&["quota"], ann.upload(case, import, &car))?.is_none(), "the quota doesn't hold");
    ann.exceed_quota(case, &format!("{ADD}&pin=false"))?;
    bob.add(case, import, &car, &[])
}

/// Leaves usage that the older release has counted: two pins of one root, and a refused upload.
fn before_upgrade(case: &mut Case<'_>) -> Result<()> {
    if !case.run_state.is_upgrade {
        return Ok(());
    }
    let ann = User::new(case, "early", " --quota 30000")?;
    let file = Dag::leaf(format!("{:10000}", case.name));
    let plain = ann.pin(case, &file, "");
    let named = ann.pin(case, &file, &case.name);
    ann.add(case, ADD, file.bytes(), &[&plain])?;
    ann.request_pin(case, &file, &[&plain, &named])?;
    ann.exceed_quota(case, ADD)?;
    case.run_state.records().notes.insert(EARLY_TOKEN, (Instant::now()..Instant::now(), ann.token));
    Ok(())
}

/// Uses the token and the pins that the older release has left. Only the end of the load is certain to follow the upgrade.
fn after_upgrade(case: &mut Case<'_>) -> Result<()> {
    if case.is_under_load {
        return Ok(());
    }
    let note = case.run_state.records().notes.get(EARLY_TOKEN).cloned();
    note.map_or(Ok(()), |(_, token)| User { name: "early".to_owned(), token }.renew(case))
}

/// A move of the reference and the release of the oldest version are one step.
fn deployed(case: &mut Case<'_>) -> Result<()> {
    let site = format!("site-{}", case.name);
    let ann = User::new(case, "ann", &format!(" --quota 1GiB --ref {site}"))?;
    case.ask("ref keep", |at| at.cli(&format!("ref keep {site} 2")))?;
    // The reference, and then its versions from the newest on.
    let mut state: Vec<Fact> = Vec::new();
    for label in ["first", "second", "third"] {
        let dag = case.dag(label);
        let root = dag.root;
        let version = ann.pin(case, &dag, &format!("blockraft/ref/{site}"));
        case.allow(&state.iter().chain([&version]).collect::<Vec<_>>());
        let before = state.first().map_or("none", |(_, target)| target.as_str());
        let deploy = format!("PUT /references/{site}?cid={root}&expect={before}");
        state =
            [(format!("owner {site}"), root.to_string()), version].into_iter().chain(state.get(1).cloned()).collect();
        case.change_with(&dag, &deploy, &Vec::from_iter(&state), |at| at.expect(200, &ann.signed(&deploy), &[]))?;
        let removed = ann.call(case, &format!("pin/rm?arg={root}"));
        ensure!(unless(pin::KEPT, removed)?.is_none(), "an unpin took a version");
        ensure!(
            ann.send(case, 200, &format!("GET /pins?cid={root}"), "")?["count"] == 0,
            "a version counts as an order"
        );
        ann.send(case, 403, &format!("PUT /references/{site}-foreign?cid={root}"), "")?;
    }
    Ok(())
}

/// The sites, and the quotas that cases have changed.
fn observe(at: &Endpoint, keys: &Keys) -> Result<Facts> {
    let owners = at.cli("owner ls")?.into_iter().filter(|line| !line["quota"].is_null());
    let quotas = owners.map(|line| (format!("owner {} quota", text(&line["name"])), line["quota"].to_string()));
    let sites = at.cli("ref ls site- --consistency linearizable")?.into_iter();
    let sites = sites.map(|line| (format!("owner {}", text(&line["name"])), text(&line["cid"]).to_owned()));
    Ok(quotas.filter(|(key, _)| keys.contains(key)).chain(sites).collect())
}

fn check(run_state: &RunState, facts: &Facts) -> Result<()> {
    let at = run_state.any()?;
    if run_state.control == Some(Control::WrongUsage) {
        let [root, ..] = facts.keys().find_map(|key| pin::parts(key)).context("no pin is left")?;
        at.cli("owner set control")?;
        at.cli(&format!("pin add {root} --direct --owner control"))?;
    }
    poll("the size of an owner's pin stays unknown", || {
        Ok(at.cli("pin ls --long")?.iter().all(|pin| pin["owner"].is_null() || pin["bytes"].is_u64()))
    })?;
    run_state
        .endpoints()
        .iter()
        .try_for_each(|at| recount(run_state, at, facts).with_context(|| format!("node {}", at.node)))
}

/// Compares each usage with the sizes of the clients' own DAGs, of which each counts once per owner. All garbage is
/// collected, so only a broken upload may still be charged.
fn recount(run_state: &RunState, at: &Endpoint, facts: &Facts) -> Result<()> {
    let owners = at.cli("owner ls")?;
    let records = run_state.records();
    for name in records.owners.keys() {
        ensure!(owners.iter().any(|owner| text(&owner["name"]) == name), "the owner {name} is lost");
    }
    for owner in &owners {
        let name = text(&owner["name"]);
        let mut pins = 0_usize;
        let mut bytes = 0_usize;
        let mut roots = BTreeSet::new();
        for [root, ..] in facts.keys().filter(|key| pin::owner(key) == Some(name)).filter_map(|key| pin::parts(key)) {
            pins += 1;
            if roots.insert(root) {
                bytes += records.sizes.get(root).with_context(|| format!("no client made {root}"))?;
            }
        }
        let broken = records.owners.get(name).copied().unwrap_or_default();
        let is_settled = owner["uploaded_bytes"].as_u64().is_some_and(|charged| charged <= broken as u64);
        ensure!(
            owner["pins"] == pins && owner["pinned_bytes"] == bytes && is_settled,
            "the usage differs from a recount: {pins} pins of {bytes} bytes and uploads up to {broken}, not {owner}"
        );
    }
    Ok(())
}

/// An owner with a token.
struct User {
    name: String,
    token: String,
}

impl User {
    /// `options` continue the line of `token add`.
    fn new(case: &mut Case<'_>, role: &str, options: &str) -> Result<Self> {
        let name = format!("{role}-{}", case.name);
        let line = format!("token add {name} --owner {name}{options}");
        let made = first(case.ask(&line, |at| at.cli(&line))?);
        case.run_state.records().owners.insert(name.clone(), 0);
        Ok(Self { name, token: text(&made["token"]).to_owned() })
    }

    fn pin(&self, case: &Case<'_>, dag: &Dag, name: &str) -> Fact {
        case.pin(dag, &pin::owned(name, &self.name))
    }

    /// Creates a pin request with the name of the case, for blocks that are pinned already.
    fn request_pin(&self, case: &mut Case<'_>, dag: &Dag, state: &[&Fact]) -> Result<()> {
        let pin =
            json!({ "cid": dag.root.to_string(), "name": case.name, "meta": { EXPIRES: "2100-01-01T00:00:00Z" } });
        case.allow(state);
        self.send(case, 202, "POST /pins", &pin.to_string())?;
        poll("the pin request stays incomplete", || Ok(self.send(case, 200, "GET /pins", "")?["count"] == 1))?;
        case.reach(state)
    }

    /// Gives the only pin request a later expiry. The model allows no state without the pin, or with another one.
    fn renew(&self, case: &mut Case<'_>) -> Result<()> {
        let old = self.send(case, 200, "GET /pins", "")?["results"][0].clone();
        let mut pin = old["pin"].clone();
        pin["meta"][EXPIRES] = json!("2200-01-01T00:00:00Z");
        self.send(case, 202, &format!("POST /pins/{}", text(&old["requestid"])), &pin.to_string())?;
        let listed = self.send(case, 200, "GET /pins", "")?;
        ensure!(listed["count"] == 1 && listed["results"][0]["pin"] == pin, "the pin isn't renewed: {listed}");
        Ok(())
    }

    /// Uploads a DAG of about 30,000 bytes. Its first batch of blocks has 8,192 bytes, and is charged before the refusal.
    fn exceed_quota(&self, case: &mut Case<'_>, add: &str) -> Result<()> {
        let file: Vec<u8> = (0..400).flat_map(|chunk| format!("{chunk:4}{:28}", case.name).into_bytes()).collect();
        case.run_state.records().owners.insert(self.name.clone(), file.len());
        let upload = self.upload(case, &format!("{add}&chunker=size-32&max-file-links=400"), &file);
        ensure!(unless(&["quota"], upload)?.is_none(), "the quota doesn't hold");
        Ok(())
    }

    fn has_pins(&self, case: &mut Case<'_>) -> Result<bool> {
        Ok(self.call(case, "pin/ls?type=recursive")?["Keys"] != json!({}))
    }

    fn change(&self, case: &mut Case<'_>, command: &str, state: &[&Fact]) -> Result<()> {
        case.allow(state);
        self.call(case, command)?;
        case.reach(state)
    }

    fn add(&self, case: &mut Case<'_>, command: &str, file: &[u8], state: &[&Fact]) -> Result<()> {
        case.allow(state);
        case.run_state.records().owners.insert(self.name.clone(), file.len());
        self.upload(case, command, file)?;
        case.run_state.records().owners.insert(self.name.clone(), 0);
        case.reach(state)
    }

    fn upload(&self, case: &mut Case<'_>, command: &str, file: &[u8]) -> Result<Vec<Value>> {
        case.ask(&format!("{}: {command}", self.name), |at| at.upload(&self.signed(command), file))
    }

    fn call(&self, case: &mut Case<'_>, command: &str) -> Result<Value> {
        case.ask(&format!("{}: {command}", self.name), |at| at.rpc(&self.signed(command))).map(first)
    }

    fn send(&self, case: &mut Case<'_>, status: u16, request: &str, body: &str) -> Result<Value> {
        let send = |at: &Endpoint| at.expect(status, &self.signed(request), body.as_bytes());
        Ok(serde_json::from_slice(&case.ask(&format!("{}: {request}", self.name), send)?).unwrap_or_default())
    }

    fn signed(&self, request: &str) -> String {
        format!("{request} | Authorization: Bearer {}", self.token)
    }
}

const ADD: &str = "add?cid-version=1";
const EXPIRES: &str = "blockraft.expires";
const EARLY_TOKEN: &str = "owners";
const LIFE: Duration = Duration::from_secs(3);
