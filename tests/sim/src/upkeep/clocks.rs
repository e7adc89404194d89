//! The true time of a run with owners, and the wall clocks of its nodes.

use blockraft_types::Membership;

use crate::invariant::{Invariant, Verdict, demand};
use crate::node_index::index_of;
use crate::rng::SeededRng;
use crate::shadow::is_quorum;
use crate::time::Time;

/// Times are milliseconds since 1970, and pass as fast as the nodes' clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WallClocks {
    pub(crate) seed: u64,
    pub(crate) speed: u32,
    /// From when on all clocks are right.
    pub(crate) healed: Time,
}

impl WallClocks {
    pub(crate) fn model(self, now: Time) -> u64 {
        FIRST_DAY + now.0 * u64::from(self.speed) / 1_000
    }

    pub(crate) fn of(self, node_index: usize, now: Time) -> u64 {
        let (since, error) = self.error(node_index);
        self.model(now).saturating_add_signed(if (since..self.healed).contains(&now) { error } else { 0 })
    }

    /// Checks an expiry that takes effect now. It may be early only if the clocks of a whole quorum are ahead.
    pub(crate) fn check(self, expiry: u64, now: Time, members: &Membership) -> Verdict {
        let is_excused = is_quorum(members, |node| self.error(index_of(node)).1 > 0);
        demand(is_excused || expiry <= self.model(now), Invariant::NoEarlyExpiry, || {
            format!("a pin expires {} ms early", expiry - self.model(now))
        })
    }

    /// Since when a node's clock is wrong, and by how much.
    fn error(self, node_index: usize) -> (Time, i64) {
        let mut rng = SeededRng::new(self.seed, node_index as u64);
        (Time(rng.below(self.healed.0 / 3)), rng.pick(&[0, 0, 0, 0, 20_000, DAY, -DAY]).unwrap_or(0))
    }
}

/// Later expiries, which only a deployment sets, are beyond the end of a run.
pub(crate) const HORIZON: u64 = FIRST_DAY + DAY.unsigned_abs() / 2;

const FIRST_DAY: u64 = 1_800_000_000_000;
const DAY: i64 = 86_400_000;
