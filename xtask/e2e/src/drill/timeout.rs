//! The time limit of every step in a drill.

use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::wait;

pub(super) fn until(what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let result = wait::until(TIMEOUT, || holds().map(|holds| holds.then_some(())).transpose());
    result.with_context(|| format!("timed out waiting until {what}"))?
}

/// Repeats `attempt` until it succeeds. After the timeout, returns its last error.
pub(super) fn eventually<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    wait::until(TIMEOUT, || attempt().ok()).map_or_else(attempt, Ok)
}

pub(super) const TIMEOUT: Duration = Duration::from_secs(120);
