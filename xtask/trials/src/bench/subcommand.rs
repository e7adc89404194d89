//! The benchmarks that have their own options, and so are subcommands of `bench`.

use std::ffi::OsString;

use anyhow::Result;
use xtask::workspace::Workspace;

use crate::bench::lines::Lines;
use crate::bench::transfers::Transfers;
use crate::bench::upkeep::Upkeep;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Subcommand {
    Upkeep(Upkeep),
    Lines(Lines),
    Transfers(Transfers),
}

impl Subcommand {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        match self {
            Self::Upkeep(upkeep) => upkeep.run(workspace),
            Self::Lines(lines) => lines.run(workspace),
            Self::Transfers(transfers) => transfers.run(workspace),
        }
    }
}

/// Inserts `bench` into a command line that starts with one of the [`ALIASES`]. Returns a notice for the user if it did.
pub(crate) fn expand_alias(arguments: &mut Vec<OsString>) -> Option<String> {
    let name = ALIASES.into_iter().find(|name| arguments.get(1).is_some_and(|first| first == name))?;
    arguments.insert(1, "bench".into());
    Some(format!("`cargo xtask {name}` is an alias of `cargo xtask bench {name}`"))
}

/// The subcommands that also work without `bench`.
const ALIASES: [&str; 3] = ["upkeep", "lines", "transfers"];
