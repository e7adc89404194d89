//! `blockraft status`.

pub(crate) mod asked;
pub(crate) mod catalogs;
pub(crate) mod health;
mod table;
mod wait;

use core::time::Duration;
use std::time::UNIX_EPOCH;

use blockraft::certificates::WARNING_DAYS;
use blockraft_client::{Member, NodeHealth, NodeStatus, PutTimes, StatusError};
use blockraft_server::MemberNames;
use blockraft_types::{LogIndex, LostTail, NodeId};
use blockraft_wire::client::{Connection, GroupStatus, Reserve};
use clap::Args;
use serde_json::{Value, json};

use crate::commands::bucket::report;
use crate::connection::ConnectionArguments;
use crate::exit::{Exit, Failure};
use crate::output::{Format, Output};
use crate::size;
use crate::span;
use crate::stage_times;
use crate::typed;
use crate::validity;

use self::asked::{Asked, Healths, Heard, ask, group, leads, newest_bucket};
use self::health::Condition;
use self::table::Table;
use self::wait::until_ready;

/// Show the state of every node of the cluster, as reported by the node itself.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct StatusArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
    /// Wait until every node answers and all name the same leader, at most this long
    #[arg(long, value_name = "SECONDS", value_parser = typed::seconds(1..=86_400))]
    wait: Option<u64>,
}

pub(crate) async fn run(arguments: StatusArguments, output: &mut Output) -> Result<Exit, Failure> {
    let (Heard { nodes, certificate_days, put_times, healths, buckets, differences, audits }, lack) =
        match arguments.wait {
            Some(seconds) => until_ready(&arguments.connection, Duration::from_secs(seconds)).await?,
            None => (ask(&arguments.connection).await?, None),
        };
    let commit_max = nodes.iter().filter_map(|(_, status)| Some(group(status.as_ref().ok()?)?.commit_index.0)).max();
    let commit_max = commit_max.unwrap_or(0);
    let names = arguments.connection.names_from(&nodes).await?;
    let catalog_fault = catalogs::fault(&nodes, &audits);
    match output.format() {
        Format::Text => {
            print_table(&nodes, &names, &healths, commit_max, output)?;
            if let Some(bucket) = newest_bucket(&nodes, &buckets) {
                output.line(report::summary(bucket), || Value::Null)?;
                report::troubles(bucket).iter().for_each(|trouble| output.remark(trouble));
            }
        }
        Format::Json => {
            for (member, status) in &nodes {
                let mut object = object(member, status, commit_max);
                if let Some(name) = names.of(member.node) {
                    object["name"] = json!(name);
                }
                if let Some(days) = certificate_days.get(&member.node) {
                    object["certificate_days"] = json!(days);
                }
                if let Some(times) = put_times.get(&member.node) {
                    object["put_times"] = stages(times);
                }
                if let Some(bucket) = buckets.get(&member.node) {
                    object["bucket"] = report::object(member.node, bucket);
                }
                if !differences.is_empty() {
                    object["settings_differences"] = json!(differences);
                }
                if let Some(fault) = &catalog_fault {
                    object["catalog_fault"] = json!(fault);
                }
                if status.is_ok() {
                    health::add_condition(&Condition::of(member.node, &nodes, &healths), &mut object);
                }
                output.line("", || object)?;
            }
        }
    }
    for (one, other) in cut_off(&nodes) {
        output.remark(format_args!(
            "node {one} doesn't reach node {other}, and this client reaches both: does node {other} listen where \
             `blockraft members list` says? See `blockraft members move`"
        ));
    }
    for (node, days) in certificate_days.iter().filter(|(_, days)| **days < WARNING_DAYS) {
        output.remark(format_args!("node {node}: {}; see `blockraft members renew --help`", validity::in_words(*days)));
    }
    if let Some(days) = arguments.connection.certificate_days().filter(|days| *days < WARNING_DAYS) {
        output.remark(format_args!("this client: {}; see `blockraft client renew --help`", validity::in_words(days)));
    }
    if let Some(days) = arguments.connection.authority_days().filter(|days| *days < WARNING_DAYS) {
        output.remark(format_args!(
            "the authority of this cluster: {}; see `blockraft authority renew --help`",
            validity::in_words(days)
        ));
    }
    if 1 < nodes.iter().filter(|(_, status)| leads(status)).count() {
        output.remark("two nodes call themselves leader: the one of the lower term hasn't heard yet that it isn't");
    }
    if let Some(lack) = &lack {
        output.remark(format_args!("not ready: {lack}"));
    }
    differences.iter().for_each(|difference| output.remark(difference));
    catalog_fault.iter().for_each(|fault| output.remark(fault));
    let reached = nodes.iter().any(|(_, status)| status.is_ok());
    Ok(match lack {
        _ if !reached => Exit::Unreachable,
        Some(_) => Exit::Failed,
        None if catalog_fault.is_some() => Exit::Failed,
        None => Exit::Done,
    })
}

fn print_table(
    nodes: &[Asked],
    names: &MemberNames,
    healths: &Healths,
    commit_max: u64,
    output: &mut Output,
) -> Result<(), Failure> {
    if let Some(status) = nodes.iter().find_map(|(_, status)| status.as_ref().ok()) {
        output.line(format_args!("cluster {}, release {}", status.cluster, status.release), || Value::Null)?;
        for (member, other) in nodes {
            if let Ok(other) = other
                && other.release != status.release
            {
                output.remark(format_args!("node {} runs another release: {}", member.node, other.release));
            }
        }
    }
    let mut table = Table::new(&[
        "node", "address", "role", "term", "leader", "log", "commit", "applied", "lag", "blocks", "bytes", "reaches",
        "up", "free", "store", "damage", "scrubbed",
    ]);
    for (member, status) in nodes {
        let id = vec![member.node.to_string(), member.address.to_string()];
        match status {
            Err(_) => table.row(id.into_iter().chain(["unreachable".to_owned()]).collect()),
            Ok(status) => {
                let cells = group(status).map(|group| cells(status, group, commit_max)).unwrap_or_default();
                let health = health_cells(Condition::of(member.node, nodes, healths).health);
                table.row(id.into_iter().chain(cells).chain(health).collect());
            }
        }
    }
    table.column("name", nodes.iter().map(|(member, _)| names.of(member.node)).collect());
    for line in table.lines() {
        output.line(line, || Value::Null)?;
    }
    for (member, status) in nodes {
        let node = member.node;
        match status {
            Err(StatusError::Unreachable(unreachable)) => {
                output.remark(format_args!("node {node}: {}", unreachable.trouble));
            }
            Err(_) => {}
            Ok(status) => {
                let troubles = Condition::of(node, nodes, healths).troubles();
                for remark in group(status).into_iter().flat_map(remarks).chain(troubles) {
                    output.remark(format_args!("node {node}: {remark}"));
                }
            }
        }
    }
    Ok(())
}

/// Pairs of nodes that both answer, although the first has no connection to the second.
///
/// Nodes that started recently are left out.
fn cut_off(nodes: &[Asked]) -> Vec<(NodeId, NodeId)> {
    let settled = nodes.iter().filter_map(|(_, status)| status.as_ref().ok());
    let settled: Vec<&NodeStatus> = settled.filter(|status| CONNECTED_WITHIN_MS <= status.uptime_ms).collect();
    let answers = |node: NodeId| settled.iter().any(|other| other.node == node);
    let down = |status: &&NodeStatus| {
        let members = group(status).map(|group| group.members.as_slice()).unwrap_or_default();
        let down = members.iter().filter(|member| member.connection == Connection::Down && answers(member.node));
        down.map(|member| (status.node, member.node)).collect::<Vec<_>>()
    };
    settled.iter().flat_map(down).collect()
}

/// How long after its start a node has connected to all reachable members.
const CONNECTED_WITHIN_MS: u64 = 30_000;

fn cells(status: &NodeStatus, group: &GroupStatus, commit_max: u64) -> Vec<String> {
    let leader = group.leader.map_or("none".to_owned(), |leader| leader.to_string());
    let log = match (group.log_first.0, group.log_last.index.0) {
        (first, last) if first <= last => format!("{first}-{last}"),
        _ => "empty".to_owned(),
    };
    vec![
        group.role.to_string(),
        group.term.to_string(),
        leader,
        log,
        group.commit_index.to_string(),
        group.last_applied.index.to_string(),
        lag(group, commit_max).to_string(),
        group.blocks.to_string(),
        size::human(group.block_bytes),
        reaches(group).iter().map(u64::to_string).collect::<Vec<_>>().join(","),
        uptime(status.uptime_ms),
    ]
}

fn health_cells(health: Option<NodeHealth>) -> [String; 4] {
    let Some(health) = health else { return ["unknown"; 4].map(str::to_owned) };
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let ago = |end| format!("{} ago", uptime(now.saturating_sub(end).saturating_mul(1_000)));
    [
        health.free_bytes.map_or("unknown".to_owned(), size::human),
        health.store.as_str().to_owned(),
        format!("{}/{}/{}", health.damaged, health.repaired, health.unrepairable),
        health.last_scrub.map_or("never".to_owned(), ago),
    ]
}

/// Remarks for the operator on a node, besides its row in the table.
fn remarks(group: &GroupStatus) -> Vec<String> {
    let lost = group.lost_tail.map(|LostTail { term, index }| {
        format!(
            "its log lost its end, which had reached entry {index} or further, in term {term} at the latest: it gives no \
             vote until its log holds again what it lost"
        )
    });
    let short = match &group.reserve {
        Some(Reserve::Short { far }) => Some(format!(
            "writes will stall if another voter fails, because these members are down or behind: {}",
            far.iter().map(|node| lacking(group, *node)).collect::<Vec<_>>().join(", ")
        )),
        Some(Reserve::Impossible | Reserve::Enough) | None => None,
    };
    lost.into_iter().chain(short).collect()
}

/// Describes how far a member is behind its leader.
fn lacking(group: &GroupStatus, node: NodeId) -> String {
    let Some(member) = group.members.iter().find(|member| member.node == node) else { return format!("node {node}") };
    let matched = member.match_index.unwrap_or(LogIndex::ZERO);
    let entries = group.log_last.index.0.saturating_sub(matched.0);
    let bytes = member.payload_lag_bytes.map_or("an unknown amount".to_owned(), size::human);
    format!("node {node} (lacks {entries} entries, {bytes} at most)")
}

/// The voters far behind the leader if too few others are close, or `None` if the node can't tell.
fn far(group: &GroupStatus) -> Option<Vec<u64>> {
    group.reserve.as_ref().map(|reserve| match reserve {
        Reserve::Short { far } => far.iter().map(|node| node.0).collect(),
        Reserve::Impossible | Reserve::Enough => Vec::new(),
    })
}

fn object(member: &Member, status: &Result<NodeStatus, StatusError>, commit_max: u64) -> Value {
    let (node, address) = (member.node.0, member.address.to_string());
    let status = match status {
        Ok(status) => status,
        Err(error) => {
            return json!({ "node": node, "address": address, "reachable": false, "error": error.to_string() });
        }
    };
    let Some(group) = group(status) else {
        return json!({ "node": node, "address": address, "reachable": true, "error": "the node has no group" });
    };
    json!({
        "node": node,
        "address": address,
        "reachable": true,
        "cluster": status.cluster.to_string(),
        "incarnation": status.incarnation.to_string(),
        "release": status.release,
        "uptime_ms": status.uptime_ms,
        "role": group.role.to_string(),
        "term": group.term.0,
        "leader": group.leader.map(|leader| leader.0),
        "log_first": group.log_first.0,
        "log_last": group.log_last.index.0,
        "lost_tail": group.lost_tail.map(|lost| json!({ "term": lost.term.0, "index": lost.index.0 })),
        "commit": group.commit_index.0,
        "applied": group.last_applied.index.0,
        "lag": lag(group, commit_max),
        "blocks": group.blocks,
        "bytes": group.block_bytes,
        "reaches": reaches(group),
        "far": far(group),
    })
}

/// The times of the stages of puts at a node, under the names that `bench --help` explains.
fn stages(times: &PutTimes) -> Value {
    stage_times::object(times.stages.iter().map(|stage| (&stage.stage, &stage.times)))
}

/// How many entries known to be committed the node hasn't applied yet.
const fn lag(group: &GroupStatus, commit_max: u64) -> u64 {
    commit_max.saturating_sub(group.last_applied.index.0)
}

/// The members to which the node has a connection.
fn reaches(group: &GroupStatus) -> Vec<u64> {
    let up = group.members.iter().filter(|member| member.connection == Connection::Up);
    up.map(|member| member.node.0).collect()
}

fn uptime(ms: u64) -> String {
    span::human(ms / 1_000)
}

const AFTER_HELP: &str = "\
The columns: `log` is the first and last entry that the node holds, `commit` the last that it knows to be committed,
`applied` the last that its blocks show, `lag` how many committed entries it has yet to apply, `reaches` the other
members that it is connected with. A member that starts with `serve --members` has a `name`, in JSON too.

`free` is the room on the node's disk, reserve included. `store` is working, full, stalled or failed. `damage` counts the
copies found damaged and repaired since the node's start, and those that are unrepairable now. `scrubbed` is the end of the
last full scrub. A node of an older release shows `unknown`. A remark tells the progress of a node that is far behind.

A node whose log lost its end, which was durable, starts all the same if the others are a majority: it gives no vote until
its log holds again what it lost, and a remark says so. Let it run, and keep the others running. `lost_tail` is then where
its log had come at least, and the last term that it can have spoken of it in, else null.

When a voter fails that is level, nothing is written until another one has copied what it lacks. So the leader's row gets
a remark while fewer voters than a majority and one more are close: within 256 MiB and 10000 entries of the end of its log.
`far` then names the others; it is empty else, and null where nobody can tell, which is everywhere but at the leader.
`members list` shows what each member lacks. With one or two voters none can be spared, and nothing is said.

JSON, an object per node: {\"node\", \"address\", \"reachable\": true, \"cluster\", \"incarnation\", \"release\", \"uptime_ms\",
\"role\", \"term\", \"leader\", \"log_first\", \"log_last\", \"lost_tail\", \"commit\", \"applied\", \"lag\", \"blocks\", \"bytes\", \"reaches\",
\"far\", \"certificate_days\": how many days its certificate is valid,
\"health\": null or {\"store\", \"free_bytes\", \"damaged\", \"repaired\", \"unrepairable\", \"lacks_copies\",
\"last_scrub\": seconds since 1970, \"scrub_blocks\": the progress of a background pass},
\"catch_up\": null or {\"blocks\", \"of\"}, \"bucket\": only with a bucket, as `blockraft bucket status --help` explains,
\"put_times\": how long the stages of puts took since the node started, as `blockraft bench --help` explains},
or {\"node\", \"address\", \"reachable\": false, \"error\"}. Exit code 5: no node was reached;
1: the members' catalogs differ or miscount, as \"catalog_fault\" then explains; or, with --wait, the cluster wasn't ready in time.";

#[cfg(test)]
mod tests;
