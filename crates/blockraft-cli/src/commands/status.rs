//! `blockraft status`.

pub(crate) mod responses;
mod table;
mod wait;

use core::time::Duration;
use std::time::UNIX_EPOCH;

use blockraft_client::unavailable::{MemberFailure, MemberFailureKind};
use blockraft_client::{MemberAddress, NodeHealth, NodeStatus, PutStageLatencies, StatusError};
use blockraft_protocol::client::{Connection, GroupStatus, QuorumSafetyMargin};
use blockraft_protocol::health::{ClusterObservations, HealthState, HealthVerdict, NodeNames, catalog_fault, catch_up};
use blockraft_server::certificates::WARNING_DAYS;
use blockraft_types::{LogIndex, LostLogTail, NodeId};
use clap::Args;
use serde_json::{Value, json};

use self::responses::{QueriedMember, StatusResponses, ask, group};
use self::table::TextTable;
use self::wait::until_ready;
use crate::commands::bucket::report;
use crate::commands::pin::expiry;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::{Output, OutputFormat};
use crate::size;
use crate::span;
use crate::stage_times;
use crate::validity;
use crate::value_parsers;

/// Show whether the cluster is healthy, and the state of each node.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct StatusArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
    /// Wait until all nodes respond and agree on a leader (with --check: until healthy), at most this long
    #[arg(long, value_name = "SECONDS", value_parser = value_parsers::seconds(1..=86_400))]
    wait: Option<u64>,
    /// Exit with 0 only if the cluster is healthy, with 8 if it is degraded, and with 9 if it has no quorum
    #[arg(long)]
    check: bool,
}

pub(crate) async fn run(arguments: StatusArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let (statuses, unmet_condition) = match arguments.wait {
        Some(seconds) => until_ready(&arguments.connection, Duration::from_secs(seconds), arguments.check).await?,
        None => (ask(&arguments.connection).await?, None),
    };
    let StatusResponses {
        backup_lacks_keys,
        nodes,
        certificate_days,
        put_times,
        seen,
        differences,
        is_expiry_paused,
        recorded,
    } = statuses;
    let names = arguments.connection.names_from(&nodes, &recorded).await?.unique();
    let mut verdict = HealthVerdict::of(&seen).with_names(names.clone());
    let reached = nodes.iter().any(|(_, status)| status.is_ok());
    if !reached && nodes.iter().any(refuses_key) {
        verdict.next_step = Some(RENEW_KEY.to_owned());
        output.remark(format_args!("access denied, so the cluster's health is unknown. {RENEW_KEY}."));
    } else {
        output.remark(&verdict);
    }
    let commit_max = nodes.iter().filter_map(|(_, status)| Some(group(status.as_ref().ok()?)?.commit_index.0)).max();
    let commit_max = commit_max.unwrap_or(0);
    let catalog_fault = catalog_fault(&seen);
    match output.format() {
        OutputFormat::Text => {
            print_table(&nodes, &names, &seen, commit_max, output)?;
            if let Some(bucket) = seen.bucket() {
                output.line(report::summary(bucket), || Value::Null)?;
                report::problems(bucket).iter().for_each(|problem| output.remark(problem));
            }
        }
        OutputFormat::Json => {
            for (member, status) in &nodes {
                let mut object = object(member, status, commit_max);
                object["verdict"] = json!(verdict.state.as_str());
                object["verdict_detail"] = json!(verdict.detail());
                object["tolerates"] = json!(verdict.tolerates);
                object["next_step"] = json!(verdict.next_step);
                if let Some(name) = names.get(member.node) {
                    object["name"] = json!(name);
                }
                if let Some(days) = certificate_days.get(&member.node) {
                    object["certificate_days"] = json!(days);
                }
                if let Some(times) = put_times.get(&member.node) {
                    object["put_times"] = stages(times);
                }
                if let Some(bucket) = seen.report(member.node).and_then(|report| report.bucket.as_ref()) {
                    object["bucket"] = report::object(member.node, bucket);
                }
                if !differences.is_empty() {
                    object["settings_differences"] = json!(differences);
                }
                if is_expiry_paused {
                    object["pin_expiry_paused"] = json!(true);
                }
                if backup_lacks_keys {
                    object["backup_lacks_keys"] = json!(true);
                }
                if let Some(fault) = &catalog_fault {
                    object["catalog_fault"] = json!(fault);
                }
                if status.is_ok() {
                    add_health(&seen, member.node, &mut object);
                }
                output.line("", || object)?;
            }
        }
    }
    for (node, days) in certificate_days.iter().filter(|(_, days)| **days < WARNING_DAYS) {
        let node = names.label(*node);
        output.remark(format_args!("{node}: {}; see `blockraft members renew --help`", validity::in_words(*days)));
    }
    if let Some(days) = arguments.connection.certificate_days().filter(|days| *days < WARNING_DAYS) {
        output.remark(format_args!("this client: {}; see `blockraft client renew --help`", validity::in_words(days)));
    }
    if let Some(days) = arguments.connection.authority_days().filter(|days| *days < WARNING_DAYS) {
        output.remark(format_args!(
            "the CA of this cluster: {}; see `blockraft authority renew --help`",
            validity::in_words(days)
        ));
    }
    if let Some(unmet_condition) = &unmet_condition {
        output.remark(format_args!("not ready: {unmet_condition}"));
    }
    differences.iter().for_each(|difference| output.remark(difference));
    if is_expiry_paused {
        output.remark(expiry::PAUSED);
    }
    if backup_lacks_keys {
        output.warn(BACKUP_LACKS_KEYS);
    }
    catalog_fault.iter().for_each(|fault| output.remark(fault));
    Ok(match unmet_condition {
        _ if !reached => CliExitCode::Unreachable,
        _ if arguments.check => match verdict.state {
            HealthState::Healthy => CliExitCode::Done,
            HealthState::Degraded => CliExitCode::Degraded,
            HealthState::NoQuorum => CliExitCode::NoQuorum,
        },
        Some(_) => CliExitCode::Failed,
        None if catalog_fault.is_some() => CliExitCode::Failed,
        None => CliExitCode::Done,
    })
}

const fn refuses_key((_, status): &QueriedMember) -> bool {
    matches!(status, Err(StatusError::Unreachable(MemberFailure { failure: MemberFailureKind::LostKey, .. })))
}

fn print_table(
    nodes: &[QueriedMember],
    names: &NodeNames,
    seen: &ClusterObservations,
    commit_max: u64,
    output: &mut Output,
) -> Result<(), CommandError> {
    if let Some(status) = nodes.iter().find_map(|(_, status)| status.as_ref().ok()) {
        output.line(format_args!("cluster {}, release {}", status.cluster, status.release), || Value::Null)?;
        for (member, other) in nodes {
            if let Ok(other) = other
                && other.release != status.release
            {
                output.remark(format_args!("{} runs another release: {}", names.label(member.node), other.release));
            }
        }
    }
    let mut table = TextTable::new(&[
        "node", "address", "role", "term", "leader", "log", "commit", "applied", "lag", "blocks", "bytes", "reaches",
        "up", "free", "store", "damage", "scrubbed",
    ]);
    for (member, status) in nodes {
        let id = vec![member.node.to_string(), member.address.to_string()];
        match status {
            Err(_) => table.row(id.into_iter().chain(["unreachable".to_owned()]).collect()),
            Ok(status) => {
                let cells = group(status).map(|group| cells(status, group, commit_max)).unwrap_or_default();
                let health = health_cells(seen.report(member.node).and_then(|report| report.health));
                table.row(id.into_iter().chain(cells).chain(health).collect());
            }
        }
    }
    table.column("name", nodes.iter().map(|(member, _)| names.get(member.node)).collect());
    for line in table.lines() {
        output.line(line, || Value::Null)?;
    }
    for (member, status) in nodes {
        let node = names.label(member.node);
        match status {
            Err(StatusError::Unreachable(unreachable)) => {
                output.remark(format_args!("{node}: {}", unreachable.failure));
            }
            Err(_) => {}
            Ok(status) => {
                for remark in group(status).into_iter().flat_map(|group| remarks(group, names)) {
                    output.remark(format_args!("{node}: {remark}"));
                }
            }
        }
    }
    Ok(())
}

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

/// Returns notes about a node for the operator, printed in addition to the node's row in the status table.
fn remarks(group: &GroupStatus, names: &NodeNames) -> Vec<String> {
    let lost = group.lost_tail.map(|LostLogTail { term, index }| {
        format!(
            "its log lost its tail, which had reached entry {index} or later, in term {term} at the latest: it does not \
             vote until it has the lost entries again"
        )
    });
    let short = match &group.reserve {
        Some(QuorumSafetyMargin::Short { far }) => Some(format!(
            "writes will stall if another voter fails, because these members are down or behind: {}",
            far.iter().map(|node| lacking(group, *node, names)).collect::<Vec<_>>().join(", ")
        )),
        Some(QuorumSafetyMargin::Impossible | QuorumSafetyMargin::Enough) | None => None,
    };
    lost.into_iter().chain(short).collect()
}

/// Describes how far a member is behind its leader.
fn lacking(group: &GroupStatus, node: NodeId, names: &NodeNames) -> String {
    let label = names.label(node);
    let Some(member) = group.members.iter().find(|member| member.node == node) else { return label };
    let matched = member.match_index.unwrap_or(LogIndex::ZERO);
    let entries = group.log_last.index.0.saturating_sub(matched.0);
    let bytes = member.payload_lag_bytes.map_or("an unknown amount".to_owned(), size::human);
    format!("{label} (lacks {entries} entries, {bytes} at most)")
}

/// The voters that are far behind the leader. Empty unless so few voters are up to date that the failure of one would
/// stall writes. `None` if the node's status doesn't include this information.
fn far(group: &GroupStatus) -> Option<Vec<u64>> {
    group.reserve.as_ref().map(|reserve| match reserve {
        QuorumSafetyMargin::Short { far } => far.iter().map(|node| node.0).collect(),
        QuorumSafetyMargin::Impossible | QuorumSafetyMargin::Enough => Vec::new(),
    })
}

fn object(member: &MemberAddress, status: &Result<NodeStatus, StatusError>, commit_max: u64) -> Value {
    let node = member.node.0;
    let address = member.address.to_string();
    let status = match status {
        Ok(status) => status,
        Err(error) => {
            return json!({ "node": node, "address": address, "reachable": false, "error": error.to_string() });
        }
    };
    let Some(group) = group(status) else {
        return json!({ "node": node, "address": address, "reachable": true, "error": "the node has no Raft group" });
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

fn add_health(seen: &ClusterObservations, node: NodeId, object: &mut Value) {
    object["catch_up"] = json!(catch_up(seen, node).map(|(done, all)| json!({ "blocks": done, "of": all })));
    object["health"] = json!(seen.report(node).and_then(|report| report.health).map(|health| json!({
        "store": health.store.as_str(),
        "free_bytes": health.free_bytes,
        "damaged": health.damaged,
        "repaired": health.repaired,
        "unrepairable": health.unrepairable,
        "lacks_copies": health.lacks_copies,
        "last_scrub": health.last_scrub,
        "scrub_blocks": health.scrub_blocks,
    })));
}

/// A node's latency for each stage of a put, as JSON. `bench --help` explains the stage names.
fn stages(times: &PutStageLatencies) -> Value {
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

const BACKUP_LACKS_KEYS: &str = "the last backup lacks IPNS or peer keys, which `blockraft backup verify` lists; make an \
    encrypted backup while all members are up";

const RENEW_KEY: &str = "This client's key was revoked: get a new one with `blockraft client renew`";

const AFTER_HELP: &str = "\
Examples:
  blockraft status
  blockraft status --check --wait 60

The verdict comes first, on standard error, with the number of voter failures that the cluster
tolerates, and the next step:
  healthy    every member responds, follows the same leader and is up to date
  degraded   there is a quorum, but a member is unreachable, is far behind, lacks blocks, or has a
             disk or clock problem; or a removed member still runs, the catalogs are inconsistent,
             or the bucket needs attention
  no quorum  no member that this client reaches knows a leader with a majority of the voters
Warnings about settings and expiring certificates do not change the verdict.

Columns, as reported by each node:
  log        the first and last log entry that the node holds
  commit     the last entry that it knows to be committed
  applied    the last entry that it has applied
  lag        the number of committed entries that it has yet to apply
  reaches    the other members that it is connected to
  free       free disk space, including the reserve
  store      working, full, stalled or failed
  damage     blocks found damaged / repaired since the node started / unrepairable now
  scrubbed   when the last full scrub finished
  name       the name of a member that was started with `serve --members`

If an up-to-date voter fails, writes may pause until a lagging voter catches up. With three or more
voters, a warning appears unless a majority plus one are within 256 MiB and 10000 entries of the
leader. `members list` shows each member's lag.

A node that has lost the end of its log still starts if the others form a majority, but does not
vote until it has those entries again. Keep all members running until the warning disappears.

Exit codes:
  0  at least one node responded; with --check, the cluster is healthy
  1  without --check: the catalogs are inconsistent, or --wait timed out
  5  no node responded
  8  with --check: degraded
  9  with --check: no quorum

JSON, one object per node: {\"node\", \"address\", \"name\", \"reachable\", \"verdict\", \"verdict_detail\",
\"tolerates\", \"next_step\"}, with \"catalog_fault\", \"settings_differences\" and \"pin_expiry_paused\" where they apply.
\"backup_lacks_keys\" is true if the last backup left keys out, which does not change the verdict.
An unreachable node adds \"error\".
The others add \"cluster\", \"incarnation\", \"release\", \"uptime_ms\", \"role\", \"term\", \"leader\",
\"log_first\", \"log_last\", \"commit\", \"applied\", \"lag\", \"blocks\", \"bytes\", \"reaches\", and:
  \"lost_tail\"         null, or the lowest \"index\" and highest \"term\" that the lost log end can have
  \"far\"               the lagging voters of the warning above; null except on the leader
  \"certificate_days\"  days until the node's certificate expires
  \"health\"            null or {\"store\", \"free_bytes\", \"damaged\", \"repaired\", \"unrepairable\",
                      \"lacks_copies\", \"last_scrub\": Unix time, \"scrub_blocks\": scrub progress}
  \"catch_up\"          null or {\"blocks\", \"of\"}
  \"bucket\"            only with a bucket; see `blockraft bucket status --help`
  \"put_times\"         latency of each stage of a put; see `blockraft bench --help`";

#[cfg(test)]
mod tests;
