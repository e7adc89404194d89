//! The results of a run: faults, operations, gaps, and the verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::num::NonZero;
use std::{fs, thread};

use xtask::live::event::{Event, HistoryVerdict, Verified};
use xtask::live::number_format;

use crate::cluster::faults::Fault;
use crate::cluster::membership_costs::MembershipCosts;
use crate::cluster::model::unknowns::Outage;

/// All observations of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcome {
    faults: BTreeMap<Fault, u64>,
    /// Intervals without an acknowledged write, of all clients together, in milliseconds.
    gaps_ms: Vec<u64>,
    verified: Vec<Verified>,
    verdict: Option<HistoryVerdict>,
    /// In a run against the model, these named lines take the place of `verified` and `judged`.
    pub(crate) model: Vec<(&'static str, String)>,
    /// Each has a first line that says what is wrong, and may have an account below.
    pub(crate) violations: Vec<String>,
    /// The ended faults of the nodes.
    pub(crate) outages: Vec<Outage>,
    bytes: u64,
    /// Membership changes, with their costs.
    pub(crate) costs: MembershipCosts,
    /// Nodes that ended by themselves.
    pub(crate) fallen: Vec<String>,
    /// How often the exit code was checked after SIGTERM, and how often the restore point.
    pub(crate) checked_exits: u64,
    pub(crate) checked_points: u64,
    /// Snapshots that nodes installed.
    pub(crate) snapshots: usize,
    /// Panics in the nodes' logs.
    pub(crate) panics: Vec<String>,
}

impl Outcome {
    pub(crate) fn struck(&mut self, fault: Fault) {
        *self.faults.entry(fault).or_default() += 1;
    }

    pub(crate) fn has_struck(&self, fault: Fault) -> bool {
        self.faults.contains_key(&fault)
    }

    pub(crate) fn see(&mut self, event: &Event) {
        self.costs.see(event);
        match event {
            Event::Gap { client: None, ms, .. } => self.gaps_ms.push(*ms),
            Event::Verified(node) => self.verified.push(*node),
            Event::Checked(verdict) => self.verdict = Some(verdict.clone()),
            Event::Done { bytes, .. } => self.bytes += bytes,
            Event::Started { .. }
            | Event::Progress { .. }
            | Event::Gap { .. }
            | Event::Unwritten { .. }
            | Event::Node(_)
            | Event::Measured { .. } => {}
        }
    }

    /// The number of acknowledged blocks missing on the node that lacks the most.
    pub(crate) fn lost(&self) -> u64 {
        self.verified.iter().map(|node| node.lost).max().unwrap_or(0)
    }

    /// The broken promises, with the names of some lost blocks; `None` if all blocks were checked and no fault was
    /// found.
    pub(crate) fn broken(&self) -> Option<String> {
        let mut broken = Vec::new();
        let most = |of: fn(&Verified) -> u64| self.verified.iter().map(of).max().unwrap_or(0);
        for (count, what) in [
            (self.lost(), "lost"),
            (most(|node| node.resurrected), "resurrected"),
            (most(|node| node.wrong), "wrong"),
            (most(|node| node.unreadable), "unreadable"),
        ] {
            if count > 0 {
                broken.push(format!("{} blocks {what}", number_format::count(count)));
            }
        }
        match &self.verdict {
            Some(verdict) if !verdict.is_clean() => {
                let names: BTreeSet<&str> = verdict.lost().collect();
                let names: Vec<&str> = names.into_iter().take(LOST_NAMES_MAX).collect();
                if !names.is_empty() {
                    broken.push(format!("lost are {}", names.join(", ")));
                }
                let faults =
                    verdict.faults.iter().map(|(fault, count)| format!("{fault} {}", number_format::count(*count)));
                broken.extend(faults);
                if verdict.undecided > 0 {
                    broken.push(format!("{} blocks undecided", number_format::count(verdict.undecided)));
                }
            }
            Some(_) => {}
            None if !self.model.is_empty() => {}
            None => broken.push("nothing was judged".to_owned()),
        }
        if self.verified.is_empty() && self.model.is_empty() {
            broken.push("nothing was read back".to_owned());
        }
        if let Some(first) = self.violations.first() {
            broken.push(format!(
                "{} violations, first: {}",
                self.violations.len(),
                first.lines().next().unwrap_or_default()
            ));
        }
        broken.extend(self.costs.broken());
        broken.extend(self.fallen.iter().chain(&self.panics).cloned());
        (!broken.is_empty()).then(|| broken.join("; "))
    }

    pub(crate) fn render(&self) -> String {
        let mut text = String::new();
        let mut line =
            |name: &str, value: String| writeln!(text, "  {name:<14} {value}").expect("writing to a String can't fail");
        let faults: Vec<String> = self.faults.iter().map(|(fault, count)| format!("{fault} {count}")).collect();
        line("faults", if faults.is_empty() { "none".to_owned() } else { faults.join(", ") });
        if let Some(verdict) = &self.verdict {
            line(
                "operations",
                format!(
                    "{} done, {} refused, {} unknown; {} written",
                    number_format::count(verdict.done),
                    number_format::count(verdict.refused),
                    number_format::count(verdict.unknown),
                    number_format::bytes(self.bytes)
                ),
            );
        }
        if self.checked_exits > 0 {
            line(
                "stops",
                format!("{} exit codes and {} restore points checked", self.checked_exits, self.checked_points),
            );
        }
        line("snapshots", format!("{} installed", self.snapshots));
        let mut gaps = self.gaps_ms.clone();
        gaps.sort_unstable();
        if let (Some(median), Some(worst)) = (gaps.get(gaps.len() / 2), gaps.last()) {
            line("write gaps", format!("{} of 100 ms or more, median {median} ms, worst {worst} ms", gaps.len()));
        }
        for node in &self.verified {
            let Verified { present, absent, either, lost, resurrected, wrong, unreadable, .. } = node;
            line(
                &format!("node {}", node.node),
                format!(
                    "{} there, {absent} deleted, {either} unknown; {lost} lost, {resurrected} resurrected, {wrong} wrong, {unreadable} unreadable",
                    number_format::count(*present)
                ),
            );
        }
        match &self.verdict {
            Some(verdict) if verdict.is_clean() => {
                line("checked", format!("{} blocks, every response explained", number_format::count(verdict.blocks)));
            }
            Some(verdict) => {
                line("checked", format!("{:?}, {} undecided", verdict.faults, verdict.undecided));
                for finding in &verdict.findings {
                    line("", format!("{}: {} ({})", finding["fault"], finding["what"], finding["key"]));
                }
            }
            None => {}
        }
        self.model.iter().for_each(|(name, value)| line(name, value.clone()));
        self.violations.iter().for_each(|violation| line("violation", violation.clone()));
        for sentence in self.fallen.iter().chain(&self.panics) {
            line("", sentence.clone());
        }
        line("machine", machine());
        text.push_str(&self.costs.render());
        text
    }
}

/// The load of the machine: gaps on a busy machine say little.
fn machine() -> String {
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let average = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let average = average.split_whitespace().next().unwrap_or("unknown");
    format!("{cores} cores, load average {average}")
}

/// How many lost blocks are named; the others are only counted.
const LOST_NAMES_MAX: usize = 3;

#[cfg(test)]
mod tests {
    use super::{Event, HistoryVerdict, Outcome, Verified};

    fn clean() -> Outcome {
        let mut outcome = Outcome::default();
        outcome.see(&Event::Verified(Verified::default()));
        outcome.see(&Event::Checked(HistoryVerdict::default()));
        outcome
    }

    #[test]
    fn a_run_is_clean_only_if_everything_was_checked() {
        assert_eq!(clean().broken(), None);
        assert_eq!(Outcome { verdict: None, ..clean() }.broken().unwrap(), "nothing was judged");
        assert_eq!(Outcome { verified: Vec::new(), ..clean() }.broken().unwrap(), "nothing was read back");
    }

    #[test]
    fn each_kind_of_finding_spoils_it() {
        let resurrected = Verified { resurrected: 1, ..Verified::default() };
        assert!(Outcome { verified: vec![resurrected], ..clean() }.broken().is_some());
        assert!(Outcome { fallen: vec!["node 1 ended".to_owned()], ..clean() }.broken().is_some());
        assert!(Outcome { panics: vec!["node 1: panicked at".to_owned()], ..clean() }.broken().is_some());
        assert!(Outcome { violations: vec!["lost".to_owned()], ..clean() }.broken().is_some());
        let undecided = HistoryVerdict { undecided: 1, ..HistoryVerdict::default() };
        assert!(Outcome { verdict: Some(undecided), ..clean() }.broken().is_some());
    }

    #[test]
    fn lost_blocks_are_counted_by_the_reads_and_named_by_the_checkers() {
        let mut outcome = clean();
        for lost in [2, 1_200] {
            outcome.see(&Event::Verified(Verified { lost, ..Verified::default() }));
        }
        let findings = vec![serde_json::json!({"fault": "lost", "key": "1220ab", "what": "gone"})];
        let faults = [("lost".to_owned(), 1_202)].into();
        outcome.see(&Event::Checked(HistoryVerdict { faults, findings, ..HistoryVerdict::default() }));
        assert_eq!(outcome.lost(), 1_200);
        assert_eq!(outcome.broken().unwrap(), "1,200 blocks lost; lost are 1220ab; lost 1,202");
    }
}
