use super::search_all;
use crate::checker::{Fault, FinalState};
use crate::history::story::HistoryBuilder;
use crate::history::{Consistency, Observation};

fn faults(story: &HistoryBuilder) -> Vec<Fault> {
    search_all(&story.operations).findings.into_iter().map(|finding| finding.fault).collect()
}

#[test]
fn a_stale_linearizable_read_is_flagged() {
    let stale = |consistency| {
        HistoryBuilder::default().put("a", Observation::Created).delete("a", Observation::Deleted).get(
            "a",
            consistency,
            Observation::Present,
        )
    };
    assert_eq!(faults(&stale(Consistency::Linearizable)), [Fault::NotLinearizable]);
    assert_eq!(faults(&stale(Consistency::Confirmed)), []);
    assert_eq!(faults(&stale(Consistency::Local)), []);
}

#[test]
fn an_absence_that_was_said_to_be_confirmed_is_held_to_it() {
    let absent = |consistency| {
        HistoryBuilder::default().put("a", Observation::Created).get("a", consistency, Observation::Absent)
    };
    assert_eq!(faults(&absent(Consistency::Confirmed)), [Fault::NotLinearizable]);
    assert_eq!(faults(&absent(Consistency::Local)), []);
}

#[test]
fn a_put_that_created_a_block_which_was_there_is_flagged() {
    assert_eq!(
        faults(&HistoryBuilder::default().put("a", Observation::Created).put("a", Observation::Created)),
        [Fault::NotLinearizable]
    );
}

#[test]
fn a_refused_put_that_shows_is_flagged() {
    let story = HistoryBuilder::default().put("a", Observation::Created).refused().get(
        "a",
        Consistency::Linearizable,
        Observation::Present,
    );
    assert_eq!(faults(&story), [Fault::NotLinearizable]);
}

#[test]
fn blocks_are_checked_one_by_one() {
    let story = HistoryBuilder::default()
        .put("a", Observation::Created)
        .put("b", Observation::Created)
        .unknown()
        .delete("a", Observation::Deleted)
        .put("c", Observation::Created);
    let searched = search_all(&story.operations);
    assert_eq!(searched.findings, []);
    let ends: Vec<(&str, FinalState)> = searched.ends.into_iter().collect();
    assert_eq!(ends, [("a", FinalState::Absent), ("b", FinalState::Either), ("c", FinalState::Present)]);
}
