//! The benchmarks that have their own options, and so are subcommands of `bench`.

use anyhow::Result;
use xtask::workspace::Workspace;

use crate::bench::library::Library;
use crate::bench::slow_links::Lines;
use crate::bench::transfers::Transfers;
use crate::bench::upkeep::Upkeep;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Subcommand {
    #[command(name = "maintenance", alias = "upkeep")]
    Upkeep(Upkeep),
    #[command(name = "slow-links", alias = "lines")]
    Lines(Lines),
    Transfers(Transfers),
    Library(Library),
}

impl Subcommand {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        match self {
            Self::Upkeep(upkeep) => upkeep.run(workspace),
            Self::Lines(lines) => lines.run(workspace),
            Self::Transfers(transfers) => transfers.run(workspace),
            Self::Library(library) => library.run(workspace),
        }
    }
}
