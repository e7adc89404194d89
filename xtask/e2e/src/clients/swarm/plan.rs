//! What a run in the swarm checks, at which sizes, and with which injected fault.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use clap::ValueEnum;
use xtask::live::programs::Programs;
use xtask::workspace::Workspace;

use crate::clients::kit::Kit;
use crate::clients::lineup::or_skip;

#[derive(Debug)]
pub(crate) struct Plan<'a> {
    pub(crate) workspace: &'a Workspace,
    pub(crate) programs: &'a Programs,
    /// Empty at the start of each part.
    pub(crate) dir: PathBuf,
    pub(crate) sizes: Sizes,
    pub(crate) control: Option<Control>,
    /// Whether the user named a part or a control, which must then fail if its client is missing.
    pub(crate) needs_clients: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    pub(crate) round: Round,
    pub(crate) file_mib: u32,
    pub(crate) files: u32,
    pub(crate) roots: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Round {
    /// Without scripts for Node.js, and without repetitions of slow steps.
    Small,
    Whole,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Part {
    Pins,
    Privacy,
    Names,
    Owners,
    Networks,
    Move,
    Roots,
    Load,
    Compliance,
    // These run only when named.
    Bench,
    Announce,
    Sources,
    Cache,
}

/// A fault that a check has to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Control {
    /// Readers expect other content
    WrongCid,
    /// The fetching node, or the migration command, is killed only after it has finished
    LateKill,
    /// The nodes announce nothing
    Silent,
    /// The nodes share every block, and have an empty denylist
    ShareAll,
    /// The nodes may dial the listener that must get no connection
    AllowAll,
    /// The nodes with default settings listen for peers
    Listening,
    /// The name is unpublished before the leader's death
    Unpublished,
    /// The valid pin is requested late, while other pins are stuck
    SlowPin,
    /// The leader pauses under load
    Election,
    /// The nodes may take no further memory under load
    NoMemory,
    /// The compliance suite gets a wrong token
    WrongToken,
    /// The tokens of two users have no owners
    NoOwners,
    /// The node in a private network has no key
    NoKey,
    /// Nobody names the good origin, the gateway or the router
    NoSource,
    /// The idle reader disconnects
    IdleLeaves,
    /// The migration also copies the Kubo nodes' own pins, and omits the peer id
    CarelessMove,
    /// The node gets its work late in a measurement
    LateStart,
    /// The cache of added files is deleted
    NoCache,
}

impl Plan<'_> {
    pub(crate) fn injects(&self, control: Control) -> bool {
        self.control == Some(control)
    }

    /// The script of a JavaScript client, or `None` after a `skipped:` line. A part calls this once.
    pub(crate) fn javascript(&self, client: &str, script: &str) -> Result<Option<Command>> {
        let kit = Kit::copy(self.workspace, "tests/clients/swarm", &self.dir.join("scripts"))?;
        let installed = kit.install_javascript().map(|()| kit.node(script));
        if self.needs_clients { installed.map(Some) } else { or_skip(installed, client) }
    }

    /// The time for a step whose work grows with the sizes.
    pub(crate) fn timeout(&self) -> Duration {
        let Sizes { file_mib, files, .. } = self.sizes;
        TIMEOUT + Duration::from_secs(u64::from(file_mib / 2 + files / 20))
    }
}

impl Sizes {
    pub(crate) const SMALL: Self = Self { round: Round::Small, file_mib: 8, files: 300, roots: 50 };
}

impl Control {
    /// The parts that have to fail.
    pub(crate) const fn parts(self) -> &'static [Part] {
        match self {
            Self::WrongCid => &[Part::Pins, Part::Cache],
            Self::LateKill => &[Part::Pins, Part::Move],
            Self::NoKey | Self::NoSource | Self::IdleLeaves => &[Part::Networks],
            Self::CarelessMove => &[Part::Move],
            Self::LateStart => &[Part::Sources, Part::Announce],
            Self::NoCache => &[Part::Cache],
            Self::Silent => &[Part::Roots],
            Self::ShareAll => &[Part::Privacy, Part::Networks, Part::Roots],
            Self::AllowAll | Self::Listening => &[Part::Privacy],
            Self::Unpublished => &[Part::Names],
            Self::SlowPin | Self::Election | Self::NoMemory => &[Part::Load],
            Self::NoOwners => &[Part::Owners],
            Self::WrongToken => &[Part::Compliance],
        }
    }
}

/// The time for a step of fixed size.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
