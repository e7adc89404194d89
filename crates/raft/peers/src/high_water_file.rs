//! Persists the high-water marks of other members (the latest term, vote and log index seen from each) across restarts.
//!
//! The file `witness` of the data directory is written in the background, about once a second, and only if the marks
//! have changed. A crash loses the marks seen since the last write. An unreadable file counts as empty, with a warning.

use core::time::Duration;
use std::path::Path;
use std::{fs, io};

use blockraft_driver::high_water::HighWaterMarks;
use tokio::time::{MissedTickBehavior, interval};
use tracing::{field, warn};

/// Reads the high-water marks from the file at `path`. Returns an empty set if the file is missing or damaged.
#[must_use]
pub fn read(path: &Path) -> HighWaterMarks {
    decode(fs::read(path), Some(path))
}

/// Decodes the high-water marks from the result of reading their file. Returns an empty set if the file is missing or
/// damaged.
#[must_use]
pub fn marks_of(contents: io::Result<Vec<u8>>) -> HighWaterMarks {
    decode(contents, None)
}

fn decode(contents: io::Result<Vec<u8>>, path: Option<&Path>) -> HighWaterMarks {
    let forgotten = |error: &(dyn std::error::Error + 'static)| {
        warn!(path = path.map(|path| field::display(path.display())), error, "forgot_what_was_seen_of_other_members");
        HighWaterMarks::default()
    };
    match contents {
        Ok(bytes) => HighWaterMarks::decode(&bytes).unwrap_or_else(|error| forgotten(&error)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => HighWaterMarks::default(),
        Err(error) => forgotten(&error),
    }
}

/// Polls `marks` once a second, and passes their encoding to `write` whenever they have changed or the last write
/// failed. Never returns.
pub async fn keep_marks<Written>(marks: impl Fn() -> HighWaterMarks, mut write: impl FnMut(Vec<u8>) -> Written)
where
    Written: Future<Output = io::Result<()>>,
{
    let mut kept = HighWaterMarks::default();
    let mut looks = interval(LOOK_INTERVAL);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        looks.tick().await;
        let seen = marks();
        if seen == kept {
            continue;
        }
        match write(seen.encode()).await {
            Ok(()) => kept = seen,
            Err(error) => warn!(error = &error as &dyn std::error::Error, "witness_not_kept"),
        }
    }
}

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
