//! The memory for decoding CAR files and encoding leaves.
//!
//! A program of its own, since the memory of all threads is measured.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_files::dag::car::{CarDecoder, CarEncoder, CarItem, CarOptions};
use blockraft_files::dag::file::FileBuilder;
use blockraft_files::dag::profile::{LeafFormat, UnixFsProfile};
use peak_alloc::PeakAlloc;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// One test, so that nothing else allocates meanwhile.
#[test]
fn memory_stays_within_its_limits() {
    memory_does_not_grow_with_the_file();
    a_chunk_is_copied_into_its_leaf_only_once();
}

fn a_chunk_is_copied_into_its_leaf_only_once() {
    let chunk_bytes = 1 << 20;
    let mut builder =
        FileBuilder::new(UnixFsProfile { chunk_bytes, leaves: LeafFormat::DagPb, ..UnixFsProfile::default() });
    let batch = builder.cut(vec![7_u8; chunk_bytes]).pop().expect("a whole chunk");
    MEMORY.reset_peak_usage();
    let before = MEMORY.current_usage();
    drop(batch.hash());
    let peak = MEMORY.peak_usage() - before;
    assert!(peak.abs_diff(chunk_bytes) < 100_000, "{peak} bytes");
}

fn memory_does_not_grow_with_the_file() {
    let block = Block::hash(HashCode::default(), "tiny");
    let cid = block.cid(Codec::RAW);
    let (mut encoder, header) = CarEncoder::begin(std::slice::from_ref(&cid));
    let section = encoder.section(&cid, block.bytes().clone()).concat();
    // Not a multiple of a section's length, so that cuts fall everywhere.
    let many = section.repeat(1001);
    let pieces = many.chunks(many.len() / 7 + 1);

    MEMORY.reset_peak_usage();
    let before = MEMORY.current_usage();
    let mut decoder = CarDecoder::new(CarOptions::default());
    decoder.push(header);
    let mut sections = 0;
    for piece in pieces.cycle().take(7 * 1000) {
        decoder.push(piece.to_vec());
        while let Some(item) = decoder.next_item().expect("a valid file") {
            sections += usize::from(matches!(item, CarItem::Section(_)));
        }
    }
    assert_eq!(decoder.offset(), (54 + 1 + section.len() * sections) as u64 + 4);
    decoder.finish().expect("a complete file");
    assert_eq!(sections, 1_001_000);
    let peak = MEMORY.peak_usage() - before;
    assert!(peak < 100_000, "{peak} bytes");

    // An announced length costs nothing until a byte of the item arrives, and never more than the limit.
    MEMORY.reset_peak_usage();
    for announced in [&b"\xff\xff\x3f"[..], b"\xff\xff\xff\xff\xff\xff\xff\xff\x7f"] {
        let mut decoder = CarDecoder::new(CarOptions::default());
        decoder.push(announced.to_vec());
        assert!(decoder.next_item().is_ok_and(|item| item.is_none()) || decoder.finish().is_err());
    }
    let peak = MEMORY.peak_usage() - before;
    assert!(peak < 100_000, "{peak} bytes");
}
