//! Installs the release of Kubo that tests and benchmarks use.

use std::path::PathBuf;

use anyhow::Result;

use crate::{cache, process, tool};

/// Installs Kubo once per machine, and returns the program. `None` without micromamba.
pub fn install() -> Result<Option<PathBuf>> {
    let _lock = cache::lock("kubo")?;
    let prefix = cache::dir()?.join(format!("kubo-{VERSION}"));
    let program = prefix.join("bin/ipfs");
    if !program.is_file() {
        if !process::exists("micromamba") {
            return Ok(None);
        }
        tool::install_prebuilt("kubo", VERSION, &prefix)?;
    }
    Ok(Some(program))
}

/// Why [`install`] returned `None`.
pub const LACKING: &str = "micromamba is needed to install Kubo from conda-forge";

/// The release of Kubo.
pub const VERSION: &str = "0.40.1";
