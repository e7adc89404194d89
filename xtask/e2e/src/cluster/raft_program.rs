//! `cargo xtask cluster --raft-program` and `--block-program`: a user's program under faults, with any transport.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;
use xtask::live::disk::{self, Backing, Disk, Journal};

use crate::cluster::key_value::group::{Group, Route};
use crate::cluster::key_value::protocol::{LostWrite, Protocol};
use crate::cluster::key_value::races::{self, Fault};

pub(crate) struct RaftProgram {
    pub(crate) program: PathBuf,
    /// The program that the members run until their upgrade.
    pub(crate) old_program: Option<PathBuf>,
    pub(crate) protocol: Protocol,
    pub(crate) transport: Option<Transport>,
    pub(crate) store: Store,
    pub(crate) seed: u64,
    pub(crate) time: Duration,
    pub(crate) cuts_power: bool,
    pub(crate) fails_syncs: bool,
    pub(crate) cuts_links: bool,
    /// The library that disables syncs, in the negative control for power cuts.
    pub(crate) preload: Option<PathBuf>,
    /// The negative control for a block store that loses its blocks.
    pub(crate) skips_flush: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Transport {
    Quic,
    Tcp,
}

impl Transport {
    /// The value of `TRANSPORT`, and the protocol that the relays must see.
    const fn names(self) -> [&'static str; 2] {
        match self {
            Self::Quic => ["quic", "UDP"],
            Self::Tcp => ["tcp", "TCP"],
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Store {
    /// What `DurableMember` chooses
    Default,
    /// `Flatfs`, with its list in a redb table
    Flatfs,
}

impl Store {
    /// The value of `STORE`.
    const fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Flatfs => "flatfs",
        }
    }
}

impl RaftProgram {
    pub(crate) fn play(&self, dir: &Path) -> Result<()> {
        let group = &mut self.group(dir.join("group"))?;
        group.environment.extend(self.preload.clone().map(|library| ("LD_PRELOAD", library.into())));
        group.environment.extend(self.skips_flush.then(|| ("SKIP_FLUSH", "1".into())));
        group.environment.extend((self.skips_flush && self.cuts_power).then(|| ("POWER_CUT", "1".into())));
        let needs_disks = self.cuts_power || self.fails_syncs;
        group.journal = self.preload.as_ref().map(|_| Journal::Lazy).or(needs_disks.then_some(Journal::Usual));
        group.backing = if self.fails_syncs { Backing::Thin } else { Backing::File };
        if let Some(lacking) = group.journal.and_then(|_| disk::lacking()) {
            bail!("can't cause disk faults here: {lacking}");
        }
        group.old_programs.extend(self.old_program.iter().flat_map(|old| IDS.map(|id| (id, old.clone()))));
        group.start(&IDS, &IDS, Route::Direct)?;
        let checked = group.leader().and_then(|id| self.protocol.check_program(&group[id], group.members.values()));
        checked.context("the program must follow the protocol in docs/rust/fault-tests.md")?;
        if self.preload.is_some() {
            // The bootstrap must survive, so that the members restart and respond.
            group.disks.values().try_for_each(Disk::sync)?;
            let question = "does the program call fsync through the shared C library?";
            return self.lose_writes(group, &[Fault::PowerCutAll], Route::Direct, question);
        }
        let route = if self.cuts_links { Route::Paired } else { Route::Direct };
        if self.cuts_links {
            // The bootstrap needed the same list on all members.
            group.start(&IDS, &IDS, route)?;
        }
        if self.skips_flush {
            // The partition lasts until the log no longer has the first blocks.
            let faults = [Fault::CutFollower, if self.cuts_power { Fault::PowerCutAll } else { Fault::KillAll }];
            return self.lose_writes(group, &faults, route, "does the store lose unflushed writes with SKIP_FLUSH?");
        }
        println!("control: {}", races::control(self.group(dir.join("control"))?)?);
        let has_blocks = self.protocol == Protocol::Blocks;
        let is_upgrade = self.old_program.is_some();
        let mixed = [(is_upgrade, UPGRADE), (is_upgrade && self.cuts_links, &[Fault::CutFollower; 2][..])];
        let kinds = [
            (is_upgrade, UPGRADE),
            (self.fails_syncs, FAILED_SYNCS),
            (self.cuts_links, PARTITIONS),
            (true, FAULTS),
            (self.cuts_power, POWER_CUTS),
            (has_blocks, STORES),
        ];
        let kinds = mixed.into_iter().chain(mixed).chain(kinds);
        let faults: Vec<Fault> = kinds.filter(|(is_on, _)| *is_on).flat_map(|kind| kind.1).copied().collect();
        println!("faults: {}", races::under_faults(group, &faults, route, self.seed, self.time)?);
        if is_upgrade {
            ensure!(group.old_programs.is_empty(), "a member still runs the old program");
            println!("upgrade: all members moved from the old program to the new one, under writes");
        }
        if self.cuts_links {
            let seen = group.pairs.protocols();
            ensure!(self.transport.is_none_or(|chosen| chosen.names()[1] == seen), "the members used {seen}");
            println!("partitions: the relays cut {seen}, and no isolated member completed a request");
        }
        if has_blocks {
            let count = group.count_in_logs("installed_snapshot")?;
            ensure!(
                count > 0,
                "no member logged `installed_snapshot`: use a short log, and print events from `info` on"
            );
            println!("snapshots: {count} installed");
        }
        group.shut_down()
    }

    fn group(&self, dir: PathBuf) -> Result<Group> {
        let mut group = Group::new(&self.program, dir)?;
        group.protocol = self.protocol;
        if self.protocol == Protocol::Blocks {
            group.environment.push(("TRANSPORT", self.transport.unwrap_or(Transport::Quic).names()[0].into()));
            group.environment.push(("STORE", self.store.name().into()));
        }
        Ok(group)
    }

    fn lose_writes(&self, group: &mut Group, faults: &[Fault], route: Route, question: &str) -> Result<()> {
        group.repair_time = Duration::ZERO;
        let run = races::under_faults(group, faults, route, self.seed, Duration::ZERO);
        let error = run.err().with_context(|| format!("nothing was lost: {question}"))?;
        ensure!(error.is::<LostWrite>(), "the control failed for another reason than a lost write: {error:#}");
        println!("control: the checker detects that {error:#}");
        Ok(())
    }
}

const IDS: [usize; 3] = [1, 2, 3];

/// Upgrades one member, and then changes the leader twice.
const UPGRADE: &[Fault] = &[Fault::Upgrade, Fault::KillLeader, Fault::StopLeader];

/// Several rounds, because chance decides which sync fails first, and how many writes it covers.
const FAILED_SYNCS: &[Fault] = &[Fault::FailedSync; 5];

const PARTITIONS: &[Fault] = &[Fault::CutReadingLeader, Fault::CutFollower, Fault::CutResponses, Fault::CutLeader];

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

const STORES: &[Fault] = &[Fault::EmptyLeader, Fault::EmptyFollower];
