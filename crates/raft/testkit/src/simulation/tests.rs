use core::ops::Range;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use blockraft_raft::{App, Database, LogIndex, MemoryStorage, Network, NodeId, RaftNode, Snapshot, SnapshotReader};
use blockraft_test_inputs::{replay_hint, rounds, seeds, sized};
use blockraft_transport::{Binding, Transport, TransportOpener};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::sync::oneshot;

use crate::addresses::{member_list, placeholder};
use crate::simulation::Simulation;
use crate::simulation::database_tests::queue_simulation;
use crate::simulation::failure::{Failure, Invariant, InvariantViolation};
use crate::simulation::ledger::CommandLedger;
use crate::simulation::model::difference;
use crate::simulation::priorities::LeaderPriorities;

/// A cache that evicts its lowest key. Its snapshot has the order of the hash map.
#[derive(Debug, Default, PartialEq)]
struct Cache {
    pairs: HashMap<u8, u8>,
    evictions: u64,
    /// The log index of the last command.
    index: u64,
    position: Option<Vec<u8>>,
    flaw: Option<Flaw>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Flaw {
    EvictsInHashOrder,
    RepliesInHashOrder,
    ForgetsField,
    KeepsOldPairs,
    ReadsTooLittle,
    ForgetsPosition,
    Panics,
    CountsOneEvictionPerBatch,
    RepliesWithFirstIndex,
    TakesOneCommand,
    RepliesOnce,
    Fails,
    LocalSnapshotForgetsField,
}

impl App for Cache {
    type Command = (u8, u8);
    type Reply = (Option<u8>, u64, u64);

    fn apply(&mut self, (key, value): (u8, u8)) -> Self::Reply {
        let old = self.pairs.insert(key, value);
        if self.pairs.len() > 4 {
            let mut keys = self.pairs.keys().copied();
            let evicted = match self.flaw {
                Some(Flaw::EvictsInHashOrder) => keys.next(),
                Some(Flaw::RepliesInHashOrder) => return (keys.next(), 0, 0),
                Some(Flaw::Panics) => panic!("the cache is full"),
                _ => keys.min(),
            };
            self.pairs.remove(&evicted.unwrap());
            self.evictions += 1;
        }
        (old, self.evictions, self.index)
    }

    fn apply_batch(
        &mut self,
        commands: &mut dyn Iterator<Item = (LogIndex, (u8, u8))>,
    ) -> io::Result<Vec<Self::Reply>> {
        let mut replies = Vec::<Self::Reply>::new();
        let evictions = self.evictions;
        for (index, command) in commands {
            self.index = index.0;
            replies.push(self.apply(command));
            match self.flaw {
                Some(Flaw::CountsOneEvictionPerBatch) => self.evictions = self.evictions.min(evictions + 1),
                Some(Flaw::RepliesWithFirstIndex) => replies.last_mut().unwrap().2 = replies[0].2,
                Some(Flaw::TakesOneCommand) => break,
                Some(Flaw::RepliesOnce) => replies.truncate(1),
                Some(Flaw::Fails) => return Err(io::Error::other("no such key")),
                _ => {}
            }
        }
        Ok(replies)
    }

    fn local_snapshot(&self) -> Option<Snapshot> {
        let index = if self.flaw == Some(Flaw::LocalSnapshotForgetsField) { 0 } else { self.index };
        Some(Snapshot::of_items([(self.pairs.clone(), self.evictions, index)]))
    }

    fn snapshot(&self) -> Snapshot {
        let evictions = if self.flaw == Some(Flaw::ForgetsField) { 0 } else { self.evictions };
        Snapshot::of_items([(self.pairs.clone(), evictions, self.index)])
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let old = self.pairs.clone();
        if self.flaw != Some(Flaw::ReadsTooLittle) {
            (self.pairs, self.evictions, self.index) = snapshot.item()?;
        }
        if self.flaw == Some(Flaw::KeepsOldPairs) {
            self.pairs.extend(old);
        }
        Ok(())
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        if self.position.is_some() { Some(self) } else { None }
    }
}

impl Database for Cache {
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.position.clone().filter(|_| self.flaw != Some(Flaw::ForgetsPosition)))
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        self.position = Some(position.to_vec());
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn command(rng: &mut StdRng) -> (u8, u8) {
    (rng.random_range(0..12), rng.random())
}

fn simulation(flaw: Option<Flaw>) -> Simulation {
    Simulation::new(move || Cache { flaw, ..Cache::default() }, command)
}

/// The failure, and its repetition by the seed.
fn flagged(flaw: Flaw, invariant: Invariant, words: &str) -> [Failure; 2] {
    let first = simulation(Some(flaw)).check().unwrap_err();
    let failures = [simulation(Some(flaw)).seeds([first.seed()]).check().unwrap_err(), first];
    for failure in &failures {
        let text = format!("{failure:?}");
        assert_eq!(failure.violation.invariant, invariant, "{text}");
        assert!(text.contains(words) && text.contains(&format!(".seeds([{}])", failure.seed())), "{text}");
    }
    failures
}

/// Each half of the seeds has a thread. The small size ends as soon as every possible situation is met.
#[test]
fn a_correct_application_violates_no_invariant_and_meets_every_situation() {
    let half: u64 = rounds(20, 500);
    let batch = sized(1, half);
    let assert_unmet = |expected: &str, check: fn(Range<u64>) -> String| {
        let mut reports = Vec::<String>::new();
        for first in (0..half / batch).map(|number| number * batch) {
            let halves = [first, half + first].map(|from| std::thread::spawn(move || check(from..from + batch)));
            reports.extend(halves.map(|thread| thread.join().unwrap()));
            if unmet(&reports) == expected {
                break;
            }
        }
        println!("{}", reports.join("\n"));
        assert_eq!(unmet(&reports), expected);
    };
    assert_unmet("", |seeds| format!("{:?}", queue_simulation(None).seeds(seeds).check().unwrap()));
    assert_unmet("shared_transactions reopened_databases interrupted_transactions", |seeds| {
        format!("{:?}", simulation(None).seeds(seeds).check().unwrap())
    });
}

/// The names of the counts that are zero in each of the printed reports.
fn unmet(reports: &[String]) -> String {
    let is_in_all = |count: &&str| reports.iter().all(|report| report.split(", ").any(|other| other == *count));
    let same = reports[0].split(", ").filter(is_in_all);
    same.filter_map(|count| count.strip_suffix(": 0")).collect::<Vec<_>>().join(" ")
}

/// `cargo xtask sim --raft` chooses the seeds, which may be too few to meet every situation.
#[test]
fn chosen_seeds_violate_no_invariant() {
    for simulation in [simulation(None), queue_simulation(None)] {
        if let Err(failure) = simulation.seeds(seeds(1_000..1_001)).check() {
            panic!("{failure}\n{}", replay_hint(failure.seed()));
        }
    }
}

#[test]
fn the_same_seeds_give_the_same_trace() {
    let count = sized(1, 3);
    let [first, again, other] = [0..count, 0..count, 3..4].map(|seeds| simulation(None).seeds(seeds).check().unwrap());
    assert_eq!(first, again);
    assert_ne!(first.trace, other.trace);
}

#[test]
fn a_dependence_on_hash_order_is_flagged_and_repeated() {
    flagged(Flaw::EvictsInHashOrder, Invariant::Deterministic, "order of a hash map");
    flagged(Flaw::RepliesInHashOrder, Invariant::Deterministic, "the replies to command");
}

#[test]
fn a_wrong_snapshot_or_restore_is_flagged_and_repeated() {
    for (flaw, words) in [
        (Flaw::ForgetsField, "evictions: 0"),
        (Flaw::KeepsOldPairs, "after restoring"),
        (Flaw::ReadsTooLittle, "unread"),
    ] {
        let [first, again] = flagged(flaw, Invariant::Restores, words).map(|failure| failure.to_string());
        assert_eq!(first.lines().next(), again.lines().next());
    }
}

#[test]
fn a_dependence_on_batch_boundaries_is_flagged_and_repeated() {
    flagged(Flaw::CountsOneEvictionPerBatch, Invariant::Batches, "with several commands in one batch");
    flagged(Flaw::RepliesWithFirstIndex, Invariant::Batches, "in one batch, the replies to command");
}

#[test]
fn an_incomplete_or_failed_batch_is_flagged_and_repeated() {
    flagged(Flaw::TakesOneCommand, Invariant::Completes, "`apply_batch` took 1 of ");
    flagged(Flaw::RepliesOnce, Invariant::Completes, "`apply_batch` returned 1 replies for ");
    flagged(Flaw::Fails, Invariant::Completes, "`apply_batch` failed: no such key");
}

#[test]
fn a_wrong_local_snapshot_is_flagged_and_repeated() {
    flagged(Flaw::LocalSnapshotForgetsField, Invariant::RestoresLocal, "index: 0");
}

#[test]
fn a_panic_is_reported_with_its_message() {
    flagged(Flaw::Panics, Invariant::NeverPanics, "the cache is full");
}

#[test]
fn a_database_is_checked_by_its_fingerprint_its_replies_and_its_position() {
    let invariant = |flaw, seeds| {
        let new = move || Cache { flaw, position: Some(Vec::new()), ..Cache::default() };
        let checked = Simulation::with_fingerprint(new, command, |cache| cache.pairs.clone()).seeds(0..seeds).check();
        checked.err().map(|failure| failure.violation.invariant)
    };
    assert_eq!(invariant(None, 2), None);
    assert_eq!(invariant(Some(Flaw::EvictsInHashOrder), 20), Some(Invariant::Deterministic));
    assert_eq!(invariant(Some(Flaw::ForgetsField), 20), Some(Invariant::Restores));
    assert_eq!(invariant(Some(Flaw::ForgetsPosition), 20), Some(Invariant::Commits));
}

#[test]
fn the_ledger_notices_each_wrong_history() {
    let invariant = |history: fn(&mut CommandLedger) -> Result<(), InvariantViolation>| {
        let mut ledger = CommandLedger::default();
        assert_eq!([ledger.submit(Vec::new()), ledger.submit(Vec::new())], [0, 1]);
        ledger.applied(0, 1).unwrap();
        history(&mut ledger).err().map(|violation| violation.invariant)
    };
    assert_eq!(
        invariant(|ledger| ledger.applied(0, 1).and(ledger.read(ledger.responded, 0)).and(ledger.refused(1))),
        None
    );
    assert_eq!(invariant(|ledger| ledger.applied(1, 1)), Some(Invariant::SameOrder));
    assert_eq!(invariant(|ledger| ledger.applied(0, 2)), Some(Invariant::Once));
    assert_eq!(invariant(|ledger| ledger.refused(0)), Some(Invariant::Once));
    assert_eq!(invariant(|ledger| ledger.refused(1).and(ledger.applied(1, 2))), Some(Invariant::Once));
    assert_eq!(invariant(|ledger| ledger.acknowledged(1, 1)), Some(Invariant::Once));
    assert_eq!(
        invariant(|ledger| ledger.acknowledged(0, 1).and(ledger.read(ledger.responded, 0))),
        Some(Invariant::Linearizable)
    );
    assert_eq!(
        invariant(|ledger| ledger.read(0, 1).and(ledger.read(ledger.responded, 0))),
        Some(Invariant::Linearizable)
    );
}

#[test]
fn the_ledger_notices_a_log_index_that_differs_or_falls() {
    let is_valid = |history: &[(usize, u64)]| {
        let mut ledger = CommandLedger::default();
        history.iter().all(|(count, index)| ledger.indexed(*count, LogIndex(*index)).is_ok())
    };
    assert!(is_valid(&[(1, 5), (2, 5), (3, 7), (1, 5)]));
    assert!(!is_valid(&[(1, 5), (1, 6)]) && !is_valid(&[(1, 5), (2, 4)]));
}

#[test]
fn the_ledger_notices_a_split_call() {
    let is_valid = |order: &[usize]| {
        let mut ledger = CommandLedger::default();
        let [_, call @ ..] = [(); 3].map(|()| ledger.submit(Vec::new()));
        ledger.join(call.into_iter());
        order.iter().zip(1..).all(|(ticket, count)| ledger.applied(*ticket, count).is_ok())
            && ledger.read(0, order.len()).is_ok()
    };
    assert!(is_valid(&[0]) && is_valid(&[0, 1, 2]) && is_valid(&[1, 2, 0]));
    assert!(!is_valid(&[1, 0]) && !is_valid(&[0, 2]) && !is_valid(&[0, 1]));
}

#[test]
fn a_command_that_is_repeated_without_a_request_id_takes_effect_twice() {
    let mut simulation = simulation(None);
    Arc::get_mut(&mut simulation.model).unwrap().omits_request_ids = true;
    let failure = simulation.check().unwrap_err();
    assert!(
        failure.violation.invariant == Invariant::Once && failure.violation.finding.contains("repeats command"),
        "{failure}"
    );
}

#[test]
fn members_that_ignore_their_priorities_are_flagged() {
    let mut simulation = simulation(None);
    Arc::get_mut(&mut simulation.model).unwrap().omits_priorities = true;
    let has_priorities = |seed: &u64| (0..16).any(|id| LeaderPriorities::new(*seed).of(NodeId(id)) != 0);
    let failure = simulation.seeds((0..100).filter(has_priorities)).check().unwrap_err();
    assert!(
        failure.violation.invariant == Invariant::Prefers && failure.violation.finding.contains("have priority"),
        "{failure}"
    );
}

#[test]
fn long_values_are_shown_around_their_difference() {
    let [found, expected] = ["left", "right"].map(|word| ["ä".repeat(9_000), "ö".repeat(9_000)].join(word));
    let text = difference(&found, &expected).unwrap();
    assert!(text.contains("äleftö") && text.contains("ärightö") && text.len() < 5_000);
}

#[cfg(mutations)]
#[test]
fn the_simulation_notices_each_mutation_of_a_raft_node() {
    for (mutation, invariants) in [
        ("RepeatedBatchExecuted", &[Invariant::Once][..]),
        ("BatchInDoubtWithdrawn", &[Invariant::Once]),
        ("InstallationNotReconciled", &[Invariant::Runs]),
        (
            "StartWithFirstMembers",
            &[Invariant::Runs, Invariant::Recovers, Invariant::SameOrder, Invariant::Linearizable],
        ),
        ("ReadWithoutCatchUp", &[Invariant::Linearizable]),
        ("SnapshotOfferIgnored", &[Invariant::Recovers]),
        ("FollowerLogUnlimited", &[Invariant::Isolates]),
        ("FullLeaderStays", &[Invariant::Isolates]),
        ("ExplicitTransferUndone", &[Invariant::Prefers]),
        ("DamageIgnored", &[Invariant::Recovers, Invariant::Isolates]),
        ("DamageStopsCompaction", &[Invariant::Runs]),
    ] {
        blockraft_raft::mutations::choose(Some(mutation));
        blockraft_driver::mutations::choose(Some(mutation));
        let failure = simulation(None).seeds(0..300).check().expect_err(mutation);
        println!("{mutation}: {failure}");
        assert!(invariants.contains(&failure.violation.invariant));
    }
}

/// Hands a member's transport to the test.
struct Exposed(oneshot::Sender<Arc<dyn Transport>>);

impl TransportOpener for Exposed {
    async fn open(self, binding: Binding) -> io::Result<Arc<dyn Transport>> {
        Network::new().open(binding).await.inspect(|transport| self.0.send(Arc::clone(transport)).unwrap())
    }
}

/// Only rare seeds let a call of `add_member` time out before another member's call succeeds.
#[tokio::test(start_paused = true)]
async fn a_failed_addition_keeps_a_listed_address() {
    let storage = MemoryStorage::new();
    let [first, second] = [1, 2].map(NodeId);
    let builder = || RaftNode::builder(first, Cache::default()).members(member_list([first])).in_memory(&storage);
    let node = builder().transport(Network::new()).start().await.unwrap();
    node.members().await.unwrap();
    node.shutdown().await;

    let (sender, opened) = oneshot::channel();
    let node = builder().members(member_list([second])).transport(Exposed(sender)).start().await.unwrap();
    node.add_member(second, placeholder(second)).await.unwrap_err();
    assert!(opened.await.unwrap().peers().iter().any(|peer| peer.node == second && peer.address.is_some()));
}
