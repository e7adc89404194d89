use super::*;

#[test]
fn a_lock_ends_with_its_value_even_if_a_child_process_got_a_copy_of_the_file() {
    let dir = tempfile::tempdir().expect("a folder");
    let disk = DirectoryDisk::open(dir.path()).expect("nobody has it");
    let copy = disk.lock.try_clone().expect("what a fork does");
    drop(disk);
    DirectoryDisk::open(dir.path()).expect("the lock ended with the value");
    drop(copy);
}

#[test]
fn a_stream_of_long_and_short_writes_is_read_back_from_a_new_handle() {
    let dir = tempfile::tempdir().expect("a folder");
    let disk = DirectoryDisk::open(dir.path()).expect("nobody has it");
    let file = disk.create("stream").expect("a new name");
    let mut written = Vec::new();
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

/// The write calls of this thread so far.
#[cfg(target_os = "linux")]
fn write_calls() -> u64 {
    let counters = fs::read_to_string("/proc/thread-self/io").expect("the kernel counts I/O");
    counters.lines().find_map(|line| line.strip_prefix("syscw: ")?.parse().ok()).expect("a count of writes")
}

#[cfg(target_os = "linux")]
#[test]
fn a_batch_takes_one_write_call_per_1024_parts() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = DirectoryDisk::open(directory.path()).expect("unlocked").create("batch").expect("a new name");
    for (count, calls) in [(32_u32, 1), (2_500, 3)] {
        let numbers: Vec<[u8; 4]> = (0..count).map(u32::to_le_bytes).collect();
        let parts: Vec<&[u8]> = numbers.iter().map(<[u8; 4]>::as_slice).collect();
        let before = write_calls();
        file.write_parts_at(&parts, 7).expect("free space");
        assert_eq!(write_calls() - before, calls);
        assert_eq!(file.read_to_vec_at(1 << 20, 7).expect("a healthy disk"), parts.concat());
    }
}

#[test]
fn short_writes_continue_at_the_next_byte() {
    let parts: [&[u8]; 5] = [b"", b"first", b"", b"second", b"3"];
    for bytes_max in 1..=12 {
        let mut written = Vec::new();
        let end = write_all(&parts, 100, |slices, offset| {
            let before = written.len();
            assert_eq!(offset, 100 + before as u64);
            written.extend(slices.iter().flat_map(|slice| slice.iter().copied()).take(bytes_max));
            Ok(written.len() - before)
        });
        assert_eq!((end.expect("written"), written), (112, parts.concat()));
    }
    assert_eq!(write_all(&parts, 0, |_, _| Ok(0)).expect_err("no progress").kind(), io::ErrorKind::WriteZero);
}

#[test]
fn a_read_into_a_new_buffer_ends_at_its_length_or_with_the_file() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = DirectoryDisk::open(directory.path()).expect("unlocked").create("digits").expect("a new name");
    file.write_at(b"0123456789", 0).expect("free space");
    for (length, offset, expected) in [(0, 0, ""), (3, 2, "234"), (9, 8, "89"), (1, 11, "")] {
        assert_eq!(file.read_to_vec_at(length, offset).expect("a healthy disk"), expected.as_bytes());
    }
}
