//! Formats the status of the cluster's bucket as text and as JSON.

use std::time::UNIX_EPOCH;

use blockraft_client::{BucketPhase, BucketStatus, BucketTraffic, MemberBucketStatus};
use blockraft_input::escape::escaped;
use blockraft_types::NodeId;
use serde_json::{Value, json};

use crate::size::human;
use crate::span;

/// Formats the full bucket status that `node` reported, as text.
pub(super) fn text(node: NodeId, status: &BucketStatus) -> String {
    if status.phase == BucketPhase::None {
        return match status.folder.as_str() {
            "" => "the cluster has no bucket".to_owned(),
            prefix => format!("the cluster has no bucket; its last prefix was {}", escaped(prefix)),
        };
    }
    let mut lines = vec![
        row("bucket", phase(status)),
        row("folder", &escaped(&status.folder).to_string()),
        row("backlog", &blocks(status.backlog_blocks, status.backlog_bytes)),
        row("in packs", &blocks(status.cold_blocks, status.cold_bytes)),
        row("packs", &format!("{} ({}), {} damaged", status.packs, human(status.pack_bytes), status.damaged_packs)),
        row("checkpoints", &checkpoints(status)),
    ];
    lines.extend(status.last_checkpoint.max(status.last_point).and_then(ahead).map(|_| row("clock", CLOCK)));
    lines.extend(is_purging(status).then(|| row("purge", "under way")));
    lines.extend(status.awaits_adoption.then(|| row("adoption", ADOPTION)));
    lines.extend(status.members.iter().map(|member| row(&format!("node {}", member.node), &readiness(status, member))));
    lines.push(format!("\nat node {node}, since its start:"));
    lines.push(row("local", &local(status)));
    lines.extend(status.paces_puts.then(|| row("puts", "wait until uploads free up space")));
    lines.push(row("reads", &reads(&status.traffic)));
    lines.push(row("requests", &requests(&status.traffic)));
    lines.join("\n")
}

/// Formats the bucket status as one line.
pub(crate) fn summary(status: &BucketStatus) -> String {
    let cold = human(status.cold_bytes);
    let backlog = human(status.backlog_bytes);
    let checkpoint = status.last_checkpoint.map_or("no checkpoint".to_owned(), |at| format!("checkpoint {}", ago(at)));
    format!("bucket {}: {}, {cold} in packs, {backlog} backlog, {checkpoint}", escaped(&status.folder), phase(status))
}

/// Returns a warning, with advice for the operator, for each problem in the bucket status.
pub(crate) fn problems(status: &BucketStatus) -> Vec<String> {
    let members = status.members.iter().filter_map(|member| {
        Some(format!("node {} has trouble with the bucket: {}", member.node, escaped(member.trouble.as_ref()?)))
    });
    let damage = (status.damaged_packs > 0)
        .then(|| format!("damaged packs in the bucket: {}; {DAMAGE_ADVICE}", status.damaged_packs));
    members.chain(damage).chain(status.awaits_adoption.then(|| ADOPTION.to_owned())).collect()
}

pub(crate) fn object(node: NodeId, status: &BucketStatus) -> Value {
    let member = |of: &MemberBucketStatus| json!({ "node": of.node.0, "ready": of.is_ready, "trouble": of.trouble });
    let traffic = &status.traffic;
    json!({
        "phase": phase(status),
        "folder": status.folder,
        "backlog_blocks": status.backlog_blocks,
        "backlog_bytes": status.backlog_bytes,
        "cold_blocks": status.cold_blocks,
        "cold_bytes": status.cold_bytes,
        "packs": status.packs,
        "pack_bytes": status.pack_bytes,
        "damaged_packs": status.damaged_packs,
        "checkpoints": status.checkpoints,
        "last_checkpoint": status.last_checkpoint,
        "last_point": status.last_point,
        "changed_since_checkpoint": status.has_changed,
        "checkpoint_under_way": is_checkpointing(status),
        "purge_under_way": is_purging(status),
        "awaits_adoption": status.awaits_adoption,
        "members": status.members.iter().map(member).collect::<Vec<_>>(),
        "node": node.0,
        "local_bytes": status.local_bytes,
        "local_bytes_max": status.local_bytes_max,
        "lacking_bytes": status.lacking_bytes,
        "paces_puts": status.paces_puts,
        "traffic": {
            "reads": traffic.reads,
            "cold_reads": traffic.cold_reads,
            "cache_hits": traffic.cache_hits,
            "failed_reads": traffic.failed_reads,
            "evicted_bytes": traffic.evicted_bytes,
            "gets": traffic.gets,
            "puts": traffic.puts,
            "lists": traffic.lists,
            "deletes": traffic.deletes,
            "failures": traffic.failures,
            "read_bytes": traffic.read_bytes,
            "written_bytes": traffic.written_bytes,
        },
    })
}

pub(super) fn blocks(count: u64, bytes: u64) -> String {
    format!("{count} {} ({})", if count == 1 { "block" } else { "blocks" }, human(bytes))
}

fn row(name: &str, text: &str) -> String {
    format!("{name:11}  {text}")
}

const fn phase(status: &BucketStatus) -> &'static str {
    match status.phase {
        BucketPhase::None => "none",
        BucketPhase::Probing => "probing",
        BucketPhase::Attached => "attached",
        BucketPhase::Detaching => "detaching",
        _ => "unknown",
    }
}

const fn is_checkpointing(status: &BucketStatus) -> bool {
    status.checkpoint_done < status.checkpoint_wanted
}

const fn is_purging(status: &BucketStatus) -> bool {
    status.purge_done < status.purge_wanted
}

fn checkpoints(status: &BucketStatus) -> String {
    let since = match (status.has_changed, is_checkpointing(status)) {
        (true, _) => ", with changes since",
        // Don't say "up to date" while a checkpoint is under way, even if nothing has changed: the leader may have
        // requested it because the newest checkpoint is damaged.
        (false, true) => "",
        (false, false) => ", up to date",
    };
    let newest = status.last_checkpoint.map(|at| format!("{}, the newest {}{since}", status.checkpoints, ago(at)));
    let next = if is_checkpointing(status) { "; one is under way" } else { "" };
    let point = status.last_point.filter(|at| status.last_checkpoint < Some(*at));
    let point = point.map(|at| format!("; a restore point {}", ago(at))).unwrap_or_default();
    format!("{}{next}{point}", newest.as_deref().unwrap_or("none"))
}

fn ago(time: u64) -> String {
    match ahead(time) {
        Some(seconds) => format!("dated {} in the future", span::human(seconds)),
        None => format!("{} ago", span::human(now().saturating_sub(time))),
    }
}

/// Returns how many seconds `time` is in the future, or `None` if that is within the tolerated clock skew.
fn ahead(time: u64) -> Option<u64> {
    time.checked_sub(now()).filter(|seconds| *seconds > SKEW_SECONDS_MAX)
}

fn now() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

fn readiness(status: &BucketStatus, member: &MemberBucketStatus) -> String {
    match (&member.trouble, status.phase == BucketPhase::Detaching, member.is_ready) {
        (Some(problem), _, _) => format!("trouble: {}", escaped(problem)),
        (None, true, true) => "has all blocks".to_owned(),
        (None, true, false) => "hasn't reported all blocks yet".to_owned(),
        (None, false, true) => "ready".to_owned(),
        (None, false, false) => "hasn't used the bucket yet".to_owned(),
    }
}

fn local(status: &BucketStatus) -> String {
    let Some(bound) = status.local_bytes_max else {
        return match status.lacking_bytes {
            None => "keeps all blocks that it has; after a join or a restore, it may lack packed ones".to_owned(),
            Some(0) => "keeps all blocks".to_owned(),
            Some(bytes) => format!("lacks {} of the {} in packs", human(bytes), human(status.cold_bytes)),
        };
    };
    let used = status.local_bytes.map_or("an unknown part".to_owned(), human);
    format!("{used} of {}, {} evicted", human(bound), human(status.traffic.evicted_bytes))
}

fn reads(traffic: &BucketTraffic) -> String {
    let BucketTraffic { reads, cold_reads, cache_hits, failed_reads, .. } = *traffic;
    // Count the reads that went to the bucket. They include the node's internal reads, which `reads` doesn't count, so
    // `remote` can exceed `reads`.
    let remote = cold_reads.saturating_add(failed_reads);
    let all = reads.max(remote);
    if all == 0 {
        return "none".to_owned();
    }
    let share = 100.0 * (all - remote) as f64 / all as f64;
    format!(
        "{all}, {share:.1} % local; from the bucket {cold_reads} with {cache_hits} cache hits, and {failed_reads} failed"
    )
}

fn requests(traffic: &BucketTraffic) -> String {
    let BucketTraffic { gets, puts, lists, deletes, failures, .. } = *traffic;
    let read = human(traffic.read_bytes);
    let written = human(traffic.written_bytes);
    format!("{gets} gets ({read}), {puts} puts ({written}), {lists} lists, {deletes} deletes; {failures} failed")
}

pub(super) const DAMAGE_ADVICE: &str = "restore the objects that the log events `pack_damaged` and `pack_missing` name, or store \
the blocks again that `blockraft scrub` lists";

/// The maximum number of seconds that a timestamp may be in the future without a warning. The alert
/// `BlockraftBucketTimeInFuture` uses the same limit.
const SKEW_SECONDS_MAX: u64 = 300;

const CLOCK: &str = "saved states are dated in the future: check the clocks of the members and of this machine, and \
restore with --id instead of --at";

const ADOPTION: &str =
    "the bucket keeps all objects from before a forced recovery or a takeover; see `blockraft bucket adopt --help`";

#[cfg(test)]
mod tests {
    use blockraft_client::{BucketPhase, BucketStatus};
    use blockraft_types::NodeId;

    use super::{CLOCK, now, text};

    #[test]
    fn the_status_shows_a_future_time_and_does_not_vouch_for_a_checkpoint_that_is_being_replaced() {
        let mut status = BucketStatus::default();
        (status.phase, status.last_checkpoint) = (BucketPhase::Attached, Some(now() + 5));
        let shown = text(NodeId(1), &status);
        assert!(shown.contains("ago, up to date") && !shown.contains("future"), "{shown}");
        status.checkpoint_wanted = 1;
        status.last_checkpoint = Some(now() + 86_400);
        let shown = text(NodeId(1), &status);
        assert!(shown.contains("in the future; one is under way") && shown.contains(CLOCK), "{shown}");
    }
}
