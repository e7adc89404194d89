//! The header of a segment file: version, segment number and record magic.

use super::fields::FieldReader;

/// Eight random bytes at the beginning of each record of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RecordMagic(pub [u8; 8]);

/// The header of a segment file. The file stores two copies of it, in case one is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// Segments are numbered from 1 in the order of their creation, never reused.
    pub number: u64,
    /// The magic bytes with which each of the segment's records starts.
    pub mark: RecordMagic,
}

/// The result of decoding a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodedSegmentHeader {
    /// A header of the current version.
    Current(SegmentHeader),
    /// An intact header of a version we don't know.
    Newer {
        /// The format version found in the header.
        version: u16,
    },
    /// Neither copy of the header is intact.
    Damaged,
}

impl SegmentHeader {
    /// Encodes both copies of the header as the first [`RECORDS_FROM`] bytes of the file.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut copy = Vec::with_capacity(COPY_BYTES);
        copy.extend_from_slice(&MAGIC);
        copy.extend_from_slice(&VERSION.to_le_bytes());
        copy.extend_from_slice(&[0; 6]);
        copy.extend_from_slice(&self.number.to_le_bytes());
        copy.extend_from_slice(&self.mark.0);
        let crc = crc32c::crc32c(&copy);
        copy.extend_from_slice(&crc.to_le_bytes());
        let mut bytes = copy.clone();
        bytes.resize(SECOND_COPY_FROM, 0);
        bytes.extend_from_slice(&copy);
        bytes.resize(RECORDS_FROM as usize, 0);
        bytes
    }

    /// Reads the header from a file's first bytes, from whichever copy is intact.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> DecodedSegmentHeader {
        let copies = [Some(bytes), bytes.get(SECOND_COPY_FROM..)];
        copies.into_iter().flatten().find_map(decode_copy).unwrap_or(DecodedSegmentHeader::Damaged)
    }
}

fn decode_copy(bytes: &[u8]) -> Option<DecodedSegmentHeader> {
    let mut fields = FieldReader(bytes);
    let covered = bytes.get(..COPY_BYTES - 4)?;
    (fields.array()? == MAGIC).then_some(())?;
    let version = fields.u16()?;
    fields.bytes(6)?;
    let header = SegmentHeader { number: fields.u64()?, mark: RecordMagic(fields.array()?) };
    (fields.u32()? == crc32c::crc32c(covered)).then_some(())?;
    Some(if version == VERSION {
        DecodedSegmentHeader::Current(header)
    } else {
        DecodedSegmentHeader::Newer { version }
    })
}

/// The file offset of a segment's first record.
pub const RECORDS_FROM: u64 = 4_096;

/// The segment format version that the store writes, and the only one that it can read.
pub const VERSION: u16 = 1;

const MAGIC: [u8; 8] = *b"blkrSEGM";
const COPY_BYTES: usize = 36;
const SECOND_COPY_FROM: usize = 2_048;
