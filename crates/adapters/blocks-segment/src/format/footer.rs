//! The footer of a sealed segment: a table of its records, to rebuild the index without reading bodies.

use super::fields::FieldReader;
use super::record::RecordKind;
use super::segment::{RecordMagic, VERSION};

/// One entry in a segment's footer table, which describes one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FooterEntry {
    /// The record's kind and multihash.
    pub kind: RecordKind,
    /// The record's offset in the segment.
    pub offset: u64,
    /// The length of the record's body.
    pub length: u32,
}

/// The fixed-size end of a sealed segment, which gives the location and checksum of the footer table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentTrailer {
    /// The file offset of the footer table, which directly follows the last record.
    pub table_from: u64,
    /// The length of the footer table in bytes.
    pub table_bytes: u64,
    /// The CRC32C of the footer table.
    pub table_crc: u32,
    /// The random magic bytes with which each of the segment's records starts.
    pub mark: RecordMagic,
}

/// Encodes a footer (the table of records and the trailer), to be written at file offset `table_from`.
#[must_use]
pub fn encode(entries: &[FooterEntry], table_from: u64, mark: RecordMagic) -> Vec<u8> {
    FooterBuilder::of(entries).finish(table_from, mark)
}

/// A footer under construction. Encoded entries take about half the memory of a list of [`FooterEntry`].
#[derive(Debug, Default)]
pub(crate) struct FooterBuilder {
    table: Vec<u8>,
    entries: usize,
}

impl FooterBuilder {
    pub(crate) fn of(entries: &[FooterEntry]) -> Self {
        let mut footer = Self::default();
        entries.iter().for_each(|entry| footer.push(entry));
        footer
    }

    pub(crate) const fn entries(&self) -> usize {
        self.entries
    }

    pub(crate) fn push(&mut self, entry: &FooterEntry) {
        let multihash = entry.kind.multihash().map(|multihash| multihash.as_bytes()).unwrap_or_default();
        self.table.extend_from_slice(&[entry.kind.code(), multihash.len() as u8]);
        self.table.extend_from_slice(multihash);
        self.table.extend_from_slice(&entry.offset.to_le_bytes());
        self.table.extend_from_slice(&entry.length.to_le_bytes());
        self.entries += 1;
    }

    /// Encodes the footer (the table of records and the trailer), to be written at file offset `table_from`.
    pub(crate) fn finish(self, table_from: u64, mark: RecordMagic) -> Vec<u8> {
        let mut bytes = self.table;
        let table_crc = crc32c::crc32c(&bytes);
        let trailer = SegmentTrailer { table_from, table_bytes: bytes.len() as u64, table_crc, mark };
        bytes.extend_from_slice(&trailer.encode());
        bytes
    }
}

/// Decodes a footer table. Returns `None` if it is damaged.
#[must_use]
pub fn decode(table: &[u8], trailer: &SegmentTrailer) -> Option<Vec<FooterEntry>> {
    (table.len() as u64 == trailer.table_bytes && crc32c::crc32c(table) == trailer.table_crc).then_some(())?;
    let mut fields = FieldReader(table);
    let mut entries = Vec::with_capacity(table.len() / 48);
    while !fields.0.is_empty() {
        let code = fields.u8()?;
        let multihash_bytes = usize::from(fields.u8()?);
        let kind = RecordKind::from_code(code, fields.bytes(multihash_bytes)?)?;
        entries.push(FooterEntry { kind, offset: fields.u64()?, length: fields.u32()? });
    }
    Some(entries)
}

impl SegmentTrailer {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(TRAILER_BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        bytes.extend_from_slice(&[0; 6]);
        bytes.extend_from_slice(&self.table_from.to_le_bytes());
        bytes.extend_from_slice(&self.table_bytes.to_le_bytes());
        bytes.extend_from_slice(&self.table_crc.to_le_bytes());
        bytes.extend_from_slice(&self.mark.0);
        bytes.resize(TRAILER_BYTES - 4, 0);
        let crc = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes the last [`TRAILER_BYTES`] of a file of length `file_bytes`. Returns `None` unless they are an intact
    /// trailer that matches `mark` and the file's length.
    #[must_use]
    pub fn decode(bytes: &[u8], mark: RecordMagic, file_bytes: u64) -> Option<Self> {
        let (covered, crc) = bytes.split_last_chunk()?;
        (bytes.len() == TRAILER_BYTES && crc32c::crc32c(covered) == u32::from_le_bytes(*crc)).then_some(())?;
        let mut fields = FieldReader(covered);
        (fields.array()? == MAGIC && fields.u16()? == VERSION).then_some(())?;
        fields.bytes(6)?;
        let trailer = Self {
            table_from: fields.u64()?,
            table_bytes: fields.u64()?,
            table_crc: fields.u32()?,
            mark: RecordMagic(fields.array()?),
        };
        let end = trailer.table_from.checked_add(trailer.table_bytes)?.checked_add(TRAILER_BYTES as u64)?;
        (trailer.mark == mark && end == file_bytes).then_some(trailer)
    }
}

/// The size of a segment trailer in bytes.
pub const TRAILER_BYTES: usize = 64;

const MAGIC: [u8; 8] = *b"blkrFOOT";
