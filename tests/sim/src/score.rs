//! How long each known mistake goes unnoticed.

use std::time::Duration;

use crate::active_mutation::ActiveMutation;
use crate::campaign::{Campaign, Failure};
use crate::invariant::{Invariant, Violation};
use crate::mutation_list::Mutation;
use crate::run::run;
use crate::trace::Lines;

/// The result of a search for a planted mistake.
#[derive(Clone, Debug)]
pub struct Score {
    /// The mistake.
    pub mutation: Mutation,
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
        invariant: Invariant,
    },
    /// The seed breaks a law without the mistake too, so it proves nothing.
    FailsAnyway {
        /// The seed.
        seed: u64,
        /// The breach without the mistake.
        violation: Violation,
    },
    /// All laws held.
    Missed,
}

impl Score {
    /// Runs the worlds of `campaign` with the mistake until a law is broken.
    #[must_use]
    pub fn of(mutation: Mutation, campaign: Campaign) -> Self {
        let limits = campaign.limits;
        let sum = Campaign { mutation: ActiveMutation::bug(mutation.bug), ..campaign }.run(|_| {});
        let broken = sum.failures.iter().find_map(|(seed, failure)| match failure {
            Failure::Broke(violation) => Some((*seed, violation.invariant)),
            Failure::Differs { .. } => None,
        });
        let verdict = broken.map_or(Verdict::Missed, |(seed, invariant)| {
            match run(seed, &limits, ActiveMutation::default(), Lines::Dropped).violation {
                None => Verdict::Caught { seed, invariant },
                Some(violation) => Verdict::FailsAnyway { seed, violation },
            }
        });
        Self { mutation, seeds: sum.seeds, took: sum.took, verdict }
    }
}
