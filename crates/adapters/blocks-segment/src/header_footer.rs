//! Reads the two ends of a segment file: the header, and the footer of a sealed segment.

use std::io;

use blockraft_blocks::limits::BLOCK_BYTES_MAX;

use crate::disk::DiskFile;
use crate::format::footer::{self, TRAILER_BYTES};
use crate::format::segment::{DecodedSegmentHeader, RECORDS_FROM};
use crate::format::{FooterEntry, RecordKind, RecordMagic, SegmentHeader, SegmentTrailer};
use crate::scan::read_or_zero;

/// The decoded footer of a sealed segment, which lists its records.
pub(crate) struct SealedSegmentFooter {
    pub(crate) entries: Vec<FooterEntry>,
    /// The file offset of the end of the last record.
    pub(crate) tail: u64,
}

/// The header of a segment file, if intact and of the current version.
pub(crate) fn read_header(file: &dyn DiskFile) -> io::Result<Option<SegmentHeader>> {
    Ok(match read_any_header(file)? {
        DecodedSegmentHeader::Current(header) => Some(header),
        DecodedSegmentHeader::Newer { .. } | DecodedSegmentHeader::Damaged => None,
    })
}

/// Reads the header of a segment file. Unlike `read_header`, distinguishes a damaged header from one of an unknown
/// version.
pub(crate) fn read_any_header(file: &dyn DiskFile) -> io::Result<DecodedSegmentHeader> {
    let mut bytes = vec![0; RECORDS_FROM as usize];
    let read = read_or_zero(file, &mut bytes, 0)?;
    Ok(SegmentHeader::decode(bytes.get(..read).unwrap_or_default()))
}

/// Reads the trailer of a sealed segment. Returns `None` if the trailer is damaged or doesn't match the file's length.
pub(crate) fn read_trailer(file: &dyn DiskFile, mark: RecordMagic) -> io::Result<Option<SegmentTrailer>> {
    let file_bytes = file.length()?;
    let Some(trailer_from) = file_bytes.checked_sub(TRAILER_BYTES as u64) else { return Ok(None) };
    let mut bytes = [0; TRAILER_BYTES];
    read_or_zero(file, &mut bytes, trailer_from)?;
    Ok(SegmentTrailer::decode(&bytes, mark, file_bytes))
}

/// The footer of a sealed segment, if intact.
pub(crate) fn read_table(file: &dyn DiskFile, mark: RecordMagic) -> io::Result<Option<SealedSegmentFooter>> {
    let Some(trailer) = read_trailer(file, mark)? else { return Ok(None) };
    // This allocation can't exceed the file's size: `read_trailer` has checked that the footer's table fits into the
    // file.
    let mut table = vec![0; trailer.table_bytes as usize];
    read_or_zero(file, &mut table, trailer.table_from)?;
    let is_possible = |entry: &FooterEntry| {
        entry.offset <= trailer.table_from && (entry.kind == RecordKind::Void || entry.length <= BLOCK_BYTES_MAX)
    };
    let entries = footer::decode(&table, &trailer).filter(|entries| entries.iter().all(is_possible));
    Ok(entries.map(|entries| SealedSegmentFooter { entries, tail: trailer.table_from }))
}
