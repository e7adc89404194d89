use super::*;

#[test]
fn a_lock_ends_with_its_value_even_if_a_child_process_got_a_copy_of_the_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let disk = DirectoryDisk::open(folder.path()).expect("nobody has it");
    let copy = disk.lock.try_clone().expect("what a fork does");
    drop(disk);
    DirectoryDisk::open(folder.path()).expect("the lock ended with the value");
    drop(copy);
}

#[test]
fn a_stream_of_long_and_short_writes_is_read_back_from_a_new_handle() {
    let folder = tempfile::tempdir().expect("a folder");
    let disk = DirectoryDisk::open(folder.path()).expect("nobody has it");
    let (file, mut written) = (disk.create("stream").expect("a new name"), Vec::new());
    file.allocate(0, 8 << 20).ok();
    for (byte, length) in (1..).zip([5 << 20, 700_001, 72, 4096, 1 << 20, 100_003, 9 << 20, 8]) {
        let parts: [&[u8]; 3] = [&[0; 72], &vec![byte; length], &[0xff; 5]];
        file.write_parts_at(&parts, written.len() as u64).expect("room");
        file.start_writeback(written.len() as u64, length as u64);
        written.extend(parts.concat());
        if byte % 2 == 0 {
            file.sync_data().expect("a sound disk");
        }
    }
    let mut read = vec![1; written.len() + 1];
    let length = disk.open("stream").expect("created").read_at(&mut read, 0).expect("a sound disk");
    assert!(read[..length] == written);
}

/// `/dev/null` refuses direct writes, so the refusal shows which write was the first attempt.
#[test]
fn only_long_writes_and_whole_pages_within_a_stream_go_directly() {
    let (long, page) = (DIRECT_BYTES_MIN as usize, rustix::param::page_size());
    for (is_stream, length, is_tried) in
        [(false, long, false), (true, long - 1, false), (true, long + 1, true), (true, page, true)]
    {
        let file = RealFile::new(OpenOptions::new().write(true).open("/dev/null").expect("a device"));
        if is_stream {
            // The time lies ahead, so that the stream doesn't end on a slow machine.
            file.streaming.lock().written(0..64 << 20, Instant::now() + core::time::Duration::from_secs(3_600));
        }
        file.write_parts_at(&[&vec![1; length]], 0).expect("written through the cache");
        assert_eq!(!file.takes_direct_writes.load(Ordering::Relaxed), is_tried, "{length} bytes, stream: {is_stream}");
    }
}

#[test]
fn the_handle_for_direct_writes_lasts_until_the_seal_or_the_end_of_the_stream() {
    for is_sealed in [false, true] {
        let file = RealFile::new(tempfile::tempfile().expect("a file"));
        file.streaming.lock().written(0..64 << 20, Instant::now() + core::time::Duration::from_secs(3_600));
        file.write_parts_at(&[&vec![1; 1 << 20]], 0).expect("room");
        assert!(file.direct.lock().is_some());
        if is_sealed {
            file.truncate(1 << 20).expect("a sound disk");
        } else {
            *file.streaming.lock() = Streaming::default();
            file.write_parts_at(&[&[1]], 1 << 20).expect("room");
        }
        assert!(file.direct.lock().is_none(), "sealed: {is_sealed}");
    }
}
