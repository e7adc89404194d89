//! The cluster's bucket for the web page: figures, and problems with advice.

use blockraft_node::{BucketPhase, BucketStatus, MemberBucketStatus};
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::token::TokenScope;

/// Describes the bucket as JSON; `None` if the cluster has none. Only administrators get the bucket's address, and the
/// error messages, which may contain that address.
pub(crate) fn describe(status: &BucketStatus, caller: &Caller) -> Option<Value> {
    let (_, phase) = PHASES.into_iter().find(|(phase, _)| *phase == status.phase)?;
    let traffic = &status.traffic;
    let members = status.members.iter().filter_map(|member| member_problem(member, caller));
    let problems: Vec<BucketProblem> = members.chain(problems(status)).collect();
    Some(json!({
        "phase": phase,
        "folder": caller.may(TokenScope::Admin).then_some(&status.folder),
        "backlog_bytes": status.backlog_bytes,
        "cold_bytes": status.cold_bytes,
        "last_checkpoint": status.last_checkpoint,
        "local_bytes": status.local_bytes,
        "local_bytes_max": status.local_bytes_max,
        "reads": traffic.reads,
        "cold_reads": traffic.cold_reads,
        "cache_hits": traffic.cache_hits,
        "failed_reads": traffic.failed_reads,
        "requests": traffic.gets + traffic.puts + traffic.lists + traffic.deletes,
        "failed_requests": traffic.failures,
        "problems": problems,
    }))
}

/// What is wrong, and what to do.
type BucketProblem = (String, &'static str);

fn member_problem(member: &MemberBucketStatus, caller: &Caller) -> Option<BucketProblem> {
    let node = member.node.0;
    let problem = member.trouble.as_ref()?;
    let cause =
        if caller.may(TokenScope::Admin) { format!(": {}", problem.trim_end_matches('.')) } else { String::new() };
    let advice =
        "Check the object store, and that node’s credentials and disk. For details, run: blockraft bucket status";
    Some((format!("Node {node} has trouble with the bucket{cause}."), advice))
}

fn problems(status: &BucketStatus) -> Vec<BucketProblem> {
    let mut problems = Vec::new();
    if status.damaged_packs > 0 {
        let what = match status.damaged_packs {
            1 => "1 pack is missing or damaged in the bucket.".to_owned(),
            packs => format!("{packs} packs are missing or damaged in the bucket."),
        };
        problems.push((what, "Restore the objects, or add their blocks again. To list them, run: blockraft scrub"));
    }
    // Warn above three quarters of the local size limit, where puts begin to slow down.
    if status.local_bytes.zip(status.local_bytes_max).is_some_and(|(bytes, bound)| bytes > bound / 4 * 3) {
        let advice = match status.phase {
            BucketPhase::Detaching => {
                "Raise or remove local_bytes in blockraft.toml: detaching needs local space for all blocks."
            }
            _ => "Let the uploads to the bucket catch up, or raise local_bytes in blockraft.toml.",
        };
        problems.push(("This node is close to its local storage limit.".to_owned(), advice));
    }
    if status.awaits_adoption {
        let what = "Bucket objects from before a forced recovery or takeover aren’t being cleaned up.".to_owned();
        problems.push((what, "Once you are sure that the lost members won’t return, run: blockraft bucket adopt"));
    }
    problems
}

/// The phases of a bucket in use, each with its name for the web page.
pub(crate) const PHASES: [(BucketPhase, &str); 3] =
    [(BucketPhase::Probing, "probing"), (BucketPhase::Attached, "attached"), (BucketPhase::Detaching, "detaching")];
