//! Keeps the high-water marks of other members over restarts.
//!
//! The file `witness` of the data directory is written in the background, about once a second, and only if the marks
//! have changed. A crash loses the marks seen since the last write. An unreadable file counts as empty, with a warning.

use core::time::Duration;
use std::path::{Path, PathBuf};
use std::{fs, io};

use blockraft_node::Node;
use blockraft_node::high_water::HighWaterMarks;
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval};
use tracing::warn;

use crate::durable_file;

/// Reads the marks at `path`, or no marks if the file is missing or damaged.
pub(crate) fn read(path: &Path) -> HighWaterMarks {
    let forgotten = |error: &(dyn std::error::Error + 'static)| {
        warn!(path = %path.display(), error, "forgot_what_was_seen_of_other_members");
        HighWaterMarks::default()
    };
    match fs::read(path) {
        Ok(bytes) => HighWaterMarks::decode(&bytes).unwrap_or_else(|error| forgotten(&error)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => HighWaterMarks::default(),
        Err(error) => forgotten(&error),
    }
}

/// Writes the marks that `node` has seen to `path`. Never returns while the runtime runs.
pub(crate) async fn keep(node: Node, path: PathBuf) {
    let mut kept = HighWaterMarks::default();
    let mut looks = interval(LOOK_INTERVAL);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        looks.tick().await;
        let seen = node.witness();
        if seen == kept {
            continue;
        }
        let (path, bytes) = (path.clone(), seen.encode());
        match spawn_blocking(move || durable_file::replace(&path, &bytes)).await {
            Ok(Ok(())) => kept = seen,
            Ok(Err(error)) => warn!(error = &error as &dyn std::error::Error, "witness_not_kept"),
            // The runtime is shutting down.
            Err(_) => return,
        }
    }
}

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
