//! The systems of a run, each with the program that it runs.

use anyhow::{Result, ensure};
use clap::ValueEnum;

use crate::bench::compare::block_store::system::System;

/// A line of the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entrant {
    pub(super) system: System,
    pub(super) build: Build,
}

/// Which `block_member` runs a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Build {
    Current,
    Older,
}

impl Entrant {
    pub(super) const fn current(system: System) -> Self {
        Self { system, build: Build::Current }
    }

    /// The `chosen` systems, or the default ones if there are none. Each replicated system is followed by its counterpart
    /// in the older program, so that the two are measured at nearly the same time.
    pub(super) fn choose(chosen: &[System], can_run: impl Fn(Self) -> bool) -> Result<Vec<Self>> {
        let defaults =
            if can_run(Self::current(System::File)) { System::DEFAULTS } else { System::DEFAULTS_WITHOUT_FILE_LOG };
        let chosen = if chosen.is_empty() { &defaults } else { chosen };
        let mut entrants = Vec::new();
        for system in System::value_variants().iter().filter(|system| chosen.contains(system)) {
            let current = Self::current(*system);
            ensure!(
                can_run(current),
                "this `block_member` can't run \"{}\": choose other --store-systems",
                system.title()
            );
            entrants.push(current);
            let older = current.counterparts().find(|older| can_run(*older));
            entrants.extend(older.filter(|older| !entrants.contains(older)));
        }
        Ok(entrants)
    }

    /// What an older program may run in place of a replicated system, with the best match first.
    pub(super) fn counterparts(self) -> impl Iterator<Item = Self> {
        let has_counterparts = self.build == Build::Current && self.system.without_raft().is_some();
        let systems = [Some(self.system), self.system.predecessor()].into_iter().flatten();
        systems.filter(move |_| has_counterparts).map(|system| Self { system, build: Build::Older })
    }

    /// For tables and the plot.
    pub(super) fn title(self) -> String {
        self.marked(self.system.title())
    }

    /// For the rows that programs read.
    pub(super) fn row_name(self) -> String {
        self.marked(self.system.row_name())
    }

    fn marked(self, name: &str) -> String {
        match self.build {
            Build::Current => name.to_owned(),
            Build::Older => format!("{name} (older)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Build, Entrant, System};

    fn titles(chosen: &[System], can_run: impl Fn(Entrant) -> bool) -> Vec<String> {
        Entrant::choose(chosen, can_run).unwrap().into_iter().map(Entrant::title).collect()
    }

    fn needs_no_file_log(entrant: Entrant) -> bool {
        entrant.system.predecessor().is_none()
    }

    #[test]
    fn an_older_program_runs_the_nearest_system_that_it_has_once() {
        let chosen = [System::Etcd, System::Redb, System::File];
        assert_eq!(
            titles(&chosen, |entrant| entrant.build == Build::Current || needs_no_file_log(entrant)),
            ["Flatfs, file log", "Flatfs, redb log (older)", "Flatfs, redb log", "etcd"]
        );
        assert_eq!(titles(&[System::File], |_| true), ["Flatfs, file log", "Flatfs, file log (older)"]);
    }

    #[test]
    fn a_program_without_the_file_log_gets_other_defaults_and_refuses_that_log() {
        let can_run = |entrant: Entrant| entrant.build == Build::Current && needs_no_file_log(entrant);
        assert_eq!(titles(&[], can_run)[..3], ["Flatfs, redb log", "Flatfs, RocksDB log", "Segments, redb log"]);
        assert!(Entrant::choose(&[System::SegmentsFile], can_run).is_err());
    }
}
