//! Finds or installs Bazel, for the test of the example build cache.

use std::env;
use std::path::PathBuf;

use anyhow::{Result, ensure};

use crate::skipped::Skipped;
use crate::{cache, process, tool};

/// The program that `TEST_BAZEL` names, the one on the `PATH`, or else conda-forge's, which is installed once per machine.
pub(crate) fn find_or_install() -> Result<PathBuf> {
    if let Some(program) = env::var_os("TEST_BAZEL") {
        return Ok(program.into());
    }
    if process::exists("bazel") {
        return Ok("bazel".into());
    }
    let _lock = cache::lock("bazel")?;
    let prefix = cache::dir()?.join(format!("bazel-{VERSION}"));
    let program = prefix.join("bin/bazel");
    if !program.try_exists()? {
        let lacking = "Bazel is missing; set TEST_BAZEL, or install micromamba to get it from conda-forge";
        ensure!(process::exists("micromamba"), Skipped(lacking.to_owned()));
        tool::install_prebuilt("bazel", VERSION, &prefix)?;
    }
    Ok(program)
}

const VERSION: &str = "9.0.0";
