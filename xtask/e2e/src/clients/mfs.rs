//! The checks of MFS: random sequences beside Kubo, and writers under kills.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use xtask::live::members::{Members, NODES};
use xtask::live::programs::Programs;

use crate::clients::daemon::KuboDaemon;
use crate::clients::row::Row;
use crate::clients::rpc::Rpc;
use crate::clients::script::Ended;
use crate::clients::sequences::Sequences;
use crate::clients::writers;

#[derive(Debug, Args)]
pub(crate) struct MfsChecks {
    /// Only test MFS: random `ipfs files` commands compared with Kubo, and three writers under kills and continuous GC
    #[arg(long = "folders", conflicts_with_all = ["kubo", "compare"])]
    pub(crate) alone: bool,

    /// How many sequences of `ipfs files` commands to run
    #[arg(long, value_name = "N", default_value_t = 25, requires = "alone")]
    sequences: u64,

    /// The seed of the first sequence
    #[arg(long, default_value_t = 0, requires = "alone")]
    seed: u64,

    /// How long the writers change their directory
    #[arg(long, default_value_t = 15, requires = "alone")]
    seconds: u64,
}

impl MfsChecks {
    /// Needs Kubo.
    pub(crate) fn check_sequences(&self, programs: &Programs, dir: &Path, control: bool) -> Row {
        let ended = Ended::of(|| self.play(programs, dir, control));
        Row { scenario: "random sequences of ipfs files", client: "RPC", node_index: 0, ended }
    }

    pub(crate) fn check_writers(&self, programs: &Programs, dir: &Path, control: bool) -> Row {
        let time = Duration::from_secs(self.seconds);
        let ended = Ended::of(|| writers::check(programs, &dir.join("writers"), time, control));
        Row { scenario: "three writers, nodes killed", client: "RPC", node_index: 0, ended }
    }

    fn play(&self, programs: &Programs, dir: &Path, control: bool) -> Result<()> {
        let kubo = KuboDaemon::start(&dir.join("sequences-kubo"))?;
        let members = Members::open(programs, &dir.join("sequences"), "")?;
        let nodes = (0..NODES).map(|index| members.api_address(index).map(Rpc)).collect::<Result<_>>()?;
        Sequences { kubo: Rpc(kubo.api), nodes, control }.check(self.seed..self.seed.saturating_add(self.sequences))
    }
}
