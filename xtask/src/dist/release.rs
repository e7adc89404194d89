//! The version and date of the packages.

use std::process::Command;

use anyhow::{Context, Result};

use crate::process;
use crate::workspace::Workspace;

/// The release that is packaged.
#[derive(Clone, Debug)]
pub(crate) struct Release {
    pub(crate) version: String,
    /// The time of the last commit, in seconds since 1970: the time of every packaged file.
    pub(crate) time: String,
}

impl Release {
    pub(crate) fn of(workspace: &Workspace) -> Result<Self> {
        let version = workspace.locked_version("blockraft-cli")?.context("Cargo.lock doesn't name blockraft-cli")?;
        let mut git = Command::new("git");
        git.current_dir(workspace.root()).args(["log", "-1", "--format=%ct"]);
        // A source archive has no commits; any fixed time serves.
        let time = process::capture(&mut git).map_or_else(|_| "0".to_owned(), |time| time.trim().to_owned());
        Ok(Self { version, time })
    }
}
