//! Membership changes. Each is repeated until it succeeds, and checked at that moment.

use core::time::Duration;
use std::rc::Rc;

use blockraft_raft::{NodeId, RaftNode};
use blockraft_testkit::rand::RngExt;
use blockraft_testkit::rand::seq::{IndexedRandom, IteratorRandom};
use tokio::time::{Instant, timeout};

use crate::error::BlockError;
use crate::tests::faults::checks::{assert_majority_has, has};
use crate::tests::faults::nemesis::{Fault, Nemesis};
use crate::tests::group::{TestApp, pass};
use crate::tests::store::{cid, data};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Add,
    AddLearner,
    /// Promotes the new member and demotes the old one, with `set_voters`.
    Swap,
    Demote,
    Remove,
}

struct Replacement {
    old: u64,
    new: u64,
    /// The voters after the present step.
    voters: Vec<u64>,
}

impl<A: TestApp> Nemesis<'_, A> {
    pub(super) async fn replace(&mut self) {
        use Step::{Add, AddLearner, Demote, Remove, Swap};
        let old = self.any_member();
        let new = self.group.listed[2] + 1;
        let mut change = Replacement { old, new, voters: self.group.listed.clone() };
        let plans: [&[Step]; 4] = [&[Add, Remove], &[Remove, Add], &[AddLearner, Swap, Remove], &[Demote, Add, Remove]];
        for step in *plans.choose(&mut self.rng).unwrap() {
            self.change_conditions();
            self.start_stopped().await;
            for _ in 0..self.rng.random_range(0..3) {
                let fault =
                    *[Fault::EmptiedStore, Fault::EmptiedStore, Fault::DamagedStore].choose(&mut self.rng).unwrap();
                let id = self.any_member();
                println!("  {fault:?} of {id}");
                self.destroy(fault, id).await;
            }
            println!("  {step:?}, to replace {old} by {new}");
            let brought = if matches!(step, Add | AddLearner) { self.prepare(new).await } else { Vec::new() };
            if *step == Remove {
                self.leaving = Some((old, self.rng.random()));
                if self.leaving == Some((old, true)) {
                    self.group.crash(old).await;
                }
            }
            change.voters.retain(|id| *id != old || matches!(step, Add | AddLearner));
            change.voters.extend(matches!(step, Add | Swap).then_some(new));
            self.take(*step, &change).await;
            if !brought.is_empty() {
                pass(2_500).await;
            }
            for number in brought {
                assert!(has(&self.group.store(new), number, &cid(number)), "the join has erased block {number}");
            }
            if *step == Remove {
                if self.group.nodes.contains_key(&old) {
                    self.group.crash(old).await;
                }
                self.group.listed.retain(|id| *id != old);
                self.leaving = None;
            }
        }
    }

    /// Stops the member `old`, which was removed, and adds a new one.
    pub(super) async fn add_successor(&mut self, old: u64) {
        let new = self.group.listed[2] + 1;
        self.group.crash(old).await;
        self.group.listed.retain(|id| *id != old);
        self.equip(new);
        self.group.listed.push(new);
        self.take(Step::Add, &Replacement { old, new, voters: self.group.listed.clone() }).await;
    }

    /// The new store is empty, or seeded with a partly damaged copy. It may be too small.
    ///
    /// Returns the files that it brings along for an adoption. The group's past has a put and a delete of each.
    async fn prepare(&mut self, id: u64) -> Vec<u32> {
        self.equip(id);
        let mut brought = Vec::new();
        if self.model.known.borrow().is_empty() || self.rng.random_bool(0.2) {
            brought = self.put_own(2).await;
            self.delete_own(&brought).await;
            brought.iter().for_each(|number| self.group.store(id).overwrite(&cid(*number), Some(data(*number))));
            self.untidy.insert(id);
        }
        if self.rng.random() {
            for (number, cid) in self.model.settled(Instant::now()) {
                let bytes = [None, Some("torn".into()), Some(data(number)), Some(data(number))];
                self.group.store(id).overwrite(&cid, bytes.choose(&mut self.rng).unwrap().clone());
            }
            self.untidy.insert(id);
        }
        if self.rng.random_bool(0.2) {
            self.fill(id);
        }
        self.group.listed.push(id);
        brought
    }

    async fn take(&mut self, step: Step, change: &Replacement) {
        let start = Instant::now();
        let model = self.model;
        for attempt in 0..ATTEMPTS_MAX {
            self.prepare_attempt(attempt).await;
            let callers = self.group.nodes.iter().filter(|(id, _)| ![change.old, change.new].contains(id));
            let node = callers.choose(&mut self.rng).unwrap().1.clone();
            let processes = Rc::clone(&self.processes);
            let is_interrupted = attempt == 0 && self.rng.random();
            let checked_call = async {
                let has_succeeded = succeeds(call(&node, step, change)).await;
                if has_succeeded && matches!(step, Step::Swap | Step::Demote | Step::Remove) {
                    assert_majority_has(&processes.borrow(), &change.voters, &model.settled(start));
                }
                // After a power cut, some blocks are only in the log.
                if has_succeeded && (step == Step::Swap || step == Step::Add && !is_interrupted) {
                    assert_majority_has(&processes.borrow(), &[change.new], &model.settled(start));
                }
                has_succeeded
            };
            let interruption = async {
                if is_interrupted && matches!(step, Step::Add | Step::AddLearner) {
                    self.cut_short(change.new).await;
                    self.start_stopped().await;
                } else if is_interrupted {
                    pass(self.rng.random_range(0..30)).await;
                    let id = self.any_member();
                    self.interrupt(Fault::Partition, id).await;
                }
            };
            if tokio::join!(biased; checked_call, interruption).0 {
                return;
            }
        }
        panic!("{step:?} never succeeds");
    }

    /// The first attempt meets the faults as they are. After a refusal, the operator fixes its possible causes.
    pub(super) async fn prepare_attempt(&mut self, attempt: u32) {
        if attempt > 0 {
            self.heal();
            pass(500).await;
            // The member that is down may have the last copy of a block.
            if let Some((old, true)) = self.leaving
                && let Some(node) = self.group.nodes.values().next()
                && node.members().await.is_ok_and(|members| members.incarnation(NodeId(old)).is_some())
            {
                self.leaving = Some((old, false));
            }
        }
        self.start_stopped().await;
        self.reveal_damage().await;
    }
}

async fn call<A: TestApp>(node: &RaftNode<A>, step: Step, change: &Replacement) -> Result<(), BlockError> {
    let old = NodeId(change.old);
    let new = NodeId(change.new);
    let address = format!("host:{}", change.new);
    Ok(match step {
        Step::Add => node.add_member(new, address).await,
        Step::AddLearner => node.add_learner(new, address).await,
        Step::Swap => node.set_voters(change.voters.iter().copied().map(NodeId)).await,
        Step::Demote => node.demote_member(old).await,
        Step::Remove => node.remove_member(old).await,
    }?)
}

/// The operator cancels a call that waits for long, such as for a snapshot that never arrives.
pub(super) async fn succeeds(call: impl Future<Output = Result<(), BlockError>>) -> bool {
    match timeout(Duration::from_secs(6), call).await {
        Ok(result) => result.inspect_err(|error| println!("    {error}")).is_ok(),
        Err(_cancelled) => false,
    }
}

/// Together they outlast the longest pause between two attempts at a transfer.
pub(super) const ATTEMPTS_MAX: u32 = 40;
