//! The command line, for any Raft log.
#![expect(clippy::print_stdout, reason = "the progress is the output")]

mod adoption;
mod copies;
mod failover;
mod files;
mod group;
mod member;
mod screen;

use std::env;
use std::error::Error;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use blockraft_log::LogStore;

/// Runs the scenario that the arguments name, or one of its members.
pub(crate) fn run<L: LogStore>(
    open_log: impl FnOnce(&Path) -> Result<L, Box<dyn Error + Send + Sync>> + Send + 'static,
) -> Result<()> {
    if let Some(settings) = member::Settings::from_environment()? {
        return member::serve(settings, open_log);
    }
    match &Vec::from_iter(env::args_os().skip(1).map(PathBuf::from))[..] {
        [flag, source, mib, out] if flag == Path::new("--files") => {
            let mib: NonZeroU32 = mib.to_string_lossy().parse().context("MIB must be a positive whole number")?;
            failover::run(source, u64::from(mib.get()) << 20, out).map(drop)
        }
        [source, out] if source != Path::new("--files") => adoption::run(source, out),
        [] => {
            let directory = tempfile::tempdir()?;
            let source = directory.path().join("blocks");
            adoption::create_sample(&source)?;
            adoption::run(&source, &directory.path().join("out"))
        }
        _ => bail!(
            "expected BLOCKS_DIR OUT_DIR to adopt a flatfs directory, --files DIR MIB OUT_DIR to store up to MIB MiB of \
             ordinary files, or no arguments"
        ),
    }
}

#[cfg(test)]
mod tests;
