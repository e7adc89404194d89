//! A schedule of faults, drawn from a seed before the run starts.

use std::time::Duration;

use crate::cluster::faults::{Fault, Victim};
use crate::cluster::rng::SeededRng;

/// Faults in the order of their beginnings. Faults may overlap; the last ends before the time is over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Schedule {
    pub(crate) scheduled_faults: Vec<ScheduledFault>,
}

/// A fault, with its time and its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScheduledFault {
    pub(crate) at: Duration,
    pub(crate) lasts: Duration,
    pub(crate) fault: Fault,
    pub(crate) victim: Victim,
}

impl Schedule {
    pub(crate) fn draw(seed: u64, time: Duration, nodes: usize, with_power_cuts: bool) -> Self {
        let mut rng = SeededRng::new(seed);
        let mut scheduled_faults: Vec<ScheduledFault> = Vec::new();
        let mut at = Duration::from_millis(1_000 + rng.below(1_500));
        loop {
            let is_first_cut = with_power_cuts && scheduled_faults.is_empty();
            let fault = match rng.below(100) {
                _ if is_first_cut => Fault::PowerCut,
                0..50 if with_power_cuts => Fault::PowerCut,
                0..65 => Fault::Kill,
                65..75 => Fault::Stop,
                _ => Fault::Pause,
            };
            let victim = match rng.below(100) {
                // Only a power cut of all nodes at once surely loses unsynced data.
                _ if is_first_cut => Victim::All,
                0..45 => Victim::Leader,
                45..85 => Victim::Node(rng.below(nodes as u64) as usize),
                _ => Victim::All,
            };
            let lasts = length(fault, &mut rng);
            if time < at + lasts + LAST_WORDS {
                return Self { scheduled_faults };
            }
            scheduled_faults.push(ScheduledFault { at, lasts, fault, victim });
            // Some faults begin while another lasts, some only once writes flow again.
            at += Duration::from_millis(500 + rng.below(5_000));
        }
    }

    /// Rounds in which each of `faults` happens once, except for disasters.
    pub(crate) fn among(faults: &[Fault], seed: u64, time: Duration, nodes: usize) -> Self {
        let mut rng = SeededRng::new(seed);
        let mut scheduled_faults = Vec::new();
        let mut round = Vec::new();
        let faults: Vec<Fault> = faults.iter().copied().filter(|fault| !fault.is_disaster()).collect();
        let mut at = Duration::from_secs(3);
        while !faults.is_empty() && at < time {
            if round.is_empty() {
                round.clone_from(&faults);
            }
            let fault = round.swap_remove(rng.below(round.len() as u64) as usize);
            let victim = match rng.below(100) {
                0..40 if fault == Fault::PowerCut => Victim::All,
                0..12 if !fault.is_of_links() => Victim::All,
                0..60 => Victim::Leader,
                _ => Victim::Node(rng.below(nodes as u64) as usize),
            };
            scheduled_faults.push(ScheduledFault { at, lasts: length(fault, &mut rng), fault, victim });
            at += Duration::from_millis(1_000 + rng.below(6_000));
        }
        scheduled_faults.retain(|scheduled_fault| scheduled_fault.at + scheduled_fault.lasts + LAST_WORDS <= time);
        Self { scheduled_faults }
    }

    /// A single power cut, for all nodes at once in the middle of the run, but before the system writes unsynced data
    /// to the disks by itself.
    pub(crate) fn one_cut(time: Duration) -> Self {
        let at = (time / 2).min(UNSYNCED_TIME_MAX);
        let lasts = Duration::from_millis(500);
        Self { scheduled_faults: vec![ScheduledFault { at, lasts, fault: Fault::PowerCut, victim: Victim::All }] }
    }
}

fn length(fault: Fault, rng: &mut SeededRng) -> Duration {
    let least = match fault {
        Fault::Pause => 100,
        Fault::Kill | Fault::Stop | Fault::PowerCut | Fault::Members | Fault::Rebuild => 200,
        Fault::Cut | Fault::OneWay => 1_500,
        Fault::OldDisk | Fault::OldCluster | Fault::LostObject | Fault::Shutdown | Fault::Alarm | Fault::FailedSync => {
            0
        }
    };
    Duration::from_millis(least + rng.below(3_000))
}

/// How long clients continue at least after the last fault.
const LAST_WORDS: Duration = Duration::from_millis(1_500);

/// By default, Linux writes unsynced data after half a minute, and sooner if memory is short. With only a part of the
/// data on its disk, perhaps no node starts, and then no block can be read.
const UNSYNCED_TIME_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::Schedule;
    use crate::cluster::faults::Fault;

    fn draw(seed: u64, seconds: u64, with_power_cuts: bool) -> Schedule {
        Schedule::draw(seed, Duration::from_secs(seconds), 3, with_power_cuts)
    }

    #[test]
    fn a_seed_gives_the_same_schedule_again_and_another_seed_another() {
        assert_eq!(draw(7, 60, false), draw(7, 60, false));
        assert_ne!(draw(7, 60, false), draw(8, 60, false));
    }

    #[test]
    fn every_kind_of_fault_happens_in_two_minutes() {
        for seed in 0..20 {
            let kinds = |power| {
                draw(seed, 120, power)
                    .scheduled_faults
                    .iter()
                    .map(|scheduled_fault| scheduled_fault.fault)
                    .collect::<BTreeSet<_>>()
            };
            assert!(kinds(false).is_superset(&[Fault::Kill, Fault::Pause].into()), "seed {seed}");
            assert!(!kinds(false).contains(&Fault::PowerCut));
            assert!(kinds(true).contains(&Fault::PowerCut), "seed {seed}");
        }
    }

    #[test]
    fn everything_is_over_before_the_time_is() {
        for scheduled_fault in draw(3, 30, true).scheduled_faults {
            assert!(scheduled_fault.at + scheduled_fault.lasts < Duration::from_secs(30));
        }
    }
}
