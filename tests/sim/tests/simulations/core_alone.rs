//! The core alone, with instant disks: under one-way links (`masks`), and beside the crate `raft`.
//!
//! The core and `raft` run the same schedules of campaigns, proposals, deliveries, losses and restarts. After every
//! episode, both must have the same leaders in the same terms, the same logs, and the same committed entries.
//!
//! The core's clocks decide: if a member campaigns or steps down because of its clock, its twin does the same. All
//! deliverable messages arrive before the next episode, because the two implementations pace appends and repeat lost
//! appends differently.

mod cluster;
mod masks;
mod oracle;
mod ours;
mod pair;
mod schedule;

use blockraft_test_inputs::rounds;

use crate::core_alone::pair::Pair;
use crate::core_alone::schedule::Schedule;

#[test]
fn both_elect_the_same_leaders_and_commit_the_same_entries() {
    let seeds = rounds(180, 900);
    let mut leaders = 0;
    let mut committed = 0;
    for seed in 0..seeds {
        let size = [1, 3, 5][(seed % 3) as usize];
        let mut pair = Pair::new(size, seed);
        let mut schedule = Schedule::new(seed, size);
        for _ in 0..EPISODES {
            let episode = schedule.next();
            pair.live_through(&episode);
            pair.compare().unwrap_or_else(|difference| panic!("seed {seed}: {difference}"));
        }
        pair.compare_in_the_end().unwrap_or_else(|difference| panic!("seed {seed}: {difference}"));
        leaders += pair.leaders();
        committed += pair.committed();
    }
    // Schedules without events would agree too.
    assert!(seeds < leaders, "{leaders} leaders");
    assert!(10 * seeds < committed, "{committed} entries");
}

/// A control: the comparison notices a command for only one of the clusters.
#[test]
fn a_lost_proposal_is_noticed() {
    let mut pair = Pair::new(3, 0);
    let mut schedule = Schedule::new(0, 3);
    while pair.leaders() == 0 {
        pair.live_through(&schedule.next());
    }
    pair.compare().expect("the same so far");
    pair.propose_to_one_of_them();
    pair.compare().expect_err("one has an entry more");
}

const EPISODES: usize = 60;
