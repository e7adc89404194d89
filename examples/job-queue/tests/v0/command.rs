//! The commands of version 0, which had no `Cancel`.

#[derive(serde::Serialize, serde::Deserialize)]
pub(crate) enum OldCommand {
    Submit { payload: String },
    Lease { until_ms: u64 },
    Complete { id: u64, attempt: u64 },
    Expire { now_ms: u64 },
}
