//! The commands that the Raft log stores, and their replies.

use serde::{Deserialize, Serialize};

/// A change to the queue. The log stores variants by position, so add new ones only at the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Command {
    /// Adds a job.
    Submit { payload: String },
    /// Leases the oldest ready job until a Unix time.
    Lease { until_ms: u64 },
    /// Deletes a job, if `attempt` still holds its lease.
    Complete { id: u64, attempt: u64 },
    /// Makes jobs ready again if their leases ended by `now_ms`.
    Expire { now_ms: u64 },
    /// Deletes a job, leased or not. Added in version 1.
    Cancel { id: u64 },
}

/// The result of a command. A refusal is a reply too, because `apply` can't fail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The id of the new job.
    Submitted(u64),
    /// The job that the caller must now run.
    Leased(Job),
    /// The command took effect.
    Done,
    /// No job is ready, or none has the given id.
    NoJob,
    /// The lease has expired, and another worker may have the job.
    LeaseLost,
}

/// A job that is ready or leased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// Ids ascend from 1, and are never reused.
    pub id: u64,
    /// What the worker should do.
    pub payload: String,
    /// How often the job has been leased. It serves as the lease's fencing token.
    pub attempt: u64,
    /// The end of the current lease, if there is one.
    pub leased_until_ms: Option<u64>,
}
