//! A dry run gives the logic the replies of the real one.

use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_raft::App;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::{RngExt, SeedableRng};
use bytes::Bytes;
use cid::Cid;

use crate::backend::BlockEffect;
use crate::owner::ListChange;
use crate::state::dry_run::DryRunState;
use crate::state::transaction::ErasedBlocks;
use crate::{ByMultihash, CidBlocks, CidCommand, cid_of};

/// Three CIDs with one multihash.
fn names() -> [Cid; 3] {
    [0x55, 0x70, 0x71].map(|codec| cid_of(codec, BYTES))
}

/// Makes the same calls for the same seed.
fn replies(state: &dyn ErasedBlocks, seed: u64) -> Vec<(bool, [bool; 3])> {
    let mut rng = StdRng::seed_from_u64(seed);
    let call = |_| {
        let name = names()[rng.random_range(0..3)];
        let reply =
            if rng.random_bool(0.4) { state.hold_block(&name) } else { state.change_block(&name, BlockEffect::Delete) };
        (reply.unwrap(), names().map(|name| state.has_block(&name)))
    };
    (0..8).map(call).collect()
}

#[test]
pub(crate) fn holds_and_deletes_reply_as_in_the_real_run() {
    for seed in 0..500 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut blocks = CidBlocks::durable(ByMultihash::new(Arc::new(MemoryStore::new())));
        for _ in 0..6 {
            let name = names()[rng.random_range(0..3)];
            match rng.random_range(0..12) {
                0 => _ = blocks.apply(CidCommand::ignore_codecs()),
                1 => _ = blocks.apply(CidCommand::adopt_multihash(names()[0], 1)),
                2..4 => _ = blocks.apply(CidCommand::put(name, Bytes::from_static(BYTES)).unwrap()),
                4..7 => _ = blocks.change_block(&name, BlockEffect::Put((name, Bytes::from_static(BYTES)))).unwrap(),
                7 => blocks.set_entry(b"key", Some(Vec::new())).unwrap(),
                _ => blocks.0.owner.change_list(ListChange::RecordHolds).unwrap(),
            }
        }
        let predicted = replies(&DryRunState::over(&blocks), seed + 1_000);
        assert_eq!(predicted, replies(&blocks, seed + 1_000), "seed {seed}");
    }
}

const BYTES: &[u8] = b"block";
