//! The time limit of every step in a drill.

use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::wait;

pub(super) fn until(what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let result = wait::until(TIMEOUT, || holds().map(|holds| holds.then_some(())).transpose());
    result.with_context(|| format!("timed out waiting until {what}"))?
}

pub(super) const TIMEOUT: Duration = Duration::from_secs(120);
