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
