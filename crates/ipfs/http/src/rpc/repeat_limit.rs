//! Limits DAG walks that follow repeated links: a DAG of 51 blocks can have 2^50 paths.

use std::io;

use blockraft_blocks::Cid;
use blockraft_files::internal::{CidMap, MemoryBudget};

/// Limits repeated visits in a DAG walk: allows any number of different CIDs, and repeats in proportion to that number.
pub(crate) struct RepeatedCidLimit {
    /// The number of initial steps whose CIDs aren't recorded, so that most walks record nothing. A walk may always
    /// take twice this many steps.
    free_steps: u64,
    steps: u64,
    different: u64,
    seen: CidMap,
}

impl RepeatedCidLimit {
    pub(crate) fn new(budget: &MemoryBudget) -> Self {
        Self { free_steps: FREE_STEPS, steps: 0, different: 0, seen: CidMap::new(budget) }
    }

    /// Counts a visit to `cid`, and fails if the walk has made too many repeated visits.
    pub(crate) fn count(&mut self, cid: &Cid) -> io::Result<()> {
        self.steps += 1;
        if self.free_steps < self.steps {
            self.different += u64::from(self.seen.add(cid)?);
        }
        if 2 * self.free_steps + STEPS_PER_CID * self.different < self.steps {
            let advice = "use `refs --unique` or `dag export`, which skip repeats";
            return Err(io::Error::other(format!("the DAG has too many paths to the same blocks; {advice}")));
        }
        Ok(())
    }
}

const FREE_STEPS: u64 = 4 << 20;
const STEPS_PER_CID: u64 = 64;

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Block, Codec, HashCode};
    use blockraft_files::internal::MemoryBudget;

    use super::RepeatedCidLimit;

    #[test]
    fn repeats_end_a_walk_and_different_blocks_do_not() {
        let is_allowed = |different: u32| {
            let mut limit = RepeatedCidLimit { free_steps: 100, ..RepeatedCidLimit::new(&MemoryBudget::default()) };
            let cid = |step: u32| Block::hash(HashCode::Sha2_256, (step % different).to_string()).cid(Codec::RAW);
            (0..1_000).all(|step| limit.count(&cid(step)).is_ok())
        };
        assert_eq!((is_allowed(5), is_allowed(1_000)), (false, true));
    }
}
