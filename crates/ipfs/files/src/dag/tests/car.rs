use blockraft_blocks::block::BlockVerifyError;
use blockraft_blocks::{Block, Cid, Codec, HashCode};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::dag::car::{
    CarDecoder, CarEncoder, CarError, CarHeader, CarItem, CarOptions, CarPadding, CarPart, CarProblem, CarSection,
    CarVersion, verify_sections,
};

const V1: &[u8] = include_bytes!("../../../golden/carv1-basic.car");
const V2: &[u8] = include_bytes!("../../../golden/carv2-basic.car");

/// Reads `file` in pieces that end at `cuts`.
fn read(file: &[u8], cuts: &[usize], options: CarOptions) -> Result<Vec<CarItem>, CarError> {
    let mut decoder = CarDecoder::new(options);
    let mut items = Vec::new();
    let mut cuts: Vec<usize> = cuts.iter().map(|cut| cut % (file.len() + 1)).chain([0, file.len()]).collect();
    cuts.sort_unstable();
    for piece in cuts.windows(2) {
        decoder.push(file[piece[0]..piece[1]].to_vec());
        while let Some(item) = decoder.next_item()? {
            items.push(item);
        }
    }
    decoder.finish().map(|()| items)
}

fn error(file: &[u8]) -> CarError {
    let whole = read(file, &[], CarOptions::default()).unwrap_err();
    let bytewise: Vec<usize> = (0..file.len()).collect();
    assert_eq!(read(file, &bytewise, CarOptions::default()), Err(whole.clone()));
    whole
}

fn header(roots: &[Cid]) -> Vec<u8> {
    CarEncoder::begin(roots).1.to_vec()
}

fn raw(bytes: &[u8]) -> (Cid, Block) {
    let block = Block::hash(HashCode::default(), bytes.to_vec());
    (block.cid(Codec::RAW), block)
}

fn file(blocks: &[(Cid, Block)]) -> Vec<u8> {
    let roots: Vec<Cid> = blocks.iter().take(1).map(|(cid, _)| cid.clone()).collect();
    let (mut encoder, header) = CarEncoder::begin(&roots);
    let mut file = header.to_vec();
    for (cid, block) in blocks {
        assert_eq!(encoder.offset(), file.len() as u64);
        file.extend(encoder.section(cid, block.bytes().clone()).concat());
    }
    file
}

/// Version 2 around `data`: `gap` bytes in front, an index behind.
fn framed(data: &[u8], gap: usize) -> Vec<u8> {
    let start = 51 + gap as u64;
    let frame = [start, data.len() as u64, start + data.len() as u64].map(u64::to_le_bytes).concat();
    [b"\x0a\xa1gversion\x02".as_slice(), &[0; 16], &frame, &vec![0xee; gap], data, b"\x81\x08an index"].concat()
}

fn sections(items: &[CarItem]) -> Vec<CarSection> {
    let section = |item: &CarItem| match item {
        CarItem::Header(_) => None,
        CarItem::Section(section) => Some(section.clone()),
    };
    items.iter().filter_map(section).collect()
}

#[test]
fn the_specifications_files_are_read() {
    let items = read(V1, &[], CarOptions::default()).unwrap();
    let roots = [
        "bafyreihyrpefhacm6kkp4ql6j6udakdit7g3dmkzfriqfykhjw6cad5lrm",
        "bafyreidj5idub6mapiupjwjsyyxhyhedxycv4vihfsicm2vt46o7morwlm",
    ];
    let roots = roots.map(|root| root.parse().unwrap()).to_vec();
    assert_eq!(items[0], CarItem::Header(CarHeader { version: CarVersion::V1, roots }));
    let blocks = sections(&items);
    assert_eq!(
        blocks.iter().map(|section| section.offset).collect::<Vec<_>>(),
        [100, 192, 325, 366, 496, 537, 619, 660]
    );
    let verified = verify_sections(blocks).unwrap();
    assert_eq!(verified.len(), 8);
    assert_eq!(file_of(&items), V1);

    let items = read(V2, &[], CarOptions::default()).unwrap();
    let CarItem::Header(header) = &items[0] else { panic!("no header") };
    assert_eq!(header.version, CarVersion::V2);
    assert_eq!(header.roots, ["QmfEoLyB5NndqeKieExd1rtJzTduQUPEV8TwAYcUiy3H5Z".parse().unwrap()]);
    assert_eq!(sections(&items)[0].offset, 108);
    assert_eq!(verify_sections(sections(&items)).unwrap().len(), 5);
}

/// What the encoder makes of what the decoder read.
fn file_of(items: &[CarItem]) -> Vec<u8> {
    let CarItem::Header(header) = &items[0] else { panic!("no header") };
    let (mut encoder, mut bytes) = {
        let (encoder, header) = CarEncoder::begin(&header.roots);
        (encoder, header.to_vec())
    };
    for CarSection { cid, bytes: block, .. } in sections(items) {
        bytes.extend(encoder.section(&cid, block).concat());
    }
    bytes
}

proptest! {
    #[test]
    fn blocks_come_back_however_the_file_is_cut(
        blocks in vec(vec(any::<u8>(), 0..300), 0..12),
        cuts in vec(any::<usize>(), 0..30),
        gap in 0..100usize,
    ) {
        let blocks: Vec<_> = blocks.iter().map(|bytes| raw(bytes)).collect();
        let file = file(&blocks);
        let items = read(&file, &cuts, CarOptions::default()).unwrap();
        prop_assert_eq!(verify_sections(sections(&items)).unwrap(), blocks.clone());
        let items = read(&framed(&file, gap), &cuts, CarOptions::default()).unwrap();
        prop_assert_eq!(verify_sections(sections(&items)).unwrap(), blocks);
    }

    #[test]
    fn a_file_cut_short_says_where_it_ends(length in 0..V1.len()) {
        match read(&V1[..length], &[], CarOptions::default()) {
            // Version 1 may end behind any section.
            Ok(items) => prop_assert_eq!(file_of(&items), &V1[..length]),
            Err(error) => {
                prop_assert_eq!(error.offset, length as u64);
                let is_truncated = matches!(error.problem, CarProblem::Truncated { .. });
                prop_assert!(is_truncated);
            }
        }
        // Version 2 says where the data ends, and nothing is missing behind.
        let cut = read(&V2[..length], &[], CarOptions::default());
        prop_assert_eq!(cut.is_ok(), length >= 0x1c0 + 51, "{:?}", cut);
    }

    #[test]
    fn damaged_files_give_items_or_an_error(position in 0..V1.len(), byte in any::<u8>()) {
        for file in [V1, V2] {
            let mut file = file.to_vec();
            file[position] = byte;
            if let Ok(items) = read(&file, &[], CarOptions::default()) {
                prop_assert!(items.len() <= 9);
            }
        }
    }
}

#[test]
fn sections_within_a_piece_are_slices() {
    let file = bytes::Bytes::from(file(&[raw(b"one"), raw(b"two")]));
    let mut decoder = CarDecoder::new(CarOptions::default());
    decoder.push(file.clone());
    decoder.next_item().unwrap();
    while let Some(CarItem::Section(section)) = decoder.next_item().unwrap() {
        assert!(file.as_ptr_range().contains(&section.bytes.as_ptr()));
    }
}

#[test]
fn each_error_has_its_position() {
    let head = header(&[]);
    let start = head.len() as u64;
    let with = |section: &[u8]| error(&[&head, section].concat());
    let at = |offset, problem| CarError { offset, problem };
    let length = |of| CarProblem::Length { of };

    assert_eq!(error(b""), at(0, CarProblem::Truncated { inside: CarPart::Header }));
    assert_eq!(error(&[0xff; 20]), at(0, length(CarPart::Header)));
    assert_eq!(error(b"\x81\0"), at(0, length(CarPart::Header)));
    let bytes_max = 1 << 20;
    assert_eq!(
        error(b"\xff\xff\xff\xff\x0f"),
        at(0, CarProblem::HeaderTooLong { bytes: u64::from(u32::MAX), bytes_max })
    );
    assert!(matches!(error(b"\x02\xff\xff"), CarError { offset: 0, problem: CarProblem::Header(_) }));
    assert_eq!(error(b"\x01\xa0"), at(0, CarProblem::HeaderLacks { lacking: "a version" }));
    assert_eq!(error(b"\x0a\xa1gversion\x01"), at(0, CarProblem::HeaderLacks { lacking: "a list of roots" }));
    assert_eq!(error(b"\x0a\xa1gversion\x03"), at(0, CarProblem::Version { version: 3 }));

    assert_eq!(with(b"\0"), at(start, CarProblem::EmptySection));
    assert_eq!(with(b"\xff\xff\xff\xff\x0f"), {
        at(start, CarProblem::SectionTooLong { bytes: u64::from(u32::MAX), bytes_max: (2 << 20) + 256 })
    });
    assert_eq!(with(b"\x80"), at(start + 1, CarProblem::Truncated { inside: CarPart::Section }));
    assert_eq!(with(b"\x05\x01"), at(start + 2, CarProblem::Truncated { inside: CarPart::Section }));
    assert!(matches!(with(b"\x02\x01\x55"), CarError { offset, problem: CarProblem::Cid(_) } if offset == start));
    assert!(
        matches!(with(b"\x04\x02\x55\x12\x20"), CarError { offset, problem: CarProblem::Cid(_) } if offset == start)
    );
    let text = with(b"\0").to_string();
    assert_eq!(text, format!("byte {start} of the CAR file: {}", CarProblem::EmptySection));
}

#[test]
fn the_frame_of_version_2_has_to_fit() {
    let data = file(&[raw(b"one")]);
    let mut file = framed(&data, 0);
    file[35] -= 1;
    let end = (51 + data.len() - 1) as u64;
    assert_eq!(error(&file), CarError { offset: end, problem: CarProblem::Truncated { inside: CarPart::Section } });
    file[35] = 0;
    assert_eq!(error(&file), CarError { offset: 11, problem: CarProblem::Frame { start: 51, size: 0 } });
    let inner = framed(&framed(&data, 0), 0);
    assert_eq!(error(&inner), CarError { offset: 51, problem: CarProblem::Version { version: 2 } });
    let unfinished = framed(&data, 9);
    assert_eq!(
        error(&unfinished[..55]),
        CarError { offset: 55, problem: CarProblem::Truncated { inside: CarPart::Gap } }
    );
}

#[test]
fn padding_is_zeros_to_the_end_if_accepted() {
    let options = CarOptions { padding: CarPadding::Accepted, ..CarOptions::default() };
    let mut padded = [file(&[raw(b"one")]), vec![0; 100]].concat();
    assert_eq!(sections(&read(&padded, &[], options).unwrap()).len(), 1);
    assert_eq!(sections(&read(&framed(&padded, 3), &[200], options).unwrap()).len(), 1);
    let offset = padded.len() as u64;
    padded.push(1);
    assert_eq!(read(&padded, &[], options), Err(CarError { offset, problem: CarProblem::BehindPadding }));
}

#[test]
fn identity_cids_are_checked_and_left_out() {
    let cid = Cid::from_bytes(b"\x01\x55\0\x02hi").unwrap();
    let section = |bytes: &'static [u8], offset| CarSection { cid: cid.clone(), bytes: bytes.into(), offset };
    let (mut encoder, header) = CarEncoder::begin(std::slice::from_ref(&cid));
    let file = [header.to_vec(), encoder.section(&cid, "hi".into()).concat()].concat();
    let read = sections(&read(&file, &[], CarOptions::default()).unwrap());
    assert_eq!(read, [section(b"hi", header.len() as u64)]);
    assert_eq!(verify_sections(read), Ok(Vec::new()));
    assert_eq!(verify_sections(vec![section(b"ho", 7)]).unwrap_err().source, BlockVerifyError::InlineMismatch);
}

#[test]
fn wrong_bytes_are_found_with_their_position() {
    let mut file = file(&[raw(b"one"), raw(b"two"), raw(b"six")]);
    let position = file.len() - 41;
    file[position] ^= 1;
    let error = verify_sections(sections(&read(&file, &[], CarOptions::default()).unwrap())).unwrap_err();
    assert_eq!((error.offset, *error.cid), ((file.len() - 80) as u64, raw(b"two").0));
}

#[test]
fn a_file_does_not_end_before_the_last_item_came_out() {
    let mut decoder = CarDecoder::new(CarOptions::default());
    decoder.push(file(&[raw(b"one")]));
    assert!(matches!(decoder.next_item(), Ok(Some(CarItem::Header(_)))));
    let offset = decoder.offset();
    assert_eq!(decoder.finish(), Err(CarError { offset, problem: CarProblem::Unread }));
}
