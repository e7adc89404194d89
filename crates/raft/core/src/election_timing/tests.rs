use blockraft_types::message::CampaignId;
use blockraft_types::{Incarnation, Membership, NodeId, PersistNumber};

use super::ElectionTiming;
use crate::quorum::VoterSet;
use crate::{Config, TimeoutBasis};

const ME: NodeId = NodeId(1);
const NEAR: NodeId = NodeId(2);
const FAR: NodeId = NodeId(3);

fn election_ticks(pace: &ElectionTiming) -> u32 {
    let members = Membership::of_voters([ME, NEAR, FAR].map(|id| (id, Incarnation::from_bytes([0; 16]))));
    pace.election_ticks(ME, VoterSet::new(&members))
}

fn pass(pace: &mut ElectionTiming, ticks: u32) {
    for _ in 0..ticks {
        pace.tick();
    }
}

#[test]
fn an_election_takes_as_long_as_a_majority_takes_to_answer() {
    let mut pace = ElectionTiming::new(&Config::default());
    assert_eq!(election_ticks(&pace), 0, "nothing is known");
    pace.answered(FAR, 30);
    assert_eq!(election_ticks(&pace), 30, "the near one may be down");
    pace.answered(NEAR, 1);
    assert_eq!(election_ticks(&pace), 1, "two of three are enough");
    pace.forget(|node| node == NEAR);
    assert_eq!(election_ticks(&pace), 30);
}

#[test]
fn an_answer_to_an_earlier_campaign_is_timed_from_its_own_beginning() {
    let mut pace = ElectionTiming::new(&Config::default());
    pace.asked(CampaignId(1));
    pass(&mut pace, 20);
    pace.asked(CampaignId(2));
    pass(&mut pace, 10);
    pace.voted(FAR, CampaignId(1));
    assert_eq!(election_ticks(&pace), 30);
    pace.voted(NEAR, CampaignId(9));
    assert_eq!(election_ticks(&pace), 30, "nobody asked in that campaign");
}

#[test]
fn a_slow_disk_makes_elections_long() {
    let mut pace = ElectionTiming::new(&Config::default());
    pace.issued(PersistNumber(1));
    pass(&mut pace, 40);
    pace.issued(PersistNumber(2));
    pace.persisted(PersistNumber(2));
    assert_eq!(election_ticks(&pace), 40, "the first batch is the one that is timed");
}

#[test]
fn no_pause_counts_for_ever_and_model_checkers_measure_nothing() {
    let mut pace = ElectionTiming::new(&Config::default());
    pace.answered(FAR, u32::MAX);
    assert_eq!(election_ticks(&pace), Config::default().measured_ticks_max());

    let mut timeless = ElectionTiming::new(&Config::default().with_timeouts(TimeoutBasis::Configured));
    let before = timeless.clone();
    timeless.asked(CampaignId(1));
    timeless.issued(PersistNumber(1));
    pass(&mut timeless, 40);
    assert_eq!(timeless, before);
}

#[test]
fn what_nobody_measures_any_more_is_forgotten() {
    let mut pace = ElectionTiming::new(&Config::default());
    pace.answered(FAR, 100);
    pass(&mut pace, Config::default().measured_ticks_max());
    assert_eq!(election_ticks(&pace), 87);
    pass(&mut pace, 40 * Config::default().measured_ticks_max());
    assert_eq!(election_ticks(&pace), 0, "a follower that was slow once isn't slow for ever");
}
