//! Random commands for a bucket: the totals stay right, however the entries are applied.

use blockraft_table::memory::MemoryTable;
use blockraft_test_inputs::rounds;
use blockraft_types::Entry;
use proptest::prelude::*;

use super::cold::{cold, offsets, reserve};
use super::golden::lines;
use super::history::{Log, delete, name, open, put};
use super::snapshot::{intact_digest, take_over};
use crate::catalog::Catalog;
use crate::commands::dag_command::Request;
use crate::commands::names::Names;
use crate::pins::label::Label;
use crate::tiering::TieringChange::*;
use crate::tiering::{BackfillProgress, BlockTotals, BucketTier, CommandPosition, PackRecord, PackState, TieredBlock};

/// The entries for the choices, which refer to the state that `catalog` reaches.
fn history(catalog: &mut Catalog<MemoryTable>, choices: &[(u8, u64)]) -> Vec<Entry> {
    let mut log = Log::new();
    let entry = |&(kind, choice): &(u8, u64)| {
        let (tier, packs, _) = image(catalog);
        let since = tier.map_or(CommandPosition::ZERO, |tier| tier.since);
        let block = choice % 6;
        let pack = packs.iter().rev().nth(choice as usize % 2).map_or(CommandPosition::ZERO, |pack| pack.id);
        let request: Request = match kind {
            0..6 => put(block).into(),
            6..9 => delete(block).into(),
            9 => cold(Propose(Label::default())).into(),
            10..13 => cold(Attach(since)).into(),
            13 => cold(BeginDetach).into(),
            14 | 15 => cold(Detach(since)).into(),
            16 => cold(Enqueue(Names::new((0..6).map(name).collect()).unwrap(), BackfillProgress::Done)).into(),
            17..20 => cold(reserve(&[block], CommandPosition::ZERO)).into(),
            20..26 => cold(Locate(pack, offsets(&[block, block + 1, block]))).into(),
            26 | 27 => cold(Seal(pack)).into(),
            28 => cold(MarkDamaged(pack)).into(),
            29 | 30 => cold(Condemn(pack, 0)).into(),
            _ => cold(Forget(pack)).into(),
        };
        let entry = log.commands([request]);
        catalog.apply_one(&entry).unwrap();
        check_totals(catalog);
        entry
    };
    choices.iter().map(entry).collect()
}

/// The bucket, its packs, and the blocks of the queue and of each pack.
fn image(catalog: &Catalog<MemoryTable>) -> (Option<BucketTier>, Vec<PackRecord>, Vec<Vec<TieredBlock>>) {
    let reader = catalog.reader();
    let packs = reader.packs(CommandPosition::ZERO, 1_000).unwrap();
    let locations = [None].into_iter().chain(packs.iter().map(|pack| Some(pack.id)));
    let contents = locations.map(|pack| reader.contents(pack, None).unwrap().value).collect();
    (reader.tier().unwrap().value, packs, contents)
}

fn check_totals(catalog: &Catalog<MemoryTable>) {
    let (tier, packs, contents) = image(catalog);
    let tier = tier.unwrap_or_default();
    let reader = catalog.reader();
    let amount = |blocks: &[TieredBlock]| BlockTotals {
        blocks: blocks.len() as u64,
        bytes: blocks.iter().map(|block| u64::from(block.length)).sum(),
    };
    assert_eq!((tier.queued, tier.packed), (amount(&contents[0]), amount(&contents[1..].concat())));
    assert_eq!((tier.packs, tier.pack_bytes), (packs.len() as u64, 5_000 * packs.len() as u64));
    assert_eq!(tier.damaged_packs, packs.iter().filter(|pack| pack.needs_healing()).count() as u64);
    for (pack, blocks) in packs.iter().zip(&contents[1..]) {
        assert_eq!(pack.live, amount(blocks));
        assert!(blocks.is_empty() || !matches!(pack.state, PackState::Condemned { .. }));
    }
    for block in contents.concat() {
        let row = reader.visible(&block.name).unwrap().value;
        let location = reader.location(&block.name).unwrap().value;
        assert_eq!(location.unwrap().of(block.name, row.unwrap().length), block);
    }
    if tier.backfill == BackfillProgress::Done {
        assert_eq!(contents.concat().len() as u64, catalog.state().blocks);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rounds(64, 256)))]

    #[test]
    fn totals_hold_and_neither_groups_of_entries_nor_a_snapshot_change_the_state(
        choices in proptest::collection::vec((0..32_u8, 0..60_u64), 1..150),
        group in 1..40_usize,
    ) {
        let singly = MemoryTable::new();
        let together = MemoryTable::new();
        let mut catalog = open(&singly);
        let entries = history(&mut catalog, &choices);
        let mut grouped = open(&together);
        let mut copy = open(&MemoryTable::new());
        let (first, rest) = entries.split_at(group.min(entries.len()));
        grouped.apply(first, |_| None).unwrap();
        take_over(&mut copy, &grouped);
        for entries in rest.chunks(group) {
            grouped.apply(entries, |_| None).unwrap();
            copy.apply(entries, |_| None).unwrap();
        }
        prop_assert_eq!(lines(&together), lines(&singly));
        prop_assert_eq!(image(&copy), image(&catalog));
        prop_assert_eq!(intact_digest(&copy), intact_digest(&catalog));
    }
}
