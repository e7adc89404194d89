//! The features and faults of a run, from the options and the seed.

use anyhow::{Result, ensure};
use clap::builder::PossibleValuesParser;
use clap::{Args, ValueEnum};

use crate::cluster::control::Control;
use crate::cluster::faults::Fault;
use crate::cluster::model::run_state::Feature;
use crate::cluster::rng::SeededRng;
use crate::cluster::{features, files};

/// The options that choose features and faults.
#[derive(Debug, Default, PartialEq, Args)]
pub(crate) struct Selection {
    /// Check features together against a model. The seed picks the features and the faults that no option names.
    /// Without --faults, all disasters that fit the features follow: old-disk, old-cluster, lost-object, shutdown, alarm
    #[arg(long)]
    all: bool,

    /// Check these features together against the model, separated by commas
    #[arg(long, value_delimiter = ',', value_name = "NAMES", value_parser = feature_names())]
    features: Vec<String>,

    /// Cause these faults, separated by commas; none if the option has no value. Each has to take effect
    #[arg(long, value_enum, value_delimiter = ',', value_name = "NAMES", num_args = 0..)]
    faults: Option<Vec<Fault>>,

    /// Test membership changes: add nodes, remove the leader, replace nodes that lost their disks. On its own, this
    /// option injects no other fault, and the run also fails if a write fails in a step that kills no node
    #[arg(long)]
    members: bool,

    /// An alias of --features pins,references,gc: test files, pins and references during continuous garbage
    /// collection. Unless other options select faults, nodes are killed, stopped and paused, also with --power-cut
    #[arg(long)]
    files: bool,

    /// Cut the power of the nodes' disks too (as root, on Linux: each node gets its own ext4)
    #[arg(long)]
    pub(crate) power_cut: bool,

    /// Let the disks of all nodes fail their syncs, and restart the nodes without a remount (as root, on Linux: each node
    /// gets its own ext4, in memory)
    #[arg(long)]
    pub(crate) failed_sync: bool,

    /// Negative control: inject this fault, and succeed only if the checker detects it
    #[arg(long, value_enum, value_name = "WHAT")]
    pub(crate) control: Option<Control>,
}

/// What else decides a plan.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting {
    pub(crate) seed: u64,
    pub(crate) nodes: usize,
    pub(crate) has_bucket: bool,
    pub(crate) is_upgrade: bool,
    pub(crate) can_cut_power: bool,
    pub(crate) can_cut_links: bool,
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) load: Load,
    /// Those of the model.
    pub(crate) features: Vec<&'static Feature>,
    pub(crate) pattern: Pattern,
    /// The faults that have to take effect.
    pub(crate) faults: Vec<Fault>,
    pub(crate) cuts_power: bool,
}

/// A workload with its checker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load {
    Blocks,
    Model,
}

/// How the faults follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pattern {
    /// Mostly kills, some stops and pauses.
    Crashes,
    /// Changes of members alone, each with its cost for writes.
    MembershipChanges,
    OnePowerCut,
    /// The chosen faults, equally often.
    Chosen,
}

impl Selection {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn plan(&self, setting: Setting) -> Result<Plan> {
        let mut rng = SeededRng::new(!setting.seed);
        let features = self.features(setting, &mut rng);
        let load = if features.is_empty() { Load::Blocks } else { Load::Model };
        let is_preset = load != Load::Model && self.faults.is_none();
        let pattern = if self.control == Some(Control::SwallowedSyncs) {
            ensure!(
                is_preset && !self.members && !setting.is_upgrade,
                "run swallowed-syncs without other features, faults and releases"
            );
            Pattern::OnePowerCut
        } else if is_preset && !self.members {
            Pattern::Crashes
        } else if is_preset && !self.power_cut && !setting.is_upgrade {
            Pattern::MembershipChanges
        } else {
            Pattern::Chosen
        };
        let has_bucket = features.iter().any(|feature| feature.name == "bucket");
        let faults = if pattern == Pattern::Chosen {
            self.faults(Setting { has_bucket, ..setting }, &mut rng)?
        } else {
            Vec::new()
        };
        let cuts_power = self.power_cut || pattern == Pattern::OnePowerCut || faults.contains(&Fault::PowerCut);
        let plan = Plan { load, features, pattern, faults, cuts_power };
        let collects = plan.features.iter().any(|feature| feature.name == "gc");
        ensure!(
            !collects || self.control != Some(Control::KeptGarbage),
            "name --features without gc, which would remove the garbage"
        );
        Ok(plan)
    }

    fn features(&self, setting: Setting, rng: &mut SeededRng) -> Vec<&'static Feature> {
        let mut names: Vec<&str> = self.features.iter().map(String::as_str).collect();
        while self.all && names.is_empty() {
            // A feature on top of another one is drawn half as often.
            let drawn =
                features::ALL.iter().filter(|feature| rng.below(8) < if feature.needs.is_some() { 3 } else { 6 });
            names.extend(drawn.map(|feature| feature.name));
        }
        names.extend(self.control.and_then(Control::in_model).map(|(feature, _)| feature));
        if setting.has_bucket {
            names.extend(["blocks", "eviction"]);
        }
        if self.files {
            names.extend(files::FEATURES);
        }
        names.extend(self.failed_sync.then_some("pins"));
        let disasters = self.faults.iter().flatten().filter(|fault| fault.is_disaster());
        names.extend(disasters.map(|fault| if fault.needs_bucket() { "bucket" } else { "pins" }));
        for feature in features::ALL.iter().rev() {
            if names.contains(&"all") || names.contains(&feature.name) {
                names.extend(feature.needs.into_iter().chain([feature.name]));
            }
        }
        features::ALL.iter().copied().filter(|feature| names.contains(&feature.name)).collect()
    }

    fn faults(&self, setting: Setting, rng: &mut SeededRng) -> Result<Vec<Fault>> {
        let fits = |fault: &Fault| {
            setting.nodes >= 3 || *fault <= Fault::PowerCut || *fault == Fault::FailedSync || fault.needs_bucket()
        };
        let can_happen = |fault: &Fault| setting.can_cut_links || !fault.is_of_links();
        let mut faults = self.faults.clone().unwrap_or_default();
        while self.all && self.faults.is_none() && faults.is_empty() {
            faults.extend(Fault::value_variants().iter().filter(|fault| !fault.is_disaster() && rng.below(5) < 3));
            faults.retain(|fault| fits(fault) && (setting.can_cut_power || *fault != Fault::PowerCut));
            faults.retain(can_happen);
        }
        // A user's own server may store its data and handle signals in another way.
        if self.all && self.faults.is_none() && setting.can_cut_links {
            let disasters = Fault::value_variants().iter().filter(|fault| fault.is_disaster() && fits(fault));
            let disasters = disasters.filter(|fault| **fault != Fault::FailedSync);
            faults.extend(disasters.filter(|fault| setting.has_bucket || !fault.needs_bucket()));
        }
        faults.extend(
            matches!(self.control, Some(Control::FailedStop | Control::UnsavedStop)).then_some(Fault::Shutdown),
        );
        faults.extend(self.members.then_some(Fault::Members));
        faults.extend(self.failed_sync.then_some(Fault::FailedSync));
        let has_other_faults = !faults.is_empty() || (self.power_cut && !self.files);
        if !has_other_faults && self.faults.is_none() && self.control.is_none() {
            faults = vec![Fault::Kill, Fault::Stop, Fault::Pause];
        }
        faults.extend(self.power_cut.then_some(Fault::PowerCut));
        ensure!(
            faults.iter().all(fits),
            "cut links, membership changes, rebuilds, old-disk and alarm need at least three --nodes"
        );
        ensure!(
            faults.iter().all(can_happen),
            "with --server-program, name --faults without cut and one-way: their relays carry only the built-in \
             transport. `cluster_suite!` of blockraft-testkit cuts the links of any transport"
        );
        faults.sort_unstable();
        faults.dedup();
        Ok(faults)
    }
}

impl Plan {
    /// Whether each node needs a disk of its own.
    pub(crate) fn needs_disks(&self) -> bool {
        self.cuts_power || self.faults.contains(&Fault::FailedSync)
    }

    /// The options that name the features and the faults.
    pub(crate) fn options(&self) -> String {
        let features: Vec<&str> = self.features.iter().map(|feature| feature.name).collect();
        let faults = self.faults.iter().filter_map(Fault::to_possible_value);
        let faults: Vec<String> = faults.map(|value| value.get_name().to_owned()).collect();
        format!("--features {} --faults {}", features.join(","), faults.join(","))
    }
}

fn feature_names() -> PossibleValuesParser {
    PossibleValuesParser::new(features::ALL.iter().map(|feature| feature.name).chain(["all"]))
}

#[cfg(test)]
mod tests {
    use super::{Fault, Load, Pattern, Selection, Setting, ValueEnum, features};

    const SETTING: Setting =
        Setting { seed: 1, nodes: 3, has_bucket: false, is_upgrade: false, can_cut_power: true, can_cut_links: true };

    #[test]
    fn twenty_seeds_bring_every_feature_together_with_every_fault_but_failed_syncs() {
        let all = Selection { all: true, ..Selection::default() };
        let plans: Vec<_> = (1..=20).map(|seed| all.plan(Setting { seed, ..SETTING }).unwrap()).collect();
        for feature in features::ALL {
            let with = plans.iter().filter(|plan| plan.features.iter().any(|other| other.name == feature.name));
            let met: Vec<Fault> = with.flat_map(|plan| plan.faults.clone()).collect();
            let unmet: Vec<&Fault> = Fault::value_variants().iter().filter(|fault| !met.contains(fault)).collect();
            assert_eq!(unmet, [&Fault::FailedSync], "{}", feature.name);
        }
    }

    #[test]
    fn without_relays_cut_links_are_refused_and_never_drawn() {
        let setting = Setting { can_cut_links: false, ..SETTING };
        for fault in Fault::value_variants() {
            let named = Selection { faults: Some(vec![*fault]), ..Selection::default() };
            assert_eq!(named.plan(setting).is_err(), fault.is_of_links());
        }
        for seed in 1..=20 {
            let plan = Selection { all: true, ..Selection::default() }.plan(Setting { seed, ..setting }).unwrap();
            assert!(!plan.faults.iter().any(|fault| fault.is_of_links()));
        }
    }

    #[test]
    fn all_brings_every_disaster_that_fits_and_a_named_disaster_brings_its_feature() {
        let options = |feature: &str| {
            Selection { all: true, features: vec![feature.to_owned()], ..Selection::default() }
                .plan(SETTING)
                .unwrap()
                .options()
        };
        assert!(options("bucket").ends_with(",old-disk,old-cluster,lost-object,shutdown,alarm"));
        assert!(options("pins").ends_with(",old-disk,alarm"));
        let named = Selection { faults: Some(vec![Fault::Shutdown]), ..Selection::default() };
        assert_eq!(named.plan(SETTING).unwrap().options(), "--features bucket --faults shutdown");
    }

    #[test]
    fn failed_syncs_need_disks_and_the_model_by_flag_and_by_name() {
        let flagged = Selection { failed_sync: true, ..Selection::default() };
        let named = Selection { faults: Some(vec![Fault::FailedSync]), ..Selection::default() };
        for selection in [flagged, named] {
            let plan = selection.plan(Setting { nodes: 1, ..SETTING }).unwrap();
            assert_eq!(plan.options(), "--features pins --faults failed-sync");
            assert!(plan.needs_disks());
        }
    }

    #[test]
    fn files_is_an_alias_of_three_features_also_in_an_upgrade_and_on_a_single_node() {
        for setting in [SETTING, Setting { is_upgrade: true, ..SETTING }, Setting { nodes: 1, ..SETTING }] {
            let plan = Selection { files: true, ..Selection::default() }.plan(setting).unwrap();
            assert_eq!(plan.options(), "--features pins,references,gc --faults kill,stop,pause");
        }
    }

    #[test]
    fn single_flags_are_presets_and_combine() {
        let plan = |files, members, power_cut| {
            let plan = Selection { files, members, power_cut, ..Selection::default() }.plan(SETTING).unwrap();
            (plan.load, plan.pattern, plan.faults)
        };
        assert_eq!(plan(false, true, false), (Load::Blocks, Pattern::MembershipChanges, vec![]));
        let crashes = vec![Fault::Kill, Fault::Stop, Fault::Pause, Fault::PowerCut];
        assert_eq!(plan(true, false, true), (Load::Model, Pattern::Chosen, crashes));
        assert_eq!(plan(true, true, true), (Load::Model, Pattern::Chosen, vec![Fault::PowerCut, Fault::Members]));
    }
}
