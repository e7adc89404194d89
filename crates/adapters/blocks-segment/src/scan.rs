//! Scans a segment from front to back, and finds the intact records between any damage.

use std::io;
use std::ops::Range;

use blockraft_platform::is_device_error;

use crate::disk::DiskFile;
use crate::format::record::HEADER_BYTES_MAX;
use crate::format::segment::RECORDS_FROM;
use crate::format::{ALIGNMENT, FooterEntry, RecordHeader, RecordKind, RecordMagic};

/// The result of scanning a segment: its records and gaps, ordered by offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SegmentScan {
    pub(crate) found: Vec<ScannedRegion>,
}

/// A byte range of a segment, as the scan classified it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ScannedRegion {
    /// A record with an intact header.
    Record { entry: FooterEntry, synced: u64, body: RecordBodyStatus },
    /// Bytes without an intact record header.
    Gap(Range<u64>),
}

/// The state of a record's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordBodyStatus {
    Intact,
    /// The checksum is wrong, or the file ends within the body.
    Damaged,
    /// The scan was not asked to read the body.
    Unread,
}

impl ScannedRegion {
    pub(crate) fn range(&self) -> Range<u64> {
        match self {
            Self::Record { entry, .. } => entry.offset..entry.offset + entry.kind.record_bytes(entry.length),
            Self::Gap(range) => range.clone(),
        }
    }

    pub(crate) fn is_intact(&self) -> bool {
        matches!(self, Self::Record { body: RecordBodyStatus::Intact | RecordBodyStatus::Unread, .. })
    }
}

impl SegmentScan {
    /// The highest offset up to which the segment is known to have been synced, according to its intact records.
    pub(crate) fn synced(&self) -> u64 {
        let claims = self.found.iter().filter_map(|found| match found {
            ScannedRegion::Record { synced, .. } => Some(*synced),
            ScannedRegion::Gap(_) => None,
        });
        claims.max().unwrap_or(RECORDS_FROM)
    }

    /// Returns the range of synced data that is missing from the end of the file, if any. The file is `file_bytes`
    /// long, and was synced up to offset `synced`. A record whose body the scan skipped is assumed to have been synced.
    /// Missing padding after the last record isn't a loss, since a torn write can cause that.
    pub(crate) fn lost_end(&self, file_bytes: u64, mut synced: u64) -> Option<Range<u64>> {
        let mut end = file_bytes.max(RECORDS_FROM);
        if let Some(last @ ScannedRegion::Record { entry, body, .. }) = self.found.last() {
            let body_end = entry.offset + entry.kind.header_bytes() + u64::from(entry.length);
            if entry.kind == RecordKind::Void || body_end <= file_bytes {
                end = end.max(last.range().end);
            } else if *body == RecordBodyStatus::Unread {
                synced = synced.max(last.range().end);
            }
        }
        (end < synced).then_some(end..synced)
    }
}

/// Scans the records of a segment. Only records at offset `bodies_from` or later have their bodies read and verified.
pub(crate) fn scan(file: &dyn DiskFile, mark: RecordMagic, bodies_from: u64) -> io::Result<SegmentScan> {
    let file_bytes = file.length()?;
    let mut scanned = SegmentScan::default();
    let mut offset = RECORDS_FROM;
    let mut small_records = 0;
    while offset < file_bytes {
        if small_records >= READ_AHEAD_AFTER {
            let records = read_ahead(file, mark, offset, bodies_from);
            offset = records.last().map_or(offset, |last| last.range().end);
            small_records = records.len();
            scanned.found.extend(records);
            continue;
        }
        let Some(header) = header_at(file, mark, offset)? else {
            let next = next_header(file, mark, offset + ALIGNMENT, file_bytes)?;
            scanned.found.push(ScannedRegion::Gap(offset..next));
            offset = next;
            continue;
        };
        let entry = FooterEntry { kind: header.kind, offset, length: header.length };
        let body_from = offset + header.kind.header_bytes();
        let body = match header.kind {
            RecordKind::Tombstone(_) | RecordKind::Void => RecordBodyStatus::Intact,
            RecordKind::Block(_) if offset < bodies_from => RecordBodyStatus::Unread,
            RecordKind::Block(_) if body_from + u64::from(header.length) > file_bytes => RecordBodyStatus::Damaged,
            RecordKind::Block(_) if body_crc(file, body_from, header.length)? == header.body_crc => {
                RecordBodyStatus::Intact
            }
            RecordKind::Block(_) => RecordBodyStatus::Damaged,
        };
        scanned.found.push(ScannedRegion::Record { entry, synced: header.synced, body });
        offset += header.record_bytes();
        small_records = if header.length <= SMALL_BYTES_MAX { small_records + 1 } else { 0 };
    }
    Ok(scanned)
}

/// Reads one large buffer at offset `from`, and returns the consecutive intact records at its start. Stops at any error
/// or damage, which the caller then handles record by record.
fn read_ahead(file: &dyn DiskFile, mark: RecordMagic, from: u64, bodies_from: u64) -> Vec<ScannedRegion> {
    let mut window = vec![0; READ_AHEAD_BYTES];
    let read = file.read_at(&mut window, from).unwrap_or(0);
    let record_at = |offset: u64| {
        let bytes = window.get((offset - from) as usize..read)?;
        let header = RecordHeader::decode(bytes, mark, offset)?;
        let body = bytes.get(header.kind.header_bytes() as usize..)?.get(..header.length as usize)?;
        let body = match header.kind {
            RecordKind::Block(_) if offset < bodies_from => RecordBodyStatus::Unread,
            RecordKind::Block(_) if crc32c::crc32c(body) != header.body_crc => return None,
            RecordKind::Block(_) | RecordKind::Tombstone(_) | RecordKind::Void => RecordBodyStatus::Intact,
        };
        let entry = FooterEntry { kind: header.kind, offset, length: header.length };
        Some(ScannedRegion::Record { entry, synced: header.synced, body })
    };
    core::iter::successors(record_at(from), |found| record_at(found.range().end)).collect()
}

/// The record header at `offset`, if intact.
pub(crate) fn header_at(file: &dyn DiskFile, mark: RecordMagic, offset: u64) -> io::Result<Option<RecordHeader>> {
    let mut bytes = [0; HEADER_BYTES_MAX];
    let read = read_or_zero(file, &mut bytes, offset)?;
    Ok(RecordHeader::decode(bytes.get(..read).unwrap_or_default(), mark, offset))
}

/// Reads like `read_at`, but returns zeroes for sectors that the disk can't read, so that they count as damage.
pub(crate) fn read_or_zero(file: &dyn DiskFile, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    match file.read_at(buffer, offset) {
        Err(error) if is_device_error(&error) => {
            buffer.fill(0);
            let left = file.length()?.saturating_sub(offset);
            Ok(buffer.len().min(usize::try_from(left).unwrap_or(usize::MAX)))
        }
        read => read,
    }
}

fn body_crc(file: &dyn DiskFile, from: u64, length: u32) -> io::Result<u32> {
    let mut crc = 0;
    let mut window = vec![0; WINDOW_BYTES.min(length as usize)];
    let mut done = 0;
    while done < length {
        let part = window.len().min((length - done) as usize);
        let Some(buffer) = window.get_mut(..part) else { break };
        if read_or_zero(file, buffer, from + u64::from(done))? < part {
            break;
        }
        crc = crc32c::crc32c_append(crc, buffer);
        done += part as u32;
    }
    Ok(crc)
}

/// The offset of the next intact header, from `from` on; the end of the file if there is none.
fn next_header(file: &dyn DiskFile, mark: RecordMagic, from: u64, file_bytes: u64) -> io::Result<u64> {
    let mut window = vec![0; WINDOW_BYTES];
    let mut window_from = from;
    while window_from < file_bytes {
        let read = read_or_zero(file, &mut window, window_from)?;
        let (slots, _) = window.get(..read).unwrap_or_default().as_chunks::<{ ALIGNMENT as usize }>();
        for (slot, bytes) in slots.iter().enumerate() {
            let offset = window_from + slot as u64 * ALIGNMENT;
            if *bytes == mark.0 && header_at(file, mark, offset)?.is_some() {
                return Ok(offset);
            }
        }
        window_from += WINDOW_BYTES as u64;
    }
    Ok(file_bytes)
}

/// The size of the buffer for checksumming a body or searching for the next record header. Must be a multiple of the
/// record alignment.
const WINDOW_BYTES: usize = 1 << 20;

/// After this many small records in a row, a scan expects more of them, and reads ahead.
const READ_AHEAD_AFTER: usize = 64;
const READ_AHEAD_BYTES: usize = 512 << 10;
const SMALL_BYTES_MAX: u32 = 4 << 10;
