//! The file `rolled-back`, which records that a data directory was reset to an older state, such as an old copy.
//!
//! Other members detect a rollback, but they may be down at the next start. So the node saves their report before its
//! process exits, and refuses to start from then on. Only a forced recovery removes the file.

use std::error::Error;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use blockraft_driver::rollback_check::RolledBack;
use blockraft_node::{StartError, StopReason};
use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tracing::warn;

use crate::durable_file;

/// An earlier process found that the data directory was rolled back.
#[derive(Debug, Error)]
#[error("{said} (detected at an earlier start and recorded in {})", path.display())]
pub(crate) struct StoredRollbackDetection {
    /// The member that reported having seen a newer state of this node; `None` if the `rolled-back` file is damaged.
    pub(crate) remembered_by: Option<NodeId>,
    said: String,
    path: PathBuf,
}

/// The contents of the `rolled-back` file.
#[derive(Serialize, Deserialize)]
struct RollbackVerdict {
    remembered_by: NodeId,
    said: String,
}

/// Reads the `rolled-back` file at `path`, if it exists. A damaged file also counts as a detected rollback.
pub(crate) fn read(path: &Path) -> io::Result<Option<StoredRollbackDetection>> {
    let text = match fs::read(path) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let (remembered_by, said) = match toml::from_str(&text) {
        Ok(RollbackVerdict { remembered_by, said }) => (Some(remembered_by), said),
        Err(_) => (None, "the data directory is behind its own past".to_owned()),
    };
    Ok(Some(StoredRollbackDetection { remembered_by, said, path: path.to_owned() }))
}

/// Writes the reason to `path` if the node ended because its data directory was rolled back.
pub(crate) fn keep(path: &Path, ended: &anyhow::Error) {
    let Some(found) = ended.chain().find_map(found_now) else { return };
    let verdict = RollbackVerdict { remembered_by: found.by, said: found.to_string() };
    let text = toml::to_string(&verdict).unwrap_or(verdict.said);
    if let Err(error) = durable_file::replace(path, text.as_bytes()) {
        warn!(path = %path.display(), error = &error as &dyn Error, "rollback_not_written_down");
    }
}

/// Whether `error` reports a rolled-back data directory, detected either by this process or at an earlier start.
pub(crate) fn is_in(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| cause.is::<StoredRollbackDetection>() || found_now(cause).is_some())
}

fn found_now<'a>(cause: &'a (dyn Error + 'static)) -> Option<&'a RolledBack> {
    // `StartError` and `StopReason` don't expose their `RolledBack` value as an error source, so unwrap them
    // explicitly.
    if let Some(StartError::BehindItsPast(found)) = cause.downcast_ref() {
        return Some(found);
    }
    if let Some(StopReason::MemberUnfit { source }) = cause.downcast_ref() {
        return source.downcast_ref();
    }
    cause.downcast_ref()
}

#[cfg(test)]
mod tests;
