//! What members and `Deduplicated` pass to `App::apply_batch`, and how they handle its failures.

use std::collections::BTreeSet;

use blockraft_test_inputs::rounds;
use blockraft_transport::Network;
use blockraft_types::LogIndex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::node::RaftNode;
use crate::requests::deduplicated::Deduplicated;
use crate::requests::request::Request;
use crate::schema::TYPES;
use crate::storage::memory::MemoryStorage;
use crate::tests::group::{assert_error, pass, soon};
use crate::tests::journal::{Flaw, Journal, member, single};

#[tokio::test(start_paused = true)]
async fn commands_have_the_index_of_their_entry_on_every_member_and_in_a_replay() {
    let network = Network::new();
    let storages = [(); 3].map(|()| MemoryStorage::new());
    let start = |id: usize| member(id as u64, 3, Journal::new(), &storages[id - 1], &network).start();
    let mut nodes = [start(1).await.unwrap(), start(2).await.unwrap(), start(3).await.unwrap()];
    let mut indexes = Vec::new();
    for (node, count) in nodes.iter().zip([2, 1, 3]) {
        indexes.extend(vec![append(node, vec![0; count]).await; count]);
    }
    soon(nodes[2].shutdown()).await;
    nodes[2] = start(3).await.unwrap();
    for node in &nodes {
        assert_eq!(node.read(|journal| journal.indexes.clone()).await.unwrap(), indexes);
    }
    assert_eq!(nodes[2].read(|journal| journal.batches.clone()).await.unwrap(), [6]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_has_at_most_1024_commands() {
    let node = single(Journal::new(), &MemoryStorage::new()).start().await.unwrap();
    assert_eq!(node.append_entries(vec![0; 2_049]).await.unwrap(), Vec::from_iter(1..=2_049));
    assert_eq!(node.read(|journal| journal.batches.clone()).await.unwrap(), [1_024, 1_024, 1]);
}

#[tokio::test(start_paused = true)]
async fn an_untaken_command_or_a_missing_reply_stops_the_member() {
    let words = "must take every command, and return one reply for each";
    for flaw in [Flaw::TakesOne(1), Flaw::TakesOne(3), Flaw::OmitsReply] {
        let (storage, _) = three_entries(Journal::new()).await;
        assert_error(&failure(Journal::with(flaw), &storage).await, ErrorKind::Failed, words);
        let mut requests = (0..3).map(|id| (LogIndex(1), Request::new([id], 0)));
        let error = Deduplicated::new(Journal::with(flaw)).apply_batch(&mut requests).unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_error_stops_the_member_and_the_next_start_applies_the_commands() {
    let (storage, indexes) = three_entries(Journal::new()).await;
    let error = failure(Journal::with(Flaw::FailsAt(indexes[1])), &storage).await;
    assert_error(&error, ErrorKind::Failed, &format!("entry {} can't be applied: the disk is full", indexes[1]));
    let node = single(Journal::new(), &storage).start().await.unwrap();
    assert_eq!(node.read(|journal| journal.indexes.clone()).await.unwrap(), indexes);
}

#[tokio::test(start_paused = true)]
async fn the_error_names_the_entry_of_an_undecodable_or_panicking_command() {
    async fn check<A: App<Command: From<u8>>>(wrap: fn(Journal) -> A, other_version: impl App) {
        let (storage, indexes) = three_entries(wrap(Journal::new())).await;
        // As in a directory of 0.5.0, no record of the types refuses the other program before it decodes anything.
        storage.open().0.remove(TYPES).unwrap();
        let undecodable = failure(other_version, &storage).await;
        storage.open().0.remove(TYPES).unwrap();
        assert_error(&undecodable, ErrorKind::Failed, "run a version of the program that knows this command");
        let panic = failure(wrap(Journal::with(Flaw::PanicsAt(indexes[1]))), &storage).await;
        assert_error(&panic, ErrorKind::Failed, "panicked: a bug");
        for error in [undecodable, panic] {
            assert_error(&error, ErrorKind::Failed, &format!("entry {} can't be applied", indexes[1]));
        }
    }
    check(|journal| journal, Journal::<bool>::default()).await;
    check(Deduplicated::new, Deduplicated::new(Journal::<bool>::default())).await;
}

#[test]
fn new_requests_are_passed_on_together_up_to_a_repeat() {
    let mut app = Deduplicated::new(Journal::new());
    let id = |id| Request::new([id], 0);
    let requests = [id(1), 0.into(), id(2), id(1), id(3), id(4)];
    let replies = app.apply_batch(&mut (1..).map(LogIndex).zip(requests)).unwrap();
    assert_eq!(replies, [1, 2, 3, 1, 4, 5].map(Ok));
    assert_eq!(app.indexes, [1, 2, 3, 5, 6].map(LogIndex));
    assert_eq!(app.batches, [3, 2]);
}

#[test]
fn requests_have_the_same_outcome_in_any_batches_as_one_by_one() {
    let mut rng = StdRng::seed_from_u64(0);
    let mut refusals = BTreeSet::new();
    let [mut batched, mut reference] = [(); 2].map(|()| Deduplicated::new(Journal::new()));
    // The first half of the run has a nearly empty history, and the second half begins just before the first eviction.
    for mark in [0, HISTORY_MAX - 20] {
        for app in [&mut batched, &mut reference] {
            for id in app.request_mark()..mark {
                let _some_are_used = app.apply(Request::new(id.to_le_bytes(), 0));
            }
        }
        for _ in 0..rounds::<u32>(300, 5_000) {
            let mut batch = Vec::new();
            let mut replies = Vec::new();
            let mut indexes = Vec::new();
            for index in (0..rng.random_range(1..16)).map(LogIndex) {
                let request = random_request(&mut rng, reference.request_mark());
                let before = reference.indexes.len();
                replies.push(reference.apply(request.clone()));
                indexes.extend((before < reference.indexes.len()).then_some(index));
                batch.push((index, request));
            }
            let before = batched.indexes.len();
            assert_eq!(batched.apply_batch(&mut batch.iter().cloned()).unwrap(), replies, "{batch:?}");
            assert_eq!((&batched.indexes[before..], batched.request_mark()), (&indexes[..], reference.request_mark()));
            refusals.extend(replies.into_iter().filter_map(Result::err).map(|error| format!("{error:?}")));
        }
    }
    assert_eq!(Vec::from_iter(refusals), ["Conflict", "Expired", "InvalidId", "InvalidMark"]);
}

#[cfg(mutations)]
#[test]
fn each_injected_bug_of_batches_is_caught() {
    let bugs: [(&str, fn()); 11] = [
        ("IndexOfBatchEnd", commands_have_the_index_of_their_entry_on_every_member_and_in_a_replay),
        ("BatchUnlimited", a_batch_has_at_most_1024_commands),
        ("UntakenCommandsSkipped", an_untaken_command_or_a_missing_reply_stops_the_member),
        ("MissingRepliesAccepted", an_untaken_command_or_a_missing_reply_stops_the_member),
        ("MissingRequestRepliesAccepted", an_untaken_command_or_a_missing_reply_stops_the_member),
        ("ApplyErrorDropped", an_error_stops_the_member_and_the_next_start_applies_the_commands),
        ("FailedEntryMisnamed", the_error_names_the_entry_of_an_undecodable_or_panicking_command),
        ("RequestsTakenAhead", the_error_names_the_entry_of_an_undecodable_or_panicking_command),
        ("RequestsPassedSingly", new_requests_are_passed_on_together_up_to_a_repeat),
        ("RepeatWithinBatchExecuted", requests_have_the_same_outcome_in_any_batches_as_one_by_one),
        ("EvictionWithinBatchIgnored", requests_have_the_same_outcome_in_any_batches_as_one_by_one),
    ];
    for (bug, test) in bugs {
        crate::mutations::choose(Some(bug));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {bug}");
    }
}

/// An id and a mark near one end of a history whose next number is `next`. Most ids equal their number.
fn random_request(rng: &mut StdRng, next: u64) -> Request<u8> {
    let [id, mark] = [(); 2].map(|()| {
        let end = if rng.random() { next } else { next.saturating_sub(HISTORY_MAX) };
        end.saturating_add_signed(rng.random_range(-2..=2))
    });
    let id = if rng.random_ratio(1, 3) { next } else { id };
    let command = u8::from(rng.random_ratio(1, 5));
    match rng.random_range(0..10) {
        0 => command.into(),
        1 => Request::new("", command),
        2..5 => Request::new(id.to_le_bytes(), command),
        _ => Request::since(mark, id.to_le_bytes(), command),
    }
}

/// Appends one entry, and returns its index.
async fn append<A: App>(node: &RaftNode<A>, commands: Vec<A::Command>) -> LogIndex {
    node.append_entries(commands).await.unwrap();
    pass(100).await;
    node.stats().commit_index
}

/// A log whose three commands the next start applies in one batch, and their indexes. Only the second isn't a `bool`.
async fn three_entries<A: App<Command: From<u8>>>(app: A) -> (MemoryStorage, Vec<LogIndex>) {
    let storage = MemoryStorage::new();
    let mut indexes = Vec::new();
    let node = single(app, &storage).start().await.unwrap();
    for command in [0, 2, 1] {
        indexes.push(append(&node, vec![command.into()]).await);
    }
    soon(node.shutdown()).await;
    (storage, indexes)
}

/// Why `app` can't apply the log in `storage`.
async fn failure(app: impl App, storage: &MemoryStorage) -> Error {
    match single(app, storage).start().await {
        Ok(node) => soon(node.stopped()).await,
        Err(error) => error,
    }
}

const HISTORY_MAX: u64 = 100_000;
