//! The encoding of a segment's records. A record is a block, a tombstone, or a void (a filler without content).

use blockraft_blocks::Multihash;
use blockraft_blocks::multihash::MULTIHASH_BYTES_MAX;

use super::fields::FieldReader;
use super::segment::RecordMagic;

/// The header in front of a record's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// The record's kind and multihash.
    pub kind: RecordKind,
    /// How many bytes of body follow; 0 for tombstones.
    pub length: u32,
    /// The CRC32C of the body; 0 for filler (`Void`) records, whose body is ignored.
    pub body_crc: u32,
    /// The segment offset up to which all data was known to be synced when this record was written. Recovery uses the
    /// largest such offset in an intact header to distinguish damage from a torn tail.
    pub synced: u64,
}

/// The kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    /// A block. The body is its bytes.
    Block(Multihash),
    /// The deletion of a block: earlier records of the block are dead.
    Tombstone(Multihash),
    /// A filler without content. It pads to a page boundary, or covers unacknowledged writes that were torn by a crash.
    Void,
}

impl RecordKind {
    /// The multihash of the stored or deleted block; `None` for a filler (`Void`) record.
    #[must_use]
    pub const fn multihash(&self) -> Option<&Multihash> {
        match self {
            Self::Block(multihash) | Self::Tombstone(multihash) => Some(multihash),
            Self::Void => None,
        }
    }

    pub(super) const fn code(&self) -> u8 {
        match self {
            Self::Block(_) => 1,
            Self::Tombstone(_) => 2,
            Self::Void => 3,
        }
    }

    pub(super) fn from_code(code: u8, multihash: &[u8]) -> Option<Self> {
        match code {
            1 => Some(Self::Block(Multihash::from_bytes(multihash).ok()?)),
            2 => Some(Self::Tombstone(Multihash::from_bytes(multihash).ok()?)),
            3 if multihash.is_empty() => Some(Self::Void),
            _ => None,
        }
    }

    fn multihash_bytes(&self) -> &[u8] {
        self.multihash().map(Multihash::as_bytes).unwrap_or_default()
    }

    /// The length of the record's header; the body follows at once.
    #[must_use]
    pub fn header_bytes(&self) -> u64 {
        aligned(FIXED_BYTES as u64 + self.multihash_bytes().len() as u64)
    }

    /// The length of the record with a body of `length` bytes, padding included.
    #[must_use]
    pub fn record_bytes(&self, length: u32) -> u64 {
        aligned(self.header_bytes() + u64::from(length))
    }
}

impl RecordHeader {
    /// Creates the header of a filler (`Void`) record with a total size of `bytes` (a multiple of 8, at least
    /// [`FIXED_BYTES`]).
    #[must_use]
    pub fn void(bytes: u64, synced: u64) -> Self {
        let length = u32::try_from(bytes.saturating_sub(FIXED_BYTES as u64)).unwrap_or(u32::MAX);
        Self { kind: RecordKind::Void, length, body_crc: 0, synced }
    }

    /// How long the whole record is, padding included.
    #[must_use]
    pub fn record_bytes(&self) -> u64 {
        self.kind.record_bytes(self.length)
    }

    /// Appends the encoded header of a record at `offset` in the segment whose record magic is `mark`.
    pub fn encode(&self, mark: RecordMagic, offset: u64, out: &mut Vec<u8>) {
        let multihash = self.kind.multihash_bytes();
        let start = out.len();
        out.extend_from_slice(&mark.0);
        // The checksum, which is filled in last.
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&[self.kind.code(), multihash.len() as u8, 0, 0]);
        out.extend_from_slice(&self.length.to_le_bytes());
        out.extend_from_slice(&self.body_crc.to_le_bytes());
        out.extend_from_slice(&self.synced.to_le_bytes());
        out.extend_from_slice(multihash);
        out.resize(start + self.kind.header_bytes() as usize, 0);
        let (before, covered) = out.split_at_mut(start + COVERED_FROM);
        let crc = before.last_chunk_mut().expect("the checksum's four bytes precede the covered ones");
        *crc = header_crc(offset, covered).to_le_bytes();
    }

    /// Reads the header at `offset` of the segment whose record magic is `mark`; `None` if not intact.
    ///
    /// `bytes` should hold [`HEADER_BYTES_MAX`] bytes, or all up to the end of the file.
    #[must_use]
    pub fn decode(bytes: &[u8], mark: RecordMagic, offset: u64) -> Option<Self> {
        let mut fields = FieldReader(bytes);
        (fields.array()? == mark.0).then_some(())?;
        let crc = fields.u32()?;
        let code = fields.u8()?;
        let multihash_bytes = usize::from(fields.u8()?);
        let reserved = fields.u16()?;
        let length = fields.u32()?;
        let body_crc = fields.u32()?;
        let synced = fields.u64()?;
        let kind = RecordKind::from_code(code, fields.bytes(multihash_bytes)?)?;
        let covered = bytes.get(COVERED_FROM..kind.header_bytes() as usize)?;
        (reserved == 0 && header_crc(offset, covered) == crc).then_some(Self { kind, length, body_crc, synced })
    }
}

/// Rounds up to the alignment of records.
#[must_use]
pub const fn aligned(offset: u64) -> u64 {
    offset.next_multiple_of(ALIGNMENT)
}

/// Computes a record header's checksum. It also covers the record's `offset`, so that a record written at the wrong
/// offset is rejected.
fn header_crc(offset: u64, covered: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&offset.to_le_bytes()), covered)
}

/// Records begin at multiples of this number of bytes.
pub const ALIGNMENT: u64 = 8;

/// The length of a header's fixed part; the multihash follows.
pub const FIXED_BYTES: usize = 32;

/// The maximum size of a record header in bytes.
pub const HEADER_BYTES_MAX: usize = (FIXED_BYTES + MULTIHASH_BYTES_MAX).next_multiple_of(8);

/// The offset in the header at which the checksummed bytes start, after the record magic and the checksum itself.
const COVERED_FROM: usize = 12;
