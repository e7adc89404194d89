//! Runs random operations on several groups and compares the store with the model. A failure reports the seed, so that
//! it can be replayed.

use blockraft_types::{LogIndex, Position, Term};

use super::directory::{Directory, PowerCutOutcome};
use super::model_log::{ModelLog, ok, same};
use crate::batch::LogWriteBatch;
use crate::rng::SeededRng;
use crate::state::Anchor;
use crate::store::LogStore;

pub(super) const CLAIM: &str = "random_operations_leave_what_a_plain_list_holds";

/// Runs the random operations generated from `seed`, and checks every group's log after each operation.
pub(super) fn check(directory: &dyn Directory, seed: u64) -> Result<(), String> {
    operate(directory, seed).map_err(|what| format!("seed {seed}: {what}"))
}

fn operate(directory: &dyn Directory, seed: u64) -> Result<(), String> {
    let mut rng = SeededRng::new(seed);
    let mut store = directory.open();
    let mut authors = Vec::new();
    for id in 0..GROUPS {
        authors.push(ModelLog::born(id, store.as_mut())?);
    }
    for _ in 0..OPERATIONS {
        let chosen = rng.below(authors.len() as u64) as usize;
        match rng.below(20) {
            0 => {
                drop(store);
                store = directory.open();
            }
            1 => {
                drop(store);
                // Simulate a power cut before reopening the store. If the test's `Directory` can't do that, the store
                // is only reopened.
                let (PowerCutOutcome::Done | PowerCutOutcome::Impossible) = directory.cut_power();
                store = directory.open();
            }
            2 | 3 => compact(&mut authors[chosen], &mut rng, store.as_mut())?,
            4 => reset(&mut authors[chosen], &mut rng, store.as_mut())?,
            5 | 6 => read(&authors[chosen], &mut rng, store.as_ref())?,
            _ => persist(&mut authors, &mut rng, store.as_mut())?,
        }
        authors.iter().try_for_each(|model| model.check(store.as_ref()))?;
    }
    drop(store);
    let store = directory.open();
    authors.iter().try_for_each(|model| model.check(store.as_ref()))
}

fn persist(authors: &mut [ModelLog], rng: &mut SeededRng, store: &mut dyn LogStore) -> Result<(), String> {
    let count = 1 + rng.below(5);
    let mut batches = Vec::new();
    for _ in 0..count {
        let chosen = rng.below(authors.len() as u64) as usize;
        batches.push(random_batch(&mut authors[chosen], rng));
    }
    let tickets: Vec<_> = batches.iter().map(|batch| (batch.ticket.group(), batch.ticket.number())).collect();
    let receipts = ok("persist", store.persist(batches))?;
    let receipts: Vec<_> = receipts.iter().map(|receipt| (receipt.group(), receipt.number())).collect();
    same("the receipts", &receipts, &tickets)
}

fn random_batch(model: &mut ModelLog, rng: &mut SeededRng) -> LogWriteBatch {
    let mut batch = model.batch();
    if rng.one_in(3) {
        let current = model.hard_state;
        let term = current.term.0 + rng.below(3);
        let kept = current.voted_for.filter(|_| term == current.term.0).map(|node| node.0);
        model.vote(&mut batch, term, kept.or_else(|| (!rng.one_in(3)).then(|| 1 + rng.below(3))));
    }
    if rng.one_in(4) {
        let kept = model.entries.len() as u64;
        let from = model.anchor.position.index.0 + 1 + rng.below(kept + 2);
        model.truncate(&mut batch, from);
    }
    for _ in 0..rng.below(7) {
        let term = model.last().position.term.0.max(1) + u64::from(rng.one_in(5));
        if rng.one_in(9) {
            model.append_membership(&mut batch, term, 1 + rng.below(5));
        } else {
            let bytes = if rng.one_in(20) { 5_000 } else { rng.below(60) };
            model.append(&mut batch, term, &vec![rng.next() as u8; bytes as usize]);
        }
    }
    batch
}

fn compact(model: &mut ModelLog, rng: &mut SeededRng, store: &mut dyn LogStore) -> Result<(), String> {
    let through = rng.below(model.last_index() + 1);
    let anchor = ok("compact", store.compact(model.group, LogIndex(through)))?;
    model.compacted(through);
    same("the anchor", &anchor, &model.anchor)
}

fn reset(model: &mut ModelLog, rng: &mut SeededRng, store: &mut dyn LogStore) -> Result<(), String> {
    let last = model.last();
    let index = LogIndex((last.position.index.0 + rng.below(9)).saturating_sub(3));
    let anchor = Anchor { position: Position { term: Term(last.position.term.0 + 1), index }, chain: last.chain };
    model.reset(anchor);
    ok("reset", store.reset(model.group, anchor))
}

fn read(model: &ModelLog, rng: &mut SeededRng, store: &dyn LogStore) -> Result<(), String> {
    let first = model.anchor.position.index.0 + 1 + rng.below(model.entries.len() as u64 + 2);
    let last = first + rng.below(9);
    model.check_read(store, LogIndex(first), LogIndex(last), rng.below(900))
}

const OPERATIONS: u32 = 50;
const GROUPS: u32 = 3;
