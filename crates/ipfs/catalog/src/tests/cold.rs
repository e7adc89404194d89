//! The rules of a bucket's records, and their encodings, which must never change.

use blockraft_table::memory::MemoryTable;
use blockraft_types::{EntryKind, LogIndex, NodeId};
use bytes::Bytes;

use super::golden::{check_batch, hex, lines};
use super::history::{Log, delete, name, open, put};
use super::snapshot::{exported, import};
use crate::catalog::Catalog;
use crate::commands::command::Command;
use crate::commands::dag_command::{DagCommand, Request};
use crate::commands::names::Names;
use crate::outcomes::dag_outcome::{AnyOutcome, DagOutcome};
use crate::pins::label::Label;
use crate::tiering::TieringChange::{self, *};
use crate::tiering::{
    BackfillProgress, BlockOffsets, BlockTotals, BucketTier, ClusterHistoryEpoch, CommandPosition, Report,
    TierLocation, TieringCommand, is_left_in_bucket, is_safe_in_bucket,
};
use crate::transfer::dump::DumpPage;
use crate::transfer::snapshot::SnapshotImportError;

struct Bench {
    table: MemoryTable,
    catalog: Catalog<MemoryTable>,
    log: Log,
}

pub(super) fn cold(change: TieringChange) -> DagCommand {
    DagCommand::Cold(TieringCommand { tier: 7, change })
}

pub(super) fn offsets(blocks: &[u64]) -> BlockOffsets {
    blocks.iter().map(|block| (name(*block), 1_000 * *block as u32)).collect::<Vec<_>>().try_into().unwrap()
}

pub(super) fn reserve(blocks: &[u64], seen: CommandPosition) -> TieringChange {
    let written = BlockTotals { blocks: blocks.len() as u64, bytes: blocks.iter().map(|block| 100 + block).sum() };
    Reserve { nonce: 9, length: 5_000, written, seen, time: 300 }
}

impl Bench {
    /// A catalog with a bucket, and with the blocks 1 and 2 in the queue.
    fn new() -> Self {
        let table = MemoryTable::new();
        let mut bench = Self { catalog: open(&table), table, log: Log::with_old_batches() };
        bench.basic([put(1)]);
        let since = bench.done(Propose(Label::new("s3://b").unwrap()));
        bench.done(Attach(since));
        bench.basic([put(2)]);
        bench.done(Enqueue(Names::new(vec![name(1), name(2), name(3)]).unwrap(), BackfillProgress::Done));
        bench
    }

    fn basic(&mut self, commands: impl IntoIterator<Item = Command>) {
        self.catalog.apply_one(&self.log.commands(commands)).unwrap();
    }

    fn try_to(&mut self, change: TieringChange) -> Option<CommandPosition> {
        match self.catalog.apply(&[self.log.commands([cold(change)])], |_| None).unwrap()[0].outcomes[..] {
            [AnyOutcome::Dag(DagOutcome::ColdDone { stamp })] => Some(stamp),
            ref outcomes => {
                assert_eq!(outcomes, [AnyOutcome::Dag(DagOutcome::ColdRefused)]);
                None
            }
        }
    }

    #[track_caller]
    fn done(&mut self, change: TieringChange) -> CommandPosition {
        self.try_to(change).expect("the command is carried out")
    }

    #[track_caller]
    fn refused(&mut self, change: TieringChange) {
        assert_eq!(self.try_to(change), None);
    }

    fn open_pack(&mut self, blocks: &[u64]) -> CommandPosition {
        self.done(reserve(blocks, CommandPosition::end_of(self.log.position.index)))
    }

    fn pack(&mut self, blocks: &[u64]) -> CommandPosition {
        let pack = self.open_pack(blocks);
        self.done(Locate(pack, offsets(blocks)));
        self.done(Seal(pack));
        pack
    }

    fn checkpoint(&mut self) -> CommandPosition {
        let begun = self.done(BeginCheckpoint(300));
        self.done(CompleteCheckpoint(begun, begun));
        self.done(PublishCheckpoint(begun));
        begun
    }

    fn tier(&self) -> BucketTier {
        self.catalog.reader().tier().unwrap().value.unwrap()
    }

    fn needed(&self, block: u64) -> Option<LogIndex> {
        self.catalog.reader().evictable(&[name(block)]).unwrap()[0]
    }
}

#[test]
fn an_inherited_pack_needs_a_free_past_id_and_replaces_no_copy_before_its_adoption() {
    let mut bench = Bench::new();
    let label = Label::new("f").unwrap();
    let take = TakeOver {
        folder: label.clone(),
        holder: label,
        epoch: ClusterHistoryEpoch(5),
        former: vec![ClusterHistoryEpoch(0)],
        time: 900,
    };
    bench.done(take.clone());
    let written = BlockTotals { blocks: 1, bytes: 101 };
    let inherit = |id| Inherit {
        id: CommandPosition(id),
        epoch: ClusterHistoryEpoch(0),
        nonce: 9,
        length: 5_000,
        written,
        time: 300,
    };
    bench.done(inherit(1));
    for change in [inherit(0), inherit(1), inherit(u64::MAX), take, WantPurge] {
        bench.refused(change);
    }
    bench.done(Locate(CommandPosition(1), offsets(&[1])));
    bench.checkpoint();
    assert_eq!((bench.needed(1), bench.tier().checkpoint_time), (None, 901));
    bench.done(Adopt);
    assert!(bench.needed(1).is_some() && bench.tier().holder().is_some());
}

#[test]
fn no_upload_to_the_old_prefix_counts_during_a_move_or_after_it() {
    let mut bench = Bench::new();
    let address = Label::new("s3://copy").unwrap();
    let begin = BeginMove { folder: Label::new("f").unwrap(), id: 8, address: address.clone() };
    let pack = bench.open_pack(&[1, 2]);
    let cancelled = bench.done(begin.clone());
    bench.refused(Locate(pack, offsets(&[1])));
    bench.done(Attach(cancelled));
    bench.done(Locate(pack, offsets(&[1])));
    let since = bench.done(begin);
    bench.refused(EndMove(cancelled));
    bench.done(EndMove(since));
    bench.refused(Locate(pack, offsets(&[2])));
    let tier = bench.tier();
    assert_eq!((tier.id, tier.is_moving(), tier.queued.blocks, tier.address), (8, false, 1, address));
}

#[test]
fn the_queue_has_old_and_new_blocks_once_and_in_the_order_of_their_puts() {
    let mut bench = Bench::new();
    bench.basic([put(9), put(4), put(2), put(6)]);
    let queue = bench.catalog.reader().contents(None, None).unwrap().value;
    assert_eq!(queue.iter().map(|block| block.name).collect::<Vec<_>>(), [1, 2, 9, 4, 6].map(name));
    assert_eq!(bench.tier().queued, BlockTotals { blocks: 5, bytes: 522 });
}

#[test]
fn only_an_open_pack_takes_blocks_and_no_location_revives_or_outlives_a_row() {
    let mut bench = Bench::new();
    let pack = bench.open_pack(&[1, 2]);
    bench.basic([delete(2)]);
    bench.done(Locate(pack, offsets(&[1, 2])));
    assert_eq!((bench.catalog.state().blocks, bench.needed(2)), (1, None));
    bench.done(Seal(pack));
    bench.basic([delete(1), put(1), put(2)]);
    bench.refused(Locate(pack, offsets(&[1, 2])));
    bench.refused(Locate(CommandPosition(1), offsets(&[1, 2])));
    assert!(matches!(bench.catalog.reader().location(&name(1)).unwrap().value, Some(TierLocation::Queued { .. })));
}

#[test]
fn a_put_raises_the_needed_entry_a_repack_keeps_it_and_damage_forbids_eviction() {
    let mut bench = Bench::new();
    let first = bench.pack(&[1, 2]);
    bench.basic([put(1)]);
    let needed = [Some(bench.log.position.index), Some(first.index().next())];
    let second = bench.pack(&[1, 2]);
    assert_eq!([bench.needed(1), bench.needed(2)], needed);
    bench.done(MarkDamaged(second));
    assert_eq!((bench.needed(1), bench.tier().damaged_packs), (None, 1));
    let rows = exported(&bench.catalog).1.concat();
    assert!(rows.iter().all(|row| is_left_in_bucket(&row.block_refs) && !is_safe_in_bucket(&row.block_refs)));
    bench.pack(&[1, 2]);
    assert_eq!((bench.needed(1), bench.tier().damaged_packs), (needed[0], 0));
}

#[test]
fn a_pack_is_condemned_only_without_live_blocks_and_checkpoints() {
    let mut bench = Bench::new();
    let open = bench.open_pack(&[1]);
    let pack = bench.pack(&[1]);
    bench.refused(Condemn(open, 0));
    bench.refused(Condemn(pack, 0));
    let old = bench.checkpoint();
    bench.basic([delete(1)]);
    let later = bench.pack(&[2]);
    bench.basic([delete(2)]);
    bench.done(Condemn(later, 0));
    bench.refused(Forget(pack));
    bench.refused(DropCheckpoint(old));
    bench.checkpoint();
    bench.done(DropCheckpoint(old));
    bench.refused(Condemn(pack, 0));
    bench.done(ForgetCheckpoint(old));
    bench.done(Condemn(pack, 0));
    bench.done(Forget(pack));
    assert_eq!(bench.tier().packs, 2);
}

#[test]
fn no_checkpoint_holds_the_pack_of_a_failed_upload() {
    let mut bench = Bench::new();
    let failed = bench.open_pack(&[1]);
    bench.checkpoint();
    bench.done(Seal(failed));
    bench.done(Condemn(failed, 0));
}

#[test]
fn a_dropped_checkpoint_is_never_completed_and_times_of_checkpoints_grow() {
    let mut bench = Bench::new();
    let begun = bench.done(BeginCheckpoint(300));
    bench.refused(PublishCheckpoint(begun));
    bench.done(DropCheckpoint(begun));
    bench.refused(CompleteCheckpoint(begun, begun));
    bench.done(BeginCheckpoint(5));
    assert_eq!(bench.tier().checkpoints.iter().map(|it| it.time).collect::<Vec<_>>(), [300, 301]);
}

#[test]
fn a_purge_takes_packs_with_earlier_deletes_and_refuses_uploads_of_earlier_states() {
    let mut bench = Bench::new();
    bench.basic([put(4)]);
    let hit = bench.pack(&[1]);
    let whole = bench.pack(&[2]);
    let seen = CommandPosition::end_of(bench.log.position.index);
    bench.basic([delete(1), delete(4)]);
    let late = bench.done(reserve(&[4], seen));
    bench.done(WantPurge);
    bench.refused(reserve(&[4], seen));
    bench.done(Seal(late));
    bench.basic([delete(2)]);
    let purges = |pack| bench.tier().purges(&bench.catalog.reader().pack(pack).unwrap().value.unwrap());
    assert_eq!([hit, late, whole].map(purges), [true, true, false]);
}

#[test]
fn a_forced_recovery_begins_an_epoch_and_stops_evictions_until_a_survey() {
    let mut bench = Bench::new();
    bench.pack(&[1]);
    let members = || EntryKind::Membership(Box::default());
    bench.catalog.apply_one(&bench.log.entry(members(), Bytes::new())).unwrap();
    assert!(bench.tier().owns(ClusterHistoryEpoch(0)), "a leader's change of members is no recovery");
    bench.log.position.term.0 += 1;
    bench.catalog.apply_one(&bench.log.entry(members(), Bytes::new())).unwrap();
    assert!(!bench.tier().owns(ClusterHistoryEpoch(0)) && bench.needed(1).is_none());
    bench.refused(Surveyed(ClusterHistoryEpoch(0)));
    bench.refused(WantPurge);
    bench.done(Surveyed(bench.tier().epoch));
    assert_eq!(bench.needed(1), None, "the other history may remove the pack");
    bench.done(Adopt);
    assert!(bench.tier().owns(ClusterHistoryEpoch(0)) && bench.needed(1).is_some());
}

#[test]
fn a_detachment_ends_evictions_and_only_its_own_responses_end_it() {
    let mut bench = Bench::new();
    let open = bench.open_pack(&[2]);
    bench.pack(&[1]);
    bench.refused(Detach(bench.tier().since));
    bench.refused(Propose(Label::default()));
    let first = bench.done(BeginDetach);
    assert_eq!(bench.needed(1), None);
    assert!(exported(&bench.catalog).1.concat().iter().all(|row| !is_safe_in_bucket(&row.block_refs)));
    bench.refused(Locate(open, offsets(&[2])));
    bench.done(Attach(first));
    let second = bench.done(BeginDetach);
    bench.refused(Report(first, Report { node: NodeId(1), is_ready: true, trouble: None }));
    bench.refused(Detach(first));
    bench.catalog.apply_one(&bench.log.entry(EntryKind::Membership(Box::default()), Bytes::new())).unwrap();
    bench.refused(Detach(second));
    bench.done(Detach(bench.tier().since));
    let reader = bench.catalog.reader();
    assert_eq!(
        (reader.located(&name(1)).unwrap(), reader.packs(CommandPosition::ZERO, 9).unwrap()),
        (None, Vec::new())
    );
    assert_eq!(reader.contents(None, None).unwrap().value, []);
}

#[test]
fn a_snapshot_in_the_other_slot_keeps_the_copies_that_it_needs() {
    let mut behind = Bench::new();
    let mut ahead = Bench::new();
    behind.pack(&[1, 2]);
    ahead.pack(&[1, 2]);
    ahead.basic([delete(1), put(1)]);
    let (manifest, chunks) = exported(&ahead.catalog);
    assert_eq!(chunks.concat().iter().filter(|row| is_left_in_bucket(&row.block_refs)).count(), 1);
    let mut importer = behind.catalog.importer();
    import(&mut importer, &chunks);
    assert_eq!((behind.needed(1), behind.needed(2).is_some()), (None, true));
    let records = super::history::pin_records(&ahead.catalog);
    assert_eq!(ahead.catalog.reader().export().unwrap().pin_records().unwrap(), records.len() as u64);
    for record in records.chunks(1) {
        assert!(matches!(importer.seal(&manifest), Err(SnapshotImportError::PinTotals)));
        importer.put_pins(record).unwrap();
    }
    importer.seal(&manifest).unwrap();
}

#[test]
fn a_dump_has_no_trace_of_the_bucket() {
    let mut bench = Bench::new();
    bench.pack(&[1]);
    let reader = bench.catalog.reader();
    let pages: Vec<DumpPage> = reader.export().unwrap().dump().collect::<Result<_, _>>().unwrap();
    assert!(pages.iter().flat_map(DumpPage::rows).all(|row| row.block_refs.is_empty()));
    assert!(pages.iter().all(|page| !hex(&page.encode()).contains(&hex(b"s3://b"))));
}

#[test]
fn commands_and_records_are_read_and_written_as_ever() {
    let stamp = CommandPosition(300);
    let report = Report { node: NodeId(2), is_ready: true, trouble: Label::new("t").ok() };
    let commands = [
        Propose(Label::new("s3://b").unwrap()),
        Report(stamp, report.clone()),
        Attach(stamp),
        BeginDetach,
        Detach(stamp),
        Enqueue(Names::new(vec![name(1)]).unwrap(), BackfillProgress::Through(name(1))),
        reserve(&[1], stamp),
        Locate(stamp, offsets(&[1])),
        Seal(stamp),
        MarkDamaged(stamp),
        MarkChecked(stamp, 5),
        Condemn(stamp, 5),
        Forget(stamp),
        WantCheckpoint,
        BeginCheckpoint(5),
        CompleteCheckpoint(stamp, CommandPosition(5)),
        PublishCheckpoint(stamp),
        DropCheckpoint(stamp),
        ForgetCheckpoint(stamp),
        WantPurge,
        EndPurge(stamp),
        Surveyed(ClusterHistoryEpoch(5)),
        Adopt,
    ]
    .map(cold);
    let mut bench = Bench::new();
    bench.pack(&[1]);
    bench.checkpoint();
    bench.done(Report(bench.tier().since, report));
    let refs_records = exported(&bench.catalog).1.concat().into_iter().map(|row| hex(&row.block_refs));
    let found: Vec<String> = refs_records.chain(lines(&bench.table)).collect();
    let golden: Vec<&str> = include_str!("golden/bucket.v6.hex").lines().collect();
    assert_eq!(found, golden[1..]);
    check_batch(golden[0], &commands.map(Request::from));
    assert_eq!(open(&bench.table).reader().tier().unwrap().value, Some(bench.tier()));
}

#[test]
fn a_block_that_is_located_before_the_backfill_is_never_queued() {
    let table = MemoryTable::new();
    let mut bench = Bench { catalog: open(&table), table, log: Log::new() };
    bench.basic([put(1), put(2)]);
    let since = bench.done(Propose(Label::new("s3://b").unwrap()));
    bench.done(Attach(since));
    bench.pack(&[1]);
    let names = [1, 2, 3].map(name);
    bench.done(Enqueue(Names::new(names.to_vec()).unwrap(), BackfillProgress::Done));
    let tier = bench.tier();
    let reader = bench.catalog.reader();
    let locations = reader.locations(&names).unwrap();
    assert!(
        matches!(locations[..], [Some(TierLocation::Packed { .. }), Some(TierLocation::Queued { .. }), None]),
        "{locations:?}"
    );
    assert_eq!((tier.packed.blocks, tier.queued.blocks, reader.underflows()), (1, 1, 0));
}
