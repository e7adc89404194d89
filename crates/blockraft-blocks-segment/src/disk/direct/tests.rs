use std::io::Read;

use super::*;

const PAGE: usize = 4096;

/// Bytes whose period is no power of two, so that a shift by pages shows.
fn pattern(length: usize) -> Vec<u8> {
    (0..=250).collect::<Vec<u8>>().repeat(length / 251 + 1).split_at(length).0.to_vec()
}

#[test]
fn all_whole_pages_are_aligned_and_only_the_ends_are_partial() {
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
            split(&parts, offset as u64, PAGE, record).unwrap();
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
    let error = split(&[&pattern(3 * PAGE)], 1, PAGE, fail).unwrap_err();
    assert_eq!((error.kind(), calls), (io::ErrorKind::StorageFull, 1));
}

#[test]
fn cached_reads_between_the_writes_see_exactly_the_written_bytes() {
    // The file has no name, as after a removal.
    let mut file = tempfile::tempfile().unwrap();
    let bytes = pattern(3 << 20);
    let mut end = 0;
    for piece in bytes.chunks(300_007) {
        let (first, second) = piece.split_at(48);
        write(&file, &[first, second], end as u64).unwrap();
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
