//! `cargo xtask cluster --raft-program`: a user's `RaftNode` program under faults that work with any transport.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use xtask::live::disk::{self, Disk, Journal};

use crate::cluster::key_value::group::{Group, Route};
use crate::cluster::key_value::races::{self, Fault, LostWrite};

pub(crate) struct RaftProgram {
    pub(crate) program: PathBuf,
    pub(crate) seed: u64,
    pub(crate) time: Duration,
    pub(crate) cuts_power: bool,
    /// The library that disables syncs, in the negative control for power cuts.
    pub(crate) preload: Option<PathBuf>,
}

impl RaftProgram {
    pub(crate) fn play(&self, folder: &Path) -> Result<()> {
        let group = &mut Group::new(&self.program, folder.join("group"))?;
        group.preload.clone_from(&self.preload);
        group.journal = self.preload.as_ref().map(|_| Journal::Lazy).or(self.cuts_power.then_some(Journal::Usual));
        if let Some(lacking) = group.journal.and_then(|_| disk::lacking()) {
            bail!("can't cut power here: {lacking}");
        }
        group.start(&[1, 2, 3], &[1, 2, 3], Route::Direct)?;
        check_protocol(group).context("the program must follow the protocol in docs/rust/fault-tests.md")?;
        if self.preload.is_some() {
            return self.lose_writes(group);
        }
        println!("control: {}", races::control(Group::new(&self.program, folder.join("control"))?)?);
        let faults = [FAULTS, if self.cuts_power { POWER_CUTS } else { &[] }].concat();
        println!("faults: {}", races::under_faults(group, &faults, Route::Direct, self.seed, self.time)?);
        group.shut_down()
    }

    fn lose_writes(&self, group: &mut Group) -> Result<()> {
        // The bootstrap must survive, so that the members restart and respond.
        group.disks.values().try_for_each(Disk::sync)?;
        let run = races::under_faults(group, &[Fault::PowerCutAll], Route::Direct, self.seed, Duration::ZERO);
        let error = run.err().context("nothing was lost: does the program call fsync through the shared C library?")?;
        ensure!(error.is::<LostWrite>(), "the control failed for another reason than a lost write: {error:#}");
        println!("control: the checker detects that {error:#}");
        Ok(())
    }
}

fn check_protocol(group: &Group) -> Result<()> {
    let leader = &group[group.leader()?];
    leader.check("get protocol", "None")?;
    leader.check("set protocol 1", "was None")?;
    leader.check("set protocol 2", "was Some(\"1\")")?;
    group.members.values().try_for_each(|member| member.check("get protocol", "Some(\"2\")"))
}

const FAULTS: &[Fault] = &[
    Fault::KillLeader,
    Fault::PauseLeader,
    Fault::StopFollower,
    Fault::ReplaceFollower,
    Fault::KillFollower,
    Fault::PauseFollower,
    Fault::StopLeader,
    Fault::ReplaceLeader,
    Fault::KillAll,
];

const POWER_CUTS: &[Fault] = &[Fault::PowerCutLeader, Fault::PowerCutAll];
