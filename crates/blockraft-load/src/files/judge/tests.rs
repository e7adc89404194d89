//! For each rule, histories that the judge must flag, beside similar histories that it must accept.

use crate::files::judge::answers::Outage;
use crate::files::judge::coverage::{Situation, lacks};
use crate::files::judge::verdict::judge;
use crate::files::judge::violation::Kind;
use crate::files::operation::Outcome::{Count, Incomplete, No, Yes};
use crate::files::operation::Spelling::{V0, V1};
use crate::files::operation::{Action, Operation, Outcome, Phase, Pin, Selection, Spelling};

type Step = (Action, Outcome);

/// Requests to node 1, one each second, each of half a second.
fn story(steps: impl IntoIterator<Item = Step>) -> Vec<Operation> {
    let operation = |((action, outcome), second): (Step, u64)| {
        let unix_ms @ [invoked, returned] = [second * 1_000, second * 1_000 + 500];
        Operation { phase: Phase::Calm, node: Some(1), action, invoked, returned, unix_ms, outcome }
    };
    steps.into_iter().zip(1..).map(operation).collect()
}

/// The violations, with unknown outcomes excused, and after the way through a file.
fn flagged(history: &[Operation]) -> Vec<Kind> {
    let history: Vec<Operation> = serde_json::from_str(&serde_json::to_string(history).unwrap()).unwrap();
    judge(&history, &[Outage { node: 1, unix_ms: [0, u64::MAX] }], 3).iter().map(|found| found.kind).collect()
}

fn told(steps: impl IntoIterator<Item = Step>) -> Vec<Kind> {
    flagged(&story(steps))
}

fn add(outcome: Outcome) -> Step {
    (Action::Add(Pin { tree: 1, spelling: V0, name: "red".to_owned() }), outcome)
}

fn unpin(spelling: Spelling, outcome: Outcome) -> Step {
    (Action::Unpin(Selection { spelling: Some(spelling), ..Selection::all(1) }), outcome)
}

fn look(outcome: Outcome) -> Step {
    (Action::Look(Selection::all(1)), outcome)
}

fn read(outcome: Outcome) -> Step {
    (Action::Read { tree: 1 }, outcome)
}

fn moved(from: Option<&str>, to: &str, outcome: Outcome) -> Step {
    (Action::Move { reference: "latest".to_owned(), from: from.map(str::to_owned), to: to.to_owned() }, outcome)
}

fn resolved(target: Option<&str>) -> Step {
    (Action::Resolve { reference: "latest".to_owned() }, Outcome::Target(target.map(str::to_owned)))
}

#[test]
fn only_a_removal_of_its_spelling_and_name_takes_a_pin() {
    let by_name = |name: &str| (Action::Unpin(Selection { name: Some(name.to_owned()), ..Selection::all(1) }), Yes);
    assert_eq!(told([add(Yes), look(Yes), unpin(V0, Yes), look(No)]), []);
    assert_eq!(told([add(Yes), by_name("red"), look(No)]), []);
    assert_eq!(told([add(Yes), unpin(V1, Yes), look(No)]), [Kind::PinLost]);
    assert_eq!(told([add(Yes), by_name("blue"), look(No)]), [Kind::PinLost]);
    assert_eq!(told([add(Yes), unpin(V0, No)]), [Kind::PinLost]);
}

#[test]
fn only_an_overlapping_or_unknown_removal_excuses_the_loss_of_a_later_pin() {
    let mut history = story([unpin(V0, Yes), add(Yes), look(No)]);
    assert_eq!(flagged(&history), [Kind::PinLost]);
    history[0].returned = history[1].invoked;
    assert_eq!(flagged(&history), []);
    assert_eq!(told([unpin(V0, UNKNOWN), add(Yes), look(Yes), look(No)]), []);
    assert_eq!(told([unpin(V0, FAILED), add(Yes), look(No)]), [Kind::PinLost]);
    assert_eq!(told([add(Yes), look(No), unpin(V0, UNKNOWN)]), [Kind::PinLost]);
}

#[test]
fn a_pin_from_before_an_upgrade_goes_under_either_spelling_and_not_by_itself() {
    let mut history = story([add(Yes), unpin(V1, Yes), look(No)]);
    history[0].phase = Phase::BesideOld;
    assert_eq!(flagged(&history), []);
    history.remove(1);
    assert_eq!(flagged(&history), [Kind::PinLost]);
}

#[test]
fn a_pin_needs_a_request_that_may_follow_the_last_removal() {
    assert_eq!(told([(Action::BreakOff { tree: 1 }, Yes), look(Yes)]), [Kind::PinUnexplained]);
    assert_eq!(told([add(UNKNOWN), look(No), unpin(V0, No), look(Yes)]), []);
    let mut history = story([add(Yes), unpin(V0, Yes), look(Yes)]);
    assert_eq!(flagged(&history), [Kind::PinUnexplained]);
    history[0].returned = history[1].returned;
    assert_eq!(flagged(&history), []);
}

#[test]
fn a_pinned_tree_reads_back_whole() {
    assert_eq!(told([add(Yes), read(Yes), unpin(V0, Yes), read(Incomplete)]), []);
    assert_eq!(told([add(Yes), read(Incomplete)]), [Kind::GraphLost]);
    assert_eq!(told([add(No), read(No)]), [Kind::WrongContent; 2]);
    assert_eq!(told([add(Incomplete)]), [Kind::UploadLost]);
}

#[test]
fn every_node_answers_in_the_end() {
    let mut history = story([add(Yes), read(FAILED), look(FAILED)]);
    assert_eq!(flagged(&history), []);
    history.iter_mut().for_each(|operation| operation.phase = Phase::Ending);
    assert_eq!(flagged(&history), [Kind::GraphLost, Kind::Unanswered]);
}

#[test]
fn a_reference_that_no_order_explains_is_flagged() {
    for (what, steps) in [
        ("a stale read", vec![moved(None, "a", Yes), resolved(None)]),
        ("two winners", vec![moved(None, "a", Yes), moved(None, "b", Yes)]),
        ("a read before the move", vec![resolved(Some("a")), moved(None, "a", UNKNOWN)]),
        ("a refusal without a rival", vec![moved(None, "a", No)]),
        ("a refusal before the rival", vec![moved(None, "a", No), moved(None, "b", Yes)]),
        ("a failed move that happened", vec![moved(None, "a", FAILED), resolved(Some("a"))]),
        ("a move that is undone", vec![moved(None, "a", UNKNOWN), resolved(Some("a")), resolved(None)]),
        ("a rival that never came", vec![moved(None, "a", UNKNOWN), moved(None, "b", No), resolved(None)]),
    ] {
        assert_eq!(told(steps), [Kind::ReferenceNotLinearizable], "{what}");
    }
}

#[test]
fn an_unknown_move_happens_late_or_never() {
    let unknown = || moved(None, "a", UNKNOWN);
    assert_eq!(told([unknown(), resolved(None), resolved(Some("a")), moved(Some("a"), "b", Yes)]), []);
    assert_eq!(told([unknown(), moved(None, "b", Yes), resolved(Some("b"))]), []);
    assert_eq!(told([unknown(), moved(None, "b", No)]), []);
}

#[test]
fn only_the_loss_of_the_node_or_of_the_quorum_excuses_an_unknown_outcome() {
    let history = story([add(Yes), add(UNKNOWN)]);
    let beside = |nodes: &[u64], unix_ms| {
        let outages: Vec<Outage> = nodes.iter().map(|&node| Outage { node, unix_ms }).collect();
        judge(&history, &outages, 3).iter().map(|found| found.kind).collect::<Vec<_>>()
    };
    assert_eq!(beside(&[2], [2_200, 2_300]), [Kind::NeedlessUnknown]);
    assert_eq!(beside(&[1], [2_200, 2_300]), []);
    assert_eq!(beside(&[2, 3], [2_200, 2_300]), []);
    assert_eq!(beside(&[1], [1_700, 1_800]), [], "the node may still be starting");
    assert_eq!(beside(&[1], [100, 200]), [Kind::NeedlessUnknown]);
    assert_eq!(beside(&[1, 2, 3], [3_000, 4_000]), [Kind::NeedlessUnknown]);
}

#[test]
fn neither_imports_nor_garbage_stay() {
    let left = |count| told([(Action::AwaitImports, Count(count)), (Action::AwaitGarbage, Count(count))]);
    assert_eq!(left(0), []);
    assert_eq!(left(1), [Kind::ImportStays, Kind::GarbageStays]);
}

#[test]
fn a_run_without_collected_blocks_or_sure_reads_proves_too_little() {
    let idle = story([unpin(V0, UNKNOWN), add(Yes), read(Yes), (Action::CountCollected, Count(0))]);
    let busy = story([add(Yes), read(Yes), (Action::CountCollected, Count(1))]);
    for situation in [Situation::CollectedBlocks, Situation::SureReads] {
        assert!(lacks(&idle, Phase::Calm).contains(&situation));
        assert!(!lacks(&busy, Phase::Calm).contains(&situation));
    }
    assert!(lacks(&busy, Phase::Faults).contains(&Situation::HttpPins));
    assert!(lacks(&busy, Phase::Ending).contains(&Situation::WithoutGarbage));
}

const UNKNOWN: Outcome = Outcome::Unknown(String::new());
const FAILED: Outcome = Outcome::Failed(String::new());
