//! How long each known mistake goes unnoticed.

use std::time::Duration;

use crate::campaign::{Campaign, Failure};
use crate::mutation_list::Mutation;
use crate::invariant::{Violation, Invariant};
use crate::active_mutation::ActiveMutation;
use crate::run::run;
use crate::trace::Lines;

/// The result of a search for a planted mistake.
#[derive(Clone, Debug)]
pub struct Score {
    /// The mistake.
    pub known: Mutation,
    /// How many worlds ran with the mistake.
    pub seeds: u64,
    /// The duration of the search.
    pub took: Duration,
    /// Whether a law noticed the mistake.
    pub verdict: Verdict,
}

/// Whether a mistake was noticed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The seed breaks a law with the mistake, and none without.
    Caught {
        /// The seed.
        seed: u64,
        /// The law.
        law: Invariant,
    },
    /// The seed breaks a law without the mistake too, so it proves nothing.
    FailsAnyway {
        /// The seed.
        seed: u64,
        /// The breach without the mistake.
        breach: Violation,
    },
    /// All laws held.
    Missed,
}

impl Score {
    /// Runs the worlds of `campaign` with the mistake until a law is broken.
    #[must_use]
    pub fn of(known: Mutation, campaign: Campaign) -> Self {
        let limits = campaign.limits;
        let sum = Campaign { planted: ActiveMutation::bug(known.bug), ..campaign }.run(|_| {});
        let broken = sum.failures.iter().find_map(|(seed, failure)| match failure {
            Failure::Broke(breach) => Some((*seed, breach.law)),
            Failure::Differs { .. } => None,
        });
        let verdict = broken.map_or(Verdict::Missed, |(seed, law)| {
            match run(seed, &limits, ActiveMutation::default(), Lines::Dropped).breach {
                None => Verdict::Caught { seed, law },
                Some(breach) => Verdict::FailsAnyway { seed, breach },
            }
        });
        Self { known, seeds: sum.seeds, took: sum.took, verdict }
    }
}
