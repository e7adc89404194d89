use blockraft_types::message::CampaignId;
use blockraft_types::{Incarnation, Membership, NodeId, PersistBatchNumber};

use super::ElectionTiming;
use crate::quorum::VoterSet;
use crate::{Config, ElectionTimeoutBasis};

const ME: NodeId = NodeId(1);
const NEAR: NodeId = NodeId(2);
const FAR: NodeId = NodeId(3);

fn election_ticks(election_timing: &ElectionTiming) -> u32 {
    let members = Membership::of_voters([ME, NEAR, FAR].map(|id| (id, Incarnation::from_bytes([0; 16]))));
    election_timing.election_ticks(ME, VoterSet::new(&members))
}

fn pass(election_timing: &mut ElectionTiming, ticks: u32) {
    for _ in 0..ticks {
        election_timing.tick();
    }
}

#[test]
fn an_election_takes_as_long_as_a_majority_takes_to_respond() {
    let mut election_timing = ElectionTiming::new(&Config::default());
    assert_eq!(election_ticks(&election_timing), 0, "nothing is known");
    election_timing.on_response(FAR, 30);
    assert_eq!(election_ticks(&election_timing), 30, "the near one may be down");
    election_timing.on_response(NEAR, 1);
    assert_eq!(election_ticks(&election_timing), 1, "two of three are enough");
    election_timing.forget(|node| node == NEAR);
    assert_eq!(election_ticks(&election_timing), 30);
}

#[test]
fn a_response_to_an_earlier_campaign_is_timed_from_its_own_beginning() {
    let mut election_timing = ElectionTiming::new(&Config::default());
    election_timing.asked(CampaignId(1));
    pass(&mut election_timing, 20);
    election_timing.asked(CampaignId(2));
    pass(&mut election_timing, 10);
    election_timing.voted(FAR, CampaignId(1));
    assert_eq!(election_ticks(&election_timing), 30);
    election_timing.voted(NEAR, CampaignId(9));
    assert_eq!(election_ticks(&election_timing), 30, "nobody asked in that campaign");
}

#[test]
fn a_slow_disk_makes_elections_long() {
    let mut election_timing = ElectionTiming::new(&Config::default());
    election_timing.issued(PersistBatchNumber(1));
    pass(&mut election_timing, 40);
    election_timing.issued(PersistBatchNumber(2));
    election_timing.persisted(PersistBatchNumber(2));
    assert_eq!(election_ticks(&election_timing), 40, "the first batch is the one that is timed");
}

#[test]
fn no_pause_counts_for_ever_and_model_checkers_measure_nothing() {
    let mut election_timing = ElectionTiming::new(&Config::default());
    election_timing.on_response(FAR, u32::MAX);
    assert_eq!(election_ticks(&election_timing), Config::default().measured_ticks_max());

    let mut timeless = ElectionTiming::new(&Config::default().with_timeouts(ElectionTimeoutBasis::Configured));
    let before = timeless.clone();
    timeless.asked(CampaignId(1));
    timeless.issued(PersistBatchNumber(1));
    pass(&mut timeless, 40);
    assert_eq!(timeless, before);
}

#[test]
fn what_nobody_measures_any_more_is_forgotten() {
    let mut election_timing = ElectionTiming::new(&Config::default());
    election_timing.on_response(FAR, 100);
    pass(&mut election_timing, Config::default().measured_ticks_max());
    assert_eq!(election_ticks(&election_timing), 87);
    pass(&mut election_timing, 40 * Config::default().measured_ticks_max());
    assert_eq!(election_ticks(&election_timing), 0, "a follower that was slow once isn't slow for ever");
}
