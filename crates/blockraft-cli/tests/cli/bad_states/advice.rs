//! An operator who does what the next step says, and nothing else.
//!
//! The operator knows single phrases, but not the bad states. Nodes and commands come from the printed text.

use std::fs;

use serde_json::Value;

use super::cluster::Cluster;
use crate::trio::free_addresses;

/// Does something with the nodes that follow a phrase.
type Action = fn(&mut Cluster, &[u64]);

/// A part of an instruction.
enum Part<'a> {
    Phrase(Action, Vec<u64>),
    Command(&'a str),
}

/// Follows the last instruction of `step` whose condition holds.
pub(super) fn follow(cluster: &mut Cluster, step: &str) {
    let Some(instruction) = step.rsplit(". ").find_map(|sentence| applicable(cluster, sentence, step)) else { return };
    // Of alternatives, the first one must work.
    let instruction = instruction.split(", or ").next().unwrap();
    for part in parse(instruction).unwrap_or_else(|unknown| panic!("can't follow {unknown:?} in {step:?}")) {
        match part {
            Part::Phrase(action, nodes) if nodes.is_empty() => action(cluster, &first_nodes(step)),
            Part::Phrase(action, nodes) => action(cluster, &nodes),
            Part::Command(line) => run(cluster, line),
        }
    }
}

/// Whether `step` asks to stop a removed node that is stopped already. The members notice that separately for each
/// node, some seconds after its last dial.
pub(super) fn is_outdated(cluster: &Cluster, step: &str) -> bool {
    let is_stopped = |node| cluster.removed.contains(node) && !cluster.running.contains(node);
    step.starts_with("Stop node ") && first_nodes(step).iter().any(is_stopped)
}

/// The instruction in a sentence, unless it has a condition that doesn't hold.
fn applicable<'a>(cluster: &Cluster, sentence: &'a str, step: &str) -> Option<&'a str> {
    if !["If ", "Once ", "To "].iter().any(|word| sentence.starts_with(word)) {
        return Some(sentence);
    }
    let (condition, instructions) = sentence.split_once(", ").unwrap();
    let nodes = first_nodes(step);
    let all_in = |set: &std::collections::BTreeSet<u64>| nodes.iter().all(|node| set.contains(node));
    let holds = match condition.replace(|letter: char| letter.is_ascii_digit(), "N").as_str() {
        "If it is permanently lost" | "If a majority is permanently lost" | "If the volume of node N is lost" => {
            all_in(&cluster.lost)
        }
        "If it hangs" => all_in(&cluster.paused),
        "Once the old members can't return" => true,
        "If this lasts"
        | "If its address has changed"
        | "If a forced recovery on node N was a mistake"
        | "To keep this cluster instead" => false,
        _ => panic!("can't decide {condition:?} in {step:?}"),
    };
    match instructions.split_once("; otherwise ") {
        Some((then, otherwise)) => Some(if holds { then } else { otherwise }),
        None => holds.then_some(instructions),
    }
}

/// Splits an instruction into known parts; the error is the text from the first unknown word on.
fn parse(mut text: &str) -> Result<Vec<Part<'_>>, &str> {
    let mut parts = Vec::new();
    loop {
        text = text.trim_start_matches([' ', ',']);
        let starts_with = |words: &str| text.get(..words.len()).is_some_and(|start| start.eq_ignore_ascii_case(words));
        if text.is_empty() {
            return Ok(parts);
        } else if let Some((words, action)) = PHRASES.iter().find(|(words, _)| starts_with(words)) {
            let (nodes, rest) = node_list(&text[words.len()..]);
            parts.push(Part::Phrase(*action, nodes));
            text = rest;
        } else if let Some((line, rest)) = text.strip_prefix("`blockraft ").and_then(|text| text.split_once('`')) {
            parts.push(Part::Command(line));
            text = rest;
        } else {
            text = &text[FILLERS.iter().find(|words| starts_with(words)).ok_or(text)?.len()..];
        }
    }
}

/// Takes a list such as " node 2 and node 3" from the beginning of `text`.
fn node_list(mut text: &str) -> (Vec<u64>, &str) {
    let mut nodes = Vec::new();
    while let Some(rest) = [" node ", ", node ", " and node "].iter().find_map(|words| text.strip_prefix(words)) {
        text = rest.trim_start_matches(|letter: char| letter.is_ascii_digit());
        nodes.push(rest[..rest.len() - text.len()].parse().unwrap());
    }
    (nodes, text)
}

/// The nodes to which "it" refers.
fn first_nodes(step: &str) -> Vec<u64> {
    step.find(" node ").map_or_else(Vec::new, |start| node_list(&step[start..]).0)
}

/// A phrase comes before those that it begins with.
const PHRASES: &[(&str, Action)] = &[
    ("start or reconnect", start),
    ("start it", start),
    ("start", start),
    ("restart it with that volume", restart_with_volume),
    ("restart it", restart),
    ("restart", restart),
    ("with the original data", restart_with_volume),
    ("stop the remaining members", stop_all),
    ("stop its members", stop_all),
    ("stop", |cluster, nodes| nodes.iter().for_each(|node| cluster.stop(*node))),
    // The next start has the usual disk reserve, in place of one that exceeds the disk.
    ("enlarge the disk of", restart),
    ("`blockraft rebuild-catalog --data DIR` on its data directory", |cluster, nodes| {
        let line = format!("rebuild-catalog --data {}", cluster.data(nodes[0]));
        cluster.done(&line);
    }),
    ("wait for `catalog_rebuilt` in its log", |cluster, nodes| {
        cluster.trio().line_with(nodes[0], "catalog_rebuilt");
    }),
    ("add a new member as described in `blockraft members --help`", add_member),
    ("`blockraft scrub`, and add the content that it lists as lost again", add_lost_content),
    ("`blockraft bucket status`, and fix the error that it shows", fix_bucket),
    ("use the cluster that replaced it", use_successor),
];

/// Words that call for no action of their own.
const FILLERS: &[&str] = &[
    "and ",
    "then ",
    "run ",
    "permanently",
    "keep their disks",
    "keep all members running",
    "wait with ",
    "check again with ",
    "wait a few seconds for the election",
    "begin a forced recovery with ",
];

fn run(cluster: &mut Cluster, line: &str) {
    let line = line.replace("DIR", &cluster.data(1));
    if let Some(data) = line.strip_prefix("serve --data ") {
        return cluster.start(data.rsplit('-').next().unwrap().parse().unwrap());
    }
    let said = cluster.done(&line).stderr;
    if said.contains("see `blockraft recover --help`") {
        let help = cluster.done("recover --help");
        let mut examples = help.text().lines().filter_map(|line| line.trim().strip_prefix("blockraft "));
        let example = examples.find(|line| line.contains("--lost")).unwrap();
        let lost: Vec<String> = cluster.lost.iter().map(u64::to_string).collect();
        run(cluster, &example.replace("node-1", "DIR").replace("2,3,5", &lost.join(",")));
    } else if let Some((_, next)) = said.split_once("next: blockraft ").filter(|_| line.starts_with("recover")) {
        run(cluster, next.split(';').next().unwrap());
    }
}

fn start(cluster: &mut Cluster, nodes: &[u64]) {
    nodes.iter().for_each(|node| cluster.start(*node));
}

fn restart(cluster: &mut Cluster, nodes: &[u64]) {
    nodes.iter().for_each(|node| cluster.kill(*node));
    start(cluster, nodes);
}

fn restart_with_volume(cluster: &mut Cluster, nodes: &[u64]) {
    for node in nodes {
        cluster.kill(*node);
        cluster.mount(&cluster.data(*node));
    }
    start(cluster, nodes);
}

fn stop_all(cluster: &mut Cluster, _: &[u64]) {
    cluster.running.clone().into_iter().for_each(|node| cluster.stop(node));
}

fn add_member(cluster: &mut Cluster, _: &[u64]) {
    let help = cluster.done("members --help");
    let address = free_addresses(1).remove(0);
    let procedure = help.text().split("\n\n").find(|paragraph| paragraph.starts_with("Add a ")).unwrap();
    for line in procedure.lines().skip(1) {
        let line = line.trim().strip_prefix("blockraft ").unwrap().split("  ").next().unwrap();
        let line = line.replace("10.0.0.4:4001", &address).replace("--ca cluster", "--ca blockraft-data");
        run(cluster, &line.replace("--data node-4", &format!("--data {}", cluster.data(4))));
    }
}

fn add_lost_content(cluster: &mut Cluster, _: &[u64]) {
    let listed = cluster.run("scrub --json").objects();
    let lost: Vec<&Value> = listed.iter().filter(|object| object["lost"] == true).map(|it| &it["cid"]).collect();
    assert_eq!(lost, [cluster.cid.as_str()]);
    cluster.done("put block");
}

fn fix_bucket(cluster: &mut Cluster, _: &[u64]) {
    let shown = cluster.done("bucket status");
    let shown = format!("{}{}", shown.text(), shown.stderr);
    assert!(shown.contains("the path names a file"), "{shown}");
    cluster.mount("cold");
}

fn use_successor(cluster: &mut Cluster, _: &[u64]) {
    cluster.unmount("blockraft-data");
    fs::rename(cluster.path("successor"), cluster.path("blockraft-data")).unwrap();
    cluster.start(1);
}

#[test]
fn unknown_advice_is_not_skipped() {
    assert_eq!(parse("Stop node 2 and node 3, then run `blockraft members save`").map(|parts| parts.len()), Ok(2));
    assert_eq!(parse("Stop node 2, then replace it").err(), Some("replace it"));
}
