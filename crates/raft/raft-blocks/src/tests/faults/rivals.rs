//! Clients that put, delete and read the same few blocks at once, through `BlockNode` and through a logic.

use core::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use blockraft_raft::{ErrorKind, RaftNode};
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::seq::IndexedRandom;
use blockraft_testkit::rand::{RngExt, SeedableRng};
use cid::Cid;
use futures::future::join_all;

use crate::calls::BlockNode;
use crate::error::BlockError;
use crate::tests::faults::clients::{Known, Model};
use crate::tests::faults::history::{Call, Change, Holders, Record, first_violation};
use crate::tests::group::{TestApp, pass, soon};
use crate::tests::store::{cid, data};

pub(super) struct Rivals<'a, A: TestApp> {
    model: &'a Model<A>,
    logic: Option<LogicCommand<A>>,
    rng: RefCell<StdRng>,
    /// Counts the starts and the ends of calls.
    clock: Cell<u64>,
    /// By the number of the block.
    histories: RefCell<BTreeMap<u32, Vec<Record>>>,
}

/// The command with which the logic puts or deletes the block with this number.
pub(super) type LogicCommand<A> = fn(Change, u32) -> <A as blockraft_raft::App>::Command;

impl<'a, A: TestApp> Rivals<'a, A> {
    pub(super) fn new(seed: u64, model: &'a Model<A>, logic: Option<LogicCommand<A>>) -> Self {
        let rng = RefCell::new(StdRng::seed_from_u64(seed.rotate_left(32) ^ 1));
        Self { model, logic, rng, clock: Cell::new(0), histories: RefCell::default() }
    }

    pub(super) async fn work(&self) {
        let client = async |mut rng: StdRng| {
            for _ in 0..6 {
                pass(rng.random_range(0..400)).await;
                self.call(&mut rng).await;
            }
        };
        let chances = [(); 3].map(|()| StdRng::from_rng(&mut self.rng.borrow_mut()));
        join_all(chances.map(client)).await;
    }

    /// Reads all blocks once more at each member, and checks the history of each block.
    pub(super) async fn check(&self, nodes: impl Iterator<Item = &RaftNode<A>>) {
        for node in nodes {
            self.read(node, &NUMBERS).await.unwrap();
        }
        for (number, history) in self.histories.borrow().iter() {
            if let Some(call) = first_violation(history) {
                history.iter().filter(|other| other.began <= call.ended).for_each(|other| println!("{other:?}"));
                panic!("the history of block {number} isn't linearizable at {call:?}");
            }
        }
    }

    async fn call(&self, rng: &mut StdRng) {
        let node = self.model.nodes.borrow().choose(rng).unwrap().clone();
        let count = rng.random_range(1..=NUMBERS.len());
        let numbers = Vec::from_iter(NUMBERS.sample(rng, count).copied());
        let change = if rng.random() { Change::LogicPut } else { Change::LogicDelete };
        match (rng.random_range(0..6), self.logic) {
            (0, _) => {
                let blocks = Vec::from_iter(numbers.iter().map(|number| (node_cid(*number), data(*number))));
                self.change(Change::Put, &numbers, node.put_many(blocks)).await;
            }
            (1, _) => {
                let cids = Vec::from_iter(numbers.iter().copied().map(node_cid));
                self.change(Change::Delete, &numbers, node.delete_many(cids)).await;
            }
            (2 | 3, Some(command)) => {
                let commands = numbers.iter().map(|number| command(change, *number));
                self.change(change, &numbers, async { Ok(node.append_entries(commands).await?) }).await;
            }
            _ => _ = self.read(&node, &numbers).await,
        }
    }

    async fn change<T>(&self, change: Change, numbers: &[u32], call: impl Future<Output = Result<T, BlockError>>) {
        let began = self.tick();
        let call = match soon(call).await {
            Ok(_) => Call::Acknowledged(change),
            Err(BlockError::Raft(error)) if error.kind() == ErrorKind::Unknown => Call::Unknown(change),
            Err(BlockError::Raft(error)) if error.kind() == ErrorKind::StorageFull => {
                return assert!(matches!(change, Change::Put | Change::LogicPut), "a delete is refused: {error}");
            }
            Err(_without_effect) => return,
        };
        let ended = self.tick();
        numbers.iter().for_each(|number| self.record(*number, Record { began, ended, call }));
    }

    /// Reads the blocks under the CIDs of both kinds of caller.
    async fn read(&self, node: &RaftNode<A>, numbers: &[u32]) -> Result<(), BlockError> {
        let began = self.tick();
        let cids = Vec::from_iter(numbers.iter().flat_map(|number| [node_cid(*number), cid(*number)]));
        let found = soon(node.get_many(&cids)).await?;
        let ended = self.tick();
        let views = [Holders { node: true, logic: false }, Holders { node: false, logic: true }];
        for (number, found) in numbers.iter().zip(found.chunks(2)) {
            let is_one_block = node_cid(*number) == cid(*number) || self.model.ignores_codecs.get();
            for (view, bytes) in views.into_iter().zip(found) {
                assert!(bytes.as_ref().is_none_or(|bytes| *bytes == data(*number)), "wrong bytes for block {number}");
                let through = if is_one_block { Holders::BOTH } else { view };
                self.record(*number, Record { began, ended, call: Call::Read { through, is_found: bytes.is_some() } });
            }
        }
        Ok(())
    }

    fn record(&self, number: u32, record: Record) {
        self.histories.borrow_mut().entry(number).or_default().push(record);
    }

    fn tick(&self) -> u64 {
        self.clock.replace(self.clock.get() + 1)
    }
}

/// Whether the rivals use the block of this file.
pub(super) fn is_contested(file: &Cid) -> bool {
    NUMBERS.iter().any(|number| cid(*number).hash() == file.hash())
}

/// The logic uses the first CID of a block. `BlockNode` uses another codec for odd numbers.
fn node_cid(number: u32) -> Cid {
    Known::new(number).cids[number as usize % 2]
}

/// No other client uses these blocks.
const NUMBERS: [u32; 3] = [8 << 20, (8 << 20) + 1, (8 << 20) + 2];
