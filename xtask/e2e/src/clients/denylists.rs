//! Gives generated denylist rules and requests to an offline Kubo and to a node, which must block at least as much.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cid::Cid;
use clap::Args;
use xtask::live::daemon::Daemon;
use xtask::live::members::Members;
use xtask::live::programs::Programs;
use xtask::live::reply::Reply;
use xtask::live::wait;
use xtask::process;

use crate::clients::daemon::KuboDaemon;
use crate::clients::denylist_case::{DenylistCase, FILES, domain};
use crate::clients::kubo::{Kubo, LACKING};

#[derive(Debug, Args)]
pub(crate) struct Denylists {
    /// Only compare generated denylists with Kubo. With --control, the node doesn't get the hashed rules
    #[arg(long = "denylists", conflicts_with_all = ["kubo", "compare", "alone", "swarm"])]
    pub(crate) only_denylists: bool,

    /// How many sets of denylist rules to generate
    #[arg(long, value_name = "N", default_value_t = 48, requires = "only_denylists")]
    rule_sets: u64,

    /// The seed of the first set of rules
    #[arg(long, value_name = "SEED", default_value_t = 0, requires = "only_denylists")]
    first_rule_set: u64,
}

impl Denylists {
    /// `dir` must not exist yet.
    pub(crate) fn check(&self, programs: &Programs, dir: &Path, control: bool) -> Result<()> {
        let seeds = self.first_rule_set..self.first_rule_set.saturating_add(self.rule_sets);
        let tree = dir.join("tree");
        let repository = dir.join("repository");
        write_trees(&tree, seeds.clone())?;
        let kubo = Kubo::prepare(&repository)?.context(LACKING)?;
        let members = Members::open_each(programs, &dir.join("cluster"), 1, |_| String::new())?;
        // Kubo refuses to add denied content, so its list comes later.
        let cids = add(kubo.offline(), &tree)?;
        ensure!(add(kubo.client_of(members.api_address(0)?), &tree)? == cids, "the node computes other CIDs than Kubo");
        let cid = |path: String| cids.get(&path).copied().with_context(|| format!("Kubo didn't add {path}"));
        let mut cases = BTreeMap::new();
        for seed in seeds.clone() {
            cases.insert(seed, DenylistCase::new(seed, cid(format!("tree/{seed}"))?, cid(format!("tree/{seed}/d"))?)?);
        }
        let rules = || cases.values().flat_map(|case| &case.rules).map(String::as_str).chain([LAST_RULE]);
        let domains = Vec::from_iter(seeds.filter_map(domain).chain(["site.test".to_owned()]));
        let site = cid("tree/site".to_owned())?.to_string();

        fs::create_dir_all(repository.join("denylists"))?;
        write_list(&repository.join("denylists/generated.deny"), rules())?;
        let links = Vec::from_iter(domains.iter().map(|domain| format!("{domain}:/ipfs/{site}"))).join(",");
        process::capture(kubo.offline().args(["config", "--json", "AutoConf.Enabled", "false"]))?;
        let server =
            Daemon::start(kubo.offline().env("IPFS_NS_MAP", links).arg("daemon"), repository.join("daemon.log"))?;
        let daemon = KuboDaemon::listening(server, &repository)?;

        let list = dir.join("generated.deny");
        write_list(&list, rules().filter(|rule| !(control && rule.starts_with("//"))))?;
        let sites = Vec::from_iter(domains.iter().map(|domain| format!("{domain}=www"))).join(",");
        members.blockraft(["ref", "set", "www", site.as_str()])?;
        members.blockraft(["config", "set", "http_sites", sites.as_str()])?;
        members.blockraft(["config", "set", "http_denylist", list.to_str().context("the path isn't UTF-8")?])?;

        let node = members.gateway_address(0)?;
        for gateway in [daemon.gateway, node] {
            let is_read = || is_blocked(gateway, &format!("GET {LAST_RULE}/")).ok()?.then_some(());
            wait::until(TIMEOUT, is_read).with_context(|| format!("{gateway} doesn't apply the denylist"))?;
        }
        compare(&cases, daemon.gateway, node)
    }
}

fn compare(cases: &BTreeMap<u64, DenylistCase>, kubo: SocketAddr, node: SocketAddr) -> Result<()> {
    let mut counts = BTreeMap::<&str, usize>::new();
    let mut failures = Vec::new();
    for (seed, case) in cases {
        for request in &case.requests {
            let verdict = match (is_blocked(kubo, &request.to_kubo)?, is_blocked(node, &request.to_node)?) {
                (true, true) => Ok(BLOCKED),
                (false, false) => Ok(SERVED),
                (true, false) => Err("only Kubo blocks"),
                (false, true) => request.label.ok_or("for no listed reason, only the node blocks"),
            };
            match verdict {
                Ok(kind) => *counts.entry(kind).or_default() += 1,
                Err(failure) => {
                    failures.push(format!("seed {seed}: {failure} {} under {:?}", request.to_kubo, case.rules));
                }
            }
        }
    }
    println!("denylists: {} sets of rules, requests: {counts:?}", cases.len());
    let count = failures.len();
    failures.truncate(SHOWN_MAX);
    ensure!(count == 0, "{count} requests differ, such as:\n{}", failures.join("\n"));
    let is_varied = counts.contains_key(BLOCKED) && counts.contains_key(SERVED);
    ensure!(is_varied || cases.len() == 1, "the rules block everything or nothing");
    Ok(())
}

/// Fails for a status that shows neither a denial nor a lookup of the content.
fn is_blocked(gateway: SocketAddr, request: &str) -> Result<bool> {
    let reply = Reply::fetch(gateway, request)?;
    ensure!(matches!(reply.status, 200 | 404 | 410), "{request} at {gateway}: {} {}", reply.status, reply.text());
    Ok(reply.status == 410)
}

/// Writes a tree for each seed, and one for the domains. No two trees share a block.
fn write_trees(directory: &Path, seeds: Range<u64>) -> Result<()> {
    for name in seeds.map(|seed| seed.to_string()).chain(["site".to_owned()]) {
        let tree = directory.join(&name);
        fs::create_dir_all(tree.join("d/e"))?;
        for file in FILES {
            fs::write(tree.join(file), format!("{name} {file}"))?;
        }
    }
    Ok(())
}

/// The CIDs by path.
fn add(mut ipfs: Command, tree: &Path) -> Result<BTreeMap<String, Cid>> {
    let output = process::capture(ipfs.args(["add", "--recursive", "--progress=false"]).arg(tree))?;
    let added = output.lines().filter_map(|line| line.strip_prefix("added ")?.split_once(' '));
    added.map(|(cid, path)| Ok((path.to_owned(), Cid::try_from(cid)?))).collect()
}

/// Kubo ignores a last line without a line feed.
fn write_list<'a>(path: &Path, rules: impl Iterator<Item = &'a str>) -> Result<()> {
    fs::write(path, Vec::from_iter(rules).join("\n") + "\n").with_context(|| format!("can't write {}", path.display()))
}

/// Shows that a gateway has read the whole list.
const LAST_RULE: &str = "/ipns/last.test";

const BLOCKED: &str = "blocked by both";
const SERVED: &str = "served by both";
const SHOWN_MAX: usize = 10;
const TIMEOUT: Duration = Duration::from_secs(30);
