//! Blocks with more links than [`DagLinks::new`] takes.

use blockraft_blocks::{Codec, HashCode, Multihash};
use blockraft_table::memory::MemoryTable;
use bytes::Bytes;

use super::gradual::{basic, dag, leaf, node, settle};
use super::history::{Log, delete, image, open, put};
use super::sharing::add_pin;
use super::snapshot::take_over;
use crate::commands::batch::{BATCH_BYTES_MAX, BatchBuilder, BatchLimits, decode};
use crate::dag::links::{LINKS_MAX, WIDE_LINKS_BYTES_MAX};
use crate::{Command, DagCommand, DagLinks, DagNodeId, DagOutcome, Outcome, Request, TooManyLinksError};

/// Links of 36 bytes each.
fn links(count: usize) -> impl Iterator<Item = DagNodeId> {
    (0..count as u64).map(|number| DagNodeId {
        multihash: Multihash::of(HashCode::Sha2_256, &number.to_le_bytes()),
        codec: Codec::RAW,
    })
}

fn batch_of(count: usize) -> (Request, Bytes) {
    let request = Request::from(Command::Link { parent: node(0), links: DagLinks::wide(links(count)).unwrap() });
    let mut builder = BatchBuilder::new(BatchLimits::default());
    builder.push(request.clone()).unwrap();
    (request, builder.finish())
}

#[test]
fn the_widest_links_fit_in_a_batch() {
    let most = WIDE_LINKS_BYTES_MAX / 36;
    // The shortest link to such a block in dag-pb has 38 bytes.
    assert!(most >= (4 << 20) / 38);
    let (request, body) = batch_of(most);
    assert!(body.len() <= BATCH_BYTES_MAX && decode(&body) == Ok(vec![request]));
    assert_eq!(DagLinks::wide(links(most + 1)), Err(TooManyLinksError::TooWide));
}

#[test]
fn a_pin_of_a_wide_block_comes_with_a_snapshot_and_is_released() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    let last = LINKS_MAX as u64 + 1;
    for blocks in (0..=last).collect::<Vec<_>>().chunks(4_000) {
        source.apply_one(&log.commands(blocks.iter().copied().map(put))).unwrap();
    }
    let link = Command::Link { parent: node(0), links: DagLinks::wide((1..=last).map(leaf)).unwrap() };
    assert_eq!(basic(&mut source, &mut log, link), Outcome::Linked);
    let DagOutcome::PinOpened { pin } = dag(&mut source, &mut log, add_pin(node(0), "")) else { panic!("refused") };
    assert_eq!(settle(&mut source, &mut log, pin), Some(DagOutcome::PinComplete));
    assert_eq!(source.reader().gradual_pin(&pin).unwrap().value.unwrap().blocks, last + 1);

    let mut target = open(&MemoryTable::new());
    take_over(&mut target, &source);
    assert!(image(&target) == image(&source));
    assert_eq!(basic(&mut target, &mut log, delete(last)), Outcome::HeldByPin);
    dag(&mut target, &mut log, DagCommand::ReleasePin { pin });
    assert_eq!(settle(&mut target, &mut log, pin), Some(DagOutcome::PinReleased));
    assert_eq!(basic(&mut target, &mut log, delete(last)), Outcome::Deleted);
}
