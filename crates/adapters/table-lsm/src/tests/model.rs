//! The table behaves like a `MemoryTable`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use blockraft_table::suite::{self, Directory, PowerCutSupport};
use blockraft_table::{Change, KeyRange, MemoryTable, Table, View, WriteBatch};
use blockraft_test_inputs::{replay_hint, rounds, seeds};
use parking_lot::Mutex;

use crate::tests::disk::{Disk, SMALL};
use crate::tests::inputs::{ALL, Random, content, finish_compactions, save, sets};

#[test]
fn the_suite_passes_with_power_cuts() {
    struct Rig(Mutex<Disk>);

    impl Directory for Rig {
        fn open(&self) -> Box<dyn Table> {
            Box::new(self.0.lock().table_with(SMALL).unwrap())
        }

        fn cut_power(&self) -> PowerCutSupport {
            let mut disk = self.0.lock();
            *disk = disk.after_power_cut(&mut Random::new(0));
            PowerCutSupport::Done
        }
    }

    suite::run(&|| Box::new(Rig(Mutex::default()))).unwrap();
}

#[test]
fn views_match_the_model_across_flushes_compactions_and_reopenings() {
    for seed in seeds(0..rounds(8, 200)) {
        let mut random = Random::new(seed);
        let disk = Disk::default();
        let model = MemoryTable::new();
        for _ in 0..3 {
            // Odd seeds also flush and compact in the background.
            let table = if seed % 2 == 0 { disk.table() } else { disk.table_with(SMALL) }.unwrap();
            let mut views = vec![(table.view(), snapshot(&model))];
            for _ in 0..200 {
                match random.below(20) {
                    0..9 => {
                        let batch = random.batch();
                        table.write(batch.clone()).and_then(|()| model.write(batch)).unwrap();
                    }
                    9..14 => drop(table.tree.flush().unwrap()),
                    14..18 => drop(table.tree.compact()),
                    18 => views.push((table.view(), snapshot(&model))),
                    _ => table.tree.request_full_compaction(),
                }
                if views.len() > 3 {
                    views.remove(random.below(3));
                }
                let (view, old_model) = &views[random.below(views.len())];
                assert!(agree(&**view, &*old_model.view(), &mut random), "{}", replay_hint(seed));
                assert!(agree(&*table.view(), &*model.view(), &mut random), "{}", replay_hint(seed));
            }
            assert!(content(&table).unwrap() == content(&model).unwrap(), "{}", replay_hint(seed));
            table.flush().unwrap();
        }
    }
}

#[test]
fn the_comparison_notices_a_lost_batch() {
    let mut random = Random::new(0);
    let model = MemoryTable::new();
    model.write(sets(0..100, 1)).unwrap();
    let table = Disk::default().table().unwrap();
    assert!(!(0..100).all(|_| agree(&*table.view(), &*model.view(), &mut random)));
}

#[test]
fn keys_of_megabytes_keep_their_order() {
    let long = vec![7; 1 << 20];
    let keys = [vec![], vec![7], long.clone(), [&long[..], &[0]].concat(), [&long[..], &[9]].concat(), vec![8]];
    let disk = Disk::default();
    let table = disk.table().unwrap();
    for key in keys.iter().rev() {
        save(&table, WriteBatch { changes: vec![Change::Set { key: key.clone(), value: vec![1] }] });
    }
    finish_compactions(&table);
    drop(table);
    let table = disk.table().unwrap();
    assert!(content(&table).unwrap().iter().map(|(key, _)| key).eq(&keys));
    assert!(keys.iter().all(|key| table.get(key).unwrap().is_some()));
    assert_eq!(table.get(&long[1..]).unwrap(), None);
}

#[test]
fn concurrent_writers_and_flushes_lose_nothing_and_show_whole_batches() {
    let disk = Disk::default();
    let table = disk.table_with(SMALL).unwrap();
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let writers = [0, 5000].map(|first| {
            let table = &table;
            scope.spawn(move || (first..first + 5000).step_by(50).try_for_each(|at| table.write(sets(at..at + 50, 40))))
        });
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                table.flush().unwrap();
                assert_eq!(content(&table).unwrap().len() % 50, 0);
            }
        });
        let results = writers.map(thread::ScopedJoinHandle::join);
        is_done.store(true, Ordering::Relaxed);
        results.into_iter().for_each(|result| result.unwrap().unwrap());
    });
    table.flush().unwrap();
    drop(table);
    let disk = disk.after_power_cut(&mut Random::new(0));
    assert_eq!(content(&disk.table().unwrap()).unwrap().len(), 10_000);
}

fn snapshot(model: &MemoryTable) -> MemoryTable {
    let changes =
        model.view().scan(ALL, usize::MAX).unwrap().into_iter().map(|(key, value)| Change::Set { key, value });
    let copy = MemoryTable::new();
    copy.write(WriteBatch { changes: changes.collect() }).unwrap();
    copy
}

/// Compares some look-ups and one scan.
fn agree(view: &dyn View, model: &dyn View, random: &mut Random) -> bool {
    let keys = [(); 6].map(|()| random.key());
    let range = KeyRange { first: &keys[0], end: &keys[1] };
    let limit = random.below(60);
    keys.iter().all(|key| view.get(key).unwrap() == model.get(key).unwrap())
        && view.scan(range, limit).unwrap() == model.scan(range, limit).unwrap()
}
