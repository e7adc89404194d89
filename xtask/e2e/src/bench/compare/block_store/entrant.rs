//! The systems of a run, each with the program that it runs.

use std::path::Path;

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

    /// The `chosen` systems, or the default ones if there are none. If there is an older program, it follows each
    /// replicated system, so that the two are measured at nearly the same time.
    pub(super) fn choose(chosen: &[System], older: Option<&Path>) -> Vec<Self> {
        let chosen = if chosen.is_empty() { &System::DEFAULTS } else { chosen };
        let mut entrants = Vec::new();
        for system in System::value_variants().iter().filter(|system| chosen.contains(system)) {
            let current = Self::current(*system);
            entrants.push(current);
            entrants.extend(older.and(current.counterpart()));
        }
        entrants
    }

    /// The same replicated system in the older program.
    pub(super) fn counterpart(self) -> Option<Self> {
        let has_counterpart = self.build == Build::Current && self.system.without_raft().is_some();
        has_counterpart.then_some(Self { system: self.system, build: Build::Older })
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
    use super::{Entrant, Path, System};

    fn titles(chosen: &[System], older: Option<&Path>) -> Vec<String> {
        Entrant::choose(chosen, older).into_iter().map(Entrant::title).collect()
    }

    #[test]
    fn an_older_program_runs_only_the_replicated_systems() {
        let chosen = [System::Etcd, System::File];
        assert_eq!(titles(&chosen, Some(Path::new("older"))), ["Flatfs, file log", "Flatfs, file log (older)", "etcd"]);
        assert_eq!(titles(&chosen, None), ["Flatfs, file log", "etcd"]);
    }

    #[test]
    fn without_a_choice_the_default_systems_run() {
        assert_eq!(titles(&[], None), System::DEFAULTS.map(System::title));
    }
}
