//! Increments over dumps, and the journal from which they are made.

use blockraft_table::memory::MemoryTable;
use blockraft_types::LogIndex;

use super::cold::cold;
use super::gradual::{dag, leaf, link, node, open_pin, pin_id, settle};
use super::history::{Log, delete, image, open, put};
use super::snapshot::install_from;
use crate::audit::AUDIT_ALARM;
use crate::catalog::Catalog;
use crate::commands::dag_command::DagCommand;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::pins::label::Label;
use crate::pins::pin::PinMode;
use crate::tiering::{
    CommandPosition, DumpMergeStep, DumpMerger, RestorePoint, RestorePointHistoryChange, TieringChange,
};
use crate::transfer::dump::{DumpImporter, DumpPage};
use crate::{ReferenceChange, ReferenceTarget};

struct Bench {
    table: MemoryTable,
    catalog: Catalog<MemoryTable>,
    log: Log,
}

impl Bench {
    /// A catalog with a journal, and with the blocks from 0 to `blocks`.
    fn new(blocks: u64) -> Self {
        let table = MemoryTable::new();
        let mut bench = Self { catalog: open(&table), table, log: Log::new() };
        for first in (0..blocks).step_by(100) {
            bench.catalog.apply_one(&bench.log.commands((first..first + 100).map(put))).unwrap();
        }
        let since = bench.change(TieringChange::Propose(Label::new("s3://b").unwrap())).unwrap();
        bench.change(TieringChange::Attach(since)).unwrap();
        bench.history(RestorePointHistoryChange::Keep).unwrap();
        bench
    }

    fn change(&mut self, change: TieringChange) -> Option<CommandPosition> {
        let outcome = dag(&mut self.catalog, &mut self.log, cold(change));
        if let DagOutcome::ColdDone { stamp } = outcome { Some(stamp) } else { None }
    }

    fn history(&mut self, change: RestorePointHistoryChange) -> Option<CommandPosition> {
        self.change(TieringChange::History(change))
    }

    fn checkpoint(&mut self, time: u64) -> CommandPosition {
        let begun = self.change(TieringChange::BeginCheckpoint(time)).unwrap();
        self.change(TieringChange::CompleteCheckpoint(begun, begun)).unwrap();
        self.change(TieringChange::PublishCheckpoint(begun)).unwrap();
        begun
    }

    fn index(&self) -> LogIndex {
        self.catalog.state().position.index
    }

    fn dump(&self) -> Vec<DumpPage> {
        self.catalog.reader().export().unwrap().dump().map(Result::unwrap).collect()
    }

    /// Adds an increment to the layers, and compares their merge with the dump.
    fn add_layer(&self, layers: &mut Vec<Vec<DumpPage>>) {
        let since = layers.last().unwrap()[0].state().unwrap().position.index;
        let stored = |page: Result<DumpPage, _>| DumpPage::decode(&Result::unwrap(page).encode()).unwrap();
        layers.push(self.catalog.reader().export().unwrap().increment(since).map(stored).collect());
        let mut sources: Vec<_> = layers.iter().map(|layer| layer.iter().cloned()).collect();
        let mut merge = DumpMerger::new(layers.len());
        let mut pages = Vec::new();
        loop {
            match merge.step().unwrap() {
                DumpMergeStep::Needs(layer) => merge.feed(sources[layer].next()).unwrap(),
                DumpMergeStep::Page(page) => pages.push(page),
                DumpMergeStep::End => break,
            }
        }
        assert!(pages == self.dump());
    }
}

#[test]
fn merged_layers_equal_the_dump_also_across_a_restart() {
    let mut bench = Bench::new(1_100);
    let mut layers = vec![bench.dump()];
    bench.add_layer(&mut layers);
    let commands = (2_000..2_040).map(put).chain([delete(7), link(node(1), (10..60).map(leaf))]);
    bench.catalog.apply_one(&bench.log.commands(commands)).unwrap();
    bench.add_layer(&mut layers);
    dag(&mut bench.catalog, &mut bench.log, open_pin(node(1), PinMode::Recursive, "a"));
    let pin = pin_id(bench.index().0, 0);
    settle(&mut bench.catalog, &mut bench.log, pin);
    bench.catalog = open(&bench.table);
    bench.add_layer(&mut layers);
    assert_eq!(bench.dump().last().unwrap().pins().unwrap().len(), 1);
    dag(&mut bench.catalog, &mut bench.log, DagCommand::ReleasePin { pin });
    settle(&mut bench.catalog, &mut bench.log, pin);
    bench.catalog.apply_one(&bench.log.commands([put(7), delete(1), delete(2_000)])).unwrap();
    bench.add_layer(&mut layers);

    let mut importer = DumpImporter::new(open(&MemoryTable::new()).importer());
    assert!(layers[2].iter().try_for_each(|page| importer.put(page)).is_err(), "an increment is no dump");
}

#[test]
fn an_increment_costs_the_change() {
    let mut bench = Bench::new(15_000);
    let mut layers = vec![bench.dump()];
    bench.catalog.apply_one(&bench.log.commands((20_000..20_100).map(put))).unwrap();
    bench.add_layer(&mut layers);
    let [dump, increment] = [0, 1].map(|layer| layers[layer].iter().map(|page| page.encode().len()).sum::<usize>());
    assert!(100 * increment <= dump, "{increment} of {dump}");
}

#[test]
fn the_journal_begins_at_the_newest_checkpoint_or_snapshot() {
    let mut bench = Bench::new(100);
    let mut other = Bench::new(100);
    let knows = |bench: &Bench, since| bench.catalog.reader().knows_changes(since).unwrap();
    let start = bench.index();
    bench.catalog.apply_one(&bench.log.commands([put(200)])).unwrap();
    assert!(knows(&bench, start) && !knows(&bench, LogIndex(1)));

    install_from(&mut other.catalog, &bench.catalog);
    let installed = other.index();
    let entry = bench.log.commands([put(201)]);
    bench.catalog.apply_one(&entry).unwrap();
    other.catalog.apply_one(&entry).unwrap();
    assert!(knows(&other, installed) && !knows(&other, start));
    assert!(other.catalog.reader().export().unwrap().increment(start).last().unwrap().is_err());
    assert_eq!(image(&other.catalog), image(&bench.catalog));

    let begun = bench.checkpoint(10);
    assert!(knows(&bench, begun.index()) && !knows(&bench, start));
}

/// A new leader, or the old one after a restart, may have applied the parent's last entry together with later ones.
#[test]
fn no_increment_begins_inside_a_batch() {
    let mut bench = Bench::new(0);
    let start = bench.index();
    let entries = [put(1), delete(1)].map(|command| bench.log.commands([command]));
    bench.catalog.apply(&entries, |_| None).unwrap();
    let knows = |since| bench.catalog.reader().knows_changes(since).unwrap();
    assert_eq!([start, start.next(), bench.index()].map(knows), [true, false, true]);
}

#[test]
fn bases_and_the_oldest_point_never_go_back_and_the_newest_point_stays() {
    use RestorePointHistoryChange::{Begin, Expire, Publish, Share};
    let mut bench = Bench::new(0);
    let checkpoint = bench.checkpoint(10);
    bench.history(Share(checkpoint, 10)).unwrap();
    assert_eq!(bench.history(Begin(20, 9)), None);
    let point = bench.history(Begin(20, 10)).unwrap();
    let expire = Expire(RestorePoint::new(point, 20, 10));
    for refused in [Share(checkpoint, 10), Publish(checkpoint), expire] {
        assert_eq!(bench.history(refused), None, "{refused:?}");
    }
    bench.history(Publish(point)).unwrap();
    bench.history(expire).unwrap();
    assert_eq!(bench.history(Expire(RestorePoint::new(checkpoint, 10, 10))), None);
}

#[test]
fn no_increment_reaches_across_the_start_or_the_end_of_an_alarm() {
    let mut bench = Bench::new(0);
    let set = ReferenceTarget::of_record(&()).ok();
    for name in [AUDIT_ALARM, "other"] {
        for (expected, target) in [(None, set.clone()), (set.clone(), None)] {
            let since = bench.index();
            let change = ReferenceChange { name: Label::new(name).unwrap(), expected, target };
            let outcome = dag(&mut bench.catalog, &mut bench.log, DagCommand::MoveReference(change));
            assert_eq!(outcome, DagOutcome::ReferenceMoved);
            assert_eq!(open(&bench.table).reader().knows_changes(since).unwrap(), name != AUDIT_ALARM);
        }
    }
}
