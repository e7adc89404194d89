use std::io::Read;

use rustix::io::Errno;

use super::*;

const PAGE: usize = 4096;

/// Bytes whose period is no power of two, so that a shift by pages shows.
fn pattern(length: usize) -> Vec<u8> {
    (0..=250).collect::<Vec<u8>>().repeat(length / 251 + 1).split_at(length).0.to_vec()
}

/// Asks the file system without using `reopen`.
#[cfg(target_os = "linux")]
fn support_of_temporary_files() -> Support {
    use rustix::fs::{Mode, OFlags};

    let file = tempfile::NamedTempFile::new().unwrap();
    let opened = rustix::fs::open(file.path(), OFlags::WRONLY | OFlags::DIRECT, Mode::empty());
    if opened.is_ok() { Support::Available } else { Support::Refused }
}

#[cfg(not(target_os = "linux"))]
fn support_of_temporary_files() -> Support {
    Support::Refused
}

/// A handle whose writes fail.
struct Failing(Errno);

impl FileExt for Failing {
    fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
        Err(self.0.into())
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        Err(self.0.into())
    }
}

#[test]
fn a_refusal_leads_through_the_cache_but_a_failure_of_the_disk_does_not() {
    let bytes = pattern(300_007);
    for (direct, expected) in [
        (Ok(&Failing(Errno::INVAL)), Ok(Support::Refused)),
        (Err(Errno::NOENT.into()), Ok(Support::Refused)),
        (Err(Errno::MFILE.into()), Ok(Support::TooManyFiles)),
        (Ok(&Failing(Errno::IO)), Err(Some(Errno::IO))),
    ] {
        let (mut file, mut read) = (tempfile::tempfile().unwrap(), Vec::new());
        let support = write_with(&file, direct, &mut Vec::new(), &[&bytes], 0);
        assert_eq!(support.map_err(|error| Errno::from_io_error(&error)), expected);
        file.read_to_end(&mut read).unwrap();
        assert_eq!(read == bytes, expected.is_ok());
    }
}

#[test]
fn all_whole_pages_are_aligned_and_only_the_ends_are_partial() {
    let mut buffer = Vec::new();
    for offset in [0, 1, PAGE - 1, PAGE, 3 * PAGE + 8] {
        for length in [0, 1, PAGE - 1, PAGE, PAGE + 1, 5 * PAGE + 7, PIECE_BYTES_MAX, 2 * PIECE_BYTES_MAX + PAGE + 9] {
            let bytes = pattern(length);
            let parts: Vec<&[u8]> = bytes.chunks(length / 3 + 1).flat_map(|part| [part, &[]]).collect();
            let (mut written, mut whole_pages) = (Vec::new(), 0);
            let record = |bytes: &[u8], at: u64, pages| {
                let at = at as usize;
                assert_eq!(at, offset + written.len());
                if pages == Pages::Whole {
                    assert_eq!([bytes.as_ptr().addr() % PAGE, at % PAGE, bytes.len() % PAGE], [0; 3]);
                    assert!(bytes.len() <= PIECE_BYTES_MAX);
                    whole_pages += bytes.len() / PAGE;
                } else {
                    assert_eq!(at / PAGE, (at + bytes.len() - 1) / PAGE);
                }
                written.extend_from_slice(bytes);
                Ok(())
            };
            split(&mut buffer, &parts, offset as u64, PAGE, record).unwrap();
            assert!(written == bytes, "{length} bytes at {offset}");
            assert_eq!(whole_pages, ((offset + length) / PAGE).saturating_sub(offset.div_ceil(PAGE)));
        }
    }
}

#[test]
fn a_failed_write_is_the_last() {
    let mut calls = 0;
    let fail = |_: &[u8], _, _| {
        calls += 1;
        Err(io::ErrorKind::StorageFull.into())
    };
    let error = split(&mut Vec::new(), &[&pattern(3 * PAGE)], 1, PAGE, fail).unwrap_err();
    assert_eq!((error.kind(), calls), (io::ErrorKind::StorageFull, 1));
}

#[test]
fn cached_reads_between_the_writes_see_exactly_the_written_bytes() {
    // The file has no name, as after a removal.
    let mut file = tempfile::tempfile().unwrap();
    let bytes = pattern(3 << 20);
    let (mut direct, mut end) = (Direct::default(), 0);
    for piece in bytes.chunks(300_007) {
        let (first, second) = piece.split_at(48);
        assert_eq!(direct.write(&file, &[first, second], end as u64).unwrap(), support_of_temporary_files());
        end += piece.len();
        let mut last = [0; 100];
        file.read_exact_at(&mut last, end as u64 - 100).unwrap();
        assert_eq!(last, bytes[end - 100..end]);
        assert_eq!(file.metadata().unwrap().len(), end as u64);
    }
    let mut read = Vec::new();
    file.read_to_end(&mut read).unwrap();
    assert!(read == bytes);
}
