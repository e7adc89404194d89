//! Every mutation in `tests/mutations/core.toml` must violate an invariant.
//!
//! Without the mutation, the same seeds must pass. Part of `cargo xtask ci --only mutations`. `BLOCKRAFT_MUTATION`
//! chooses a mutation by name.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::println;
use std::string::{String, ToString};
use std::vec::Vec;

use super::after_failures;
use super::late_acknowledgement::a_leader_hears_of_what_it_lost;
use super::liveness;
use super::membership::the_leader_of_a_removal_dies;
use super::paper;
use super::simulation::run;
use super::snapshots;
use super::stale_promotion::a_promotion_outlives_its_leader;
use crate::{mutations, successor};

const TICKS: u64 = 1200;

/// The violation that a seed reveals, if any.
fn verdict(seed: u64, mutation: Option<&str>) -> Option<String> {
    mutations::choose(mutation);
    let ran = catch_unwind(AssertUnwindSafe(|| {
        run(seed, TICKS);
        the_leader_of_a_removal_dies(seed);
        a_leader_hears_of_what_it_lost(seed);
        a_promotion_outlives_its_leader(seed);
        after_failures::a_heartbeat_commits_only_what_appends_of_its_leader_have_proven();
        after_failures::a_term_that_is_known_by_a_snapshot_alone_is_written_down();
        after_failures::nobody_leads_by_votes_that_it_has_not_asked_for();
        after_failures::who_goes_on_alone_speaks_to_none_of_those_whom_it_lost();
        after_failures::who_went_on_alone_acknowledges_nothing_to_those_whom_it_removed();
        liveness::an_acknowledgement_counts_however_often_the_leader_has_sent_again();
        liveness::a_candidate_gives_its_disk_the_time_that_a_vote_takes();
        liveness::a_leader_that_nobody_can_replace_stays();
        liveness::who_is_told_to_campaign_lacks_nothing_that_is_appended_later();
        liveness::a_leader_that_is_removed_hands_over_to_the_one_that_was_asked_for();
        liveness::a_member_is_reached_where_it_moved_to();
        paper::s5_4_1_a_vote_goes_only_to_a_log_that_is_at_least_as_up_to_date();
        paper::s8_only_a_reply_to_a_later_heartbeat_confirms_a_read();
        paper::t6_4_a_follower_confirms_no_read_unless_it_forms_a_quorum_with_the_leader();
        successor::tests::a_live_voter_that_is_behind_is_preferred_to_a_silent_fenced_or_outgoing_one();
        snapshots::a_snapshot_replaces_a_longer_log_that_contradicts_it();
    }));
    mutations::choose(None);
    let panic = ran.err()?;
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string)).or(Some("a panic without words".into()))
}

#[test]
fn every_mutation_is_noticed_and_its_absence_is_silent() {
    std::panic::set_hook(std::boxed::Box::new(|_| {}));
    let seeds = 3000;
    let chosen = std::env::var("BLOCKRAFT_MUTATION").ok();
    let mut survivors = Vec::new();
    let mut furthest = 0;
    for &name in mutations::ALL {
        if chosen.as_ref().is_some_and(|chosen| chosen != name) {
            continue;
        }
        let caught = (1..=seeds).find_map(|seed| Some((seed, verdict(seed, Some(name))?)));
        match caught {
            Some((seed, words)) => {
                furthest = furthest.max(seed);
                println!("{name:<28} seed {seed:>5}  {}", words.lines().next().unwrap_or_default());
            }
            None => {
                println!("{name:<28} survived {seeds} seeds");
                survivors.push(name);
            }
        }
    }
    let false_alarms: Vec<_> = (1..=furthest).filter_map(|seed| Some((seed, verdict(seed, None)?))).collect();
    let _ = std::panic::take_hook();
    println!("{} false alarms in {furthest} seeds without a mistake", false_alarms.len());
    assert!(survivors.is_empty(), "nobody noticed {survivors:?}");
    assert!(false_alarms.is_empty(), "without a mistake: {false_alarms:?}");
}
