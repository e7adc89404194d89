//! How long each listed mutation goes unnoticed.

use std::time::Duration;

use crate::active_mutation::ActiveMutation;
use crate::campaign::{Campaign, Failure};
use crate::invariant::{Invariant, Violation};
use crate::mutation_list::Mutation;
use crate::run::run;
use crate::trace::Lines;

/// The result of a search for a mutation.
#[derive(Clone, Debug)]
pub struct Score {
    /// The mutation.
    pub mutation: Mutation,
    /// How many seeds ran with the mutation.
    pub seeds: u64,
    /// The duration of the search.
    pub took: Duration,
    /// Whether an invariant noticed the mutation.
    pub verdict: Verdict,
}

/// Whether a mutation was noticed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The seed breaks an invariant with the mutation, and none without.
    Caught {
        /// The seed.
        seed: u64,
        /// The invariant.
        invariant: Invariant,
    },
    /// The seed breaks an invariant without the mutation too, so it proves nothing.
    FailsAnyway {
        /// The seed.
        seed: u64,
        /// The violation without the mutation.
        violation: Violation,
    },
    /// All invariants held.
    Missed,
}

impl Score {
    /// Runs the seeds of `campaign` with the mutation until an invariant is broken.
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
