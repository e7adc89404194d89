//! `cargo xtask janitor`: cleans up after a killed run.
//!
//! The run itself starts the janitor, see `live::scratch`.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use clap::Args;

use crate::live::leftovers::{self, Removal};
use crate::live::wait;
use crate::workspace::Workspace;

/// Wait for the end of a run, and remove its leftovers
#[derive(Debug, Args)]
pub struct Janitor {
    /// The run's directory
    folder: PathBuf,
}

impl Janitor {
    pub fn run(self, _workspace: &Workspace) -> Result<()> {
        clean_after(io::stdin(), &self.folder)
    }
}

/// The run holds the other end of `life` and writes nothing. When the run ends, the kernel closes `life`.
fn clean_after(mut life: impl Read, dir: &Path) -> Result<()> {
    let _ = life.read_to_end(&mut Vec::new());
    // The lock is released at about the same moment. After an orderly end, the directory is gone, or was kept on
    // purpose.
    let removal = wait::until(DYING_TIME_MAX, || match leftovers::remove_if_dead(dir) {
        Ok(Removal::Alive) => None,
        ended => Some(ended),
    });
    removal.transpose().map(drop)
}

const DYING_TIME_MAX: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io;

    use super::clean_after;
    use crate::live::leftovers::{claim, disclaim};

    #[test]
    fn the_janitor_removes_what_a_killed_run_left_and_nothing_that_it_kept() {
        let parent = tempfile::tempdir().unwrap();
        let [killed, kept] = ["killed", "kept"].map(|name| parent.path().join(name));
        for dir in [&killed, &kept] {
            fs::create_dir(dir).unwrap();
            drop(claim(dir).unwrap());
        }
        disclaim(&kept).unwrap();
        for dir in [&killed, &kept] {
            clean_after(io::empty(), dir).unwrap();
        }
        assert!(!killed.exists() && kept.exists());
    }
}
