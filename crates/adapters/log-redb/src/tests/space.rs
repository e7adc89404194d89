//! Counts the bytes that entries take in the file, and the bytes that the log writes for them.

use std::mem;

use blockraft_log::LogStore;
use blockraft_test_inputs::sized;
use blockraft_types::LogIndex;

use super::disk::Disk;
use super::sample::{GROUP, after, append};

const BODIES: [usize; 5] = [4096 + 60, 130 << 10, (256 << 10) + 60, (768 << 10) + 200, (4 << 20) - 1000];

#[test]
fn entries_take_at_most_a_quarter_more_than_their_bodies() {
    for body in BODIES {
        let disk = Disk::new();
        let mut log = after(1, disk.fully_cached_log());
        let batch = vec![body; (512_usize << 10).div_ceil(body)];
        let batches = sized::<usize>(4 << 20, 16 << 20).div_ceil(body * batch.len());
        (0..batches).for_each(|_| append(&mut log, &batch));
        let limit = batches * batch.len() * body * 5 / 4;
        let (allocated, written) = {
            let file = disk.file();
            (file.pages.len() * 4096, file.bytes_written)
        };
        assert!(allocated <= limit && written <= limit, "{body}: {allocated} and {written} against {limit}");
    }
}

#[test]
fn the_space_of_compacted_pieces_is_reused() {
    let disk = Disk::new();
    let body = (256 << 10) + 60;
    let kept = 24_u64;
    let mut log = after(1, disk.fully_cached_log());
    for index in 1..=4 * kept {
        append(&mut log, &[body]);
        log.compact(GROUP, LogIndex(index.saturating_sub(kept - 1))).unwrap();
    }
    let allocated = disk.file().pages.len() * 4096;
    assert!(allocated <= kept as usize * body * 5 / 4, "{allocated}");
}

/// The driver compacts in steps of 4 MiB, so an append waits for one such step and for its own transaction.
#[test]
fn an_append_waits_for_few_bytes_besides_its_own() {
    let disk = Disk::new();
    let mut log = after(1, disk.fully_cached_log());
    append(&mut log, &[BODIES[2]; 20]);
    let take_counts = || {
        let mut file = disk.file();
        (mem::take(&mut file.bytes_written), mem::take(&mut file.syncs))
    };
    take_counts();
    log.compact(GROUP, LogIndex(16)).unwrap();
    let (written, syncs) = take_counts();
    assert!(written <= 192 << 10 && syncs == 1, "the compaction: {written} bytes, {syncs} syncs");
    for body in [100, BODIES[0], BODIES[2], 100] {
        append(&mut log, &[body]);
        let (written, syncs) = take_counts();
        assert!(written <= body + (64 << 10) && syncs == 1, "{body}: {written} bytes, {syncs} syncs");
    }
}

#[test]
fn a_small_append_writes_no_more_than_without_pieces() {
    let written = |has_pieces: bool, body: usize| {
        let disk = Disk::new();
        let mut log = after(1, disk.fully_cached_log());
        if !has_pieces {
            log.layout = |_, _, _| Vec::new();
        }
        (0..200).for_each(|_| append(&mut log, &[body]));
        disk.file().bytes_written
    };
    for body in [BODIES[0], 8192 + 60, 16_384 + 60] {
        let with = written(true, body);
        let without = written(false, body);
        assert!(with <= without, "{body}: {with} against {without}");
    }
}
