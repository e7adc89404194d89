//! The calls of an operator: membership changes and adoptions. Each is repeated until it succeeds, and checked at that moment.

use core::time::Duration;

use blockraft_raft::{NodeId, RaftNode};
use blockraft_testkit::rand::Rng;
use blockraft_testkit::rand::seq::{IndexedRandom, IteratorRandom};
use cid::Cid;
use tokio::time::{Instant, timeout};

use crate::calls::{BlockError, BlockNode};
use crate::tests::faults::checks::{assert_majority_has, has_flushed};
use crate::tests::faults::clients::Known;
use crate::tests::faults::nemesis::{Fault, Nemesis};
use crate::tests::group::pass;
use crate::tests::store::{Cids, cid, data};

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

impl Nemesis<'_> {
    pub(super) async fn replace(&mut self) {
        use Step::{Add, AddLearner, Demote, Remove, Swap};
        let (old, new) = (self.any_member(), self.group.listed[2] + 1);
        let mut change = Replacement { old, new, voters: self.group.listed.clone() };
        let plans: [&[Step]; 4] = [&[Add, Remove], &[Remove, Add], &[AddLearner, Swap, Remove], &[Demote, Add, Remove]];
        for step in *plans.choose(&mut self.chance).unwrap() {
            self.change_conditions();
            self.start_stopped().await;
            for _ in 0..self.chance.random_range(0..3) {
                let fault =
                    *[Fault::EmptiedStore, Fault::EmptiedStore, Fault::DamagedStore].choose(&mut self.chance).unwrap();
                let id = self.any_member();
                println!("  {fault:?} of {id}");
                self.destroy(fault, id).await;
            }
            println!("  {step:?}, to replace {old} by {new}");
            if matches!(step, Add | AddLearner) {
                self.prepare(new);
            }
            if *step == Remove {
                self.leaving = Some((old, self.chance.random()));
                if self.leaving == Some((old, true)) {
                    self.group.crash(old).await;
                }
            }
            change.voters.retain(|id| *id != old || matches!(step, Add | AddLearner));
            change.voters.extend(matches!(step, Add | Swap).then_some(new));
            self.take(*step, &change).await;
            if *step == Remove {
                if self.group.nodes.contains_key(&old) {
                    self.group.crash(old).await;
                }
                self.group.listed.retain(|id| *id != old);
                self.leaving = None;
            }
        }
    }

    /// The new store is empty, or seeded with a partly damaged copy. It may be too small.
    fn prepare(&mut self, id: u64) {
        self.equip(id);
        if self.chance.random() {
            for (number, cid) in self.model.settled(Instant::now()) {
                let bytes = [None, Some("torn".into()), Some(data(number)), Some(data(number))];
                self.group.store(id).overwrite(&cid, bytes.choose(&mut self.chance).unwrap().clone());
            }
            self.untidy.insert(id);
        }
        if self.chance.random_bool(0.2) {
            self.fill(id);
        }
        self.group.listed.push(id);
    }

    async fn take(&mut self, step: Step, change: &Replacement) {
        let (start, model) = (Instant::now(), self.model);
        for attempt in 0..ATTEMPTS_MAX {
            self.prepare_attempt(attempt).await;
            let callers = self.group.nodes.iter().filter(|(id, _)| ![change.old, change.new].contains(id));
            let node = callers.choose(&mut self.chance).unwrap().1.clone();
            let stores = Vec::from_iter(change.voters.iter().map(|id| self.group.store(*id)));
            let new_store = self.group.store(change.new);
            let is_interrupted = attempt == 0 && self.chance.random();
            let checked_call = async {
                let has_succeeded = succeeds(call(&node, step, change)).await;
                if has_succeeded && matches!(step, Step::Swap | Step::Demote | Step::Remove) {
                    assert_majority_has(&stores, &model.settled(start));
                }
                // After a power cut, some blocks are only in the log.
                if has_succeeded && (step == Step::Swap || step == Step::Add && !is_interrupted) {
                    assert_majority_has(&[new_store], &model.settled(start));
                }
                has_succeeded
            };
            let interruption = async {
                if is_interrupted && matches!(step, Step::Add | Step::AddLearner) {
                    self.cut_short(change.new).await;
                    self.start_stopped().await;
                } else if is_interrupted {
                    pass(self.chance.random_range(0..30)).await;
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

    /// Adopts blocks that only the store of member `id` has.
    pub(super) async fn adopt(&mut self, id: u64) {
        let first = self.next_adopted;
        self.next_adopted += self.chance.random_range(1..30);
        let blocks: Vec<(u32, Cid)> = (first..self.next_adopted).map(|number| (number, cid(number))).collect();
        blocks.iter().for_each(|(number, cid)| self.group.store(id).overwrite(cid, Some(data(*number))));
        for attempt in 0..ATTEMPTS_MAX {
            self.prepare_attempt(attempt).await;
            let adopt = async {
                assert_eq!(self.group[id].adopt(blocks.iter().map(|(_, cid)| Ok(*cid))).await?.lost, 0);
                Ok(())
            };
            if succeeds(adopt).await {
                for (number, cid) in &blocks {
                    let holders =
                        self.group.listed.iter().filter(|id| has_flushed(&self.group.stores[id], *number, cid));
                    assert!(2 <= holders.count(), "no majority has the adopted block {number}");
                    let block = Known { is_present: [true, false], ..Known::new(*number) };
                    self.model.known.borrow_mut().insert(*number, block);
                }
                return;
            }
        }
        panic!("the adoption never succeeds");
    }

    /// The first attempt meets the faults as they are. After a refusal, the operator fixes its possible causes.
    async fn prepare_attempt(&mut self, attempt: u32) {
        if 0 < attempt {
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

async fn call(node: &RaftNode<Cids>, step: Step, change: &Replacement) -> Result<(), BlockError> {
    let (old, new, address) = (NodeId(change.old), NodeId(change.new), format!("host:{}", change.new));
    Ok(match step {
        Step::Add => node.add_member(new, address).await,
        Step::AddLearner => node.add_learner(new, address).await,
        Step::Swap => node.set_voters(change.voters.iter().copied().map(NodeId)).await,
        Step::Demote => node.demote_member(old).await,
        Step::Remove => node.remove_member(old).await,
    }?)
}

/// The operator cancels a call that waits for long, such as for a snapshot that never arrives.
async fn succeeds(call: impl Future<Output = Result<(), BlockError>>) -> bool {
    match timeout(Duration::from_secs(6), call).await {
        Ok(result) => result.inspect_err(|error| println!("    {error}")).is_ok(),
        Err(_cancelled) => false,
    }
}

/// Together they outlast the longest pause between two attempts at a transfer.
const ATTEMPTS_MAX: u32 = 40;
