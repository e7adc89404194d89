//! The header records that precede an entry of a tar archive: name, kind, length, mode and time.

use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_files::Content;
use blockraft_files::dag::unixfs::UnixFsTime;
use bytes::Bytes;
use tar::{EntryType, Header};

use crate::opened_root::OpenedRoot;

/// The precision of stored times in an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimePrecision {
    /// Times are rounded to seconds, so they need no PAX extension records. Used for archives that users download and
    /// keep.
    Seconds,
    Nanoseconds,
}

/// Builds the entry headers of one archive.
pub(crate) struct TarHeaderBuilder {
    precision: TimePrecision,
    /// The modification time to use for entries that don't store one.
    now: UnixFsTime,
}

impl TarHeaderBuilder {
    pub(crate) fn new(precision: TimePrecision, now: SystemTime) -> Self {
        let seconds = now.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs().cast_signed());
        Self { precision, now: UnixFsTime { seconds, nanoseconds: 0 } }
    }

    pub(crate) fn of<A>(&self, path: &[u8], entry: &OpenedRoot<A>) -> Bytes {
        let stored = entry.metadata.mode.map(|mode| mode & 0o7777).filter(|mode| *mode != 0);
        let (kind, mode, bytes, target) = match &entry.content {
            Content::File { bytes } => (EntryType::Regular, stored.unwrap_or(0o644), *bytes, &[][..]),
            Content::Directory => (EntryType::Directory, stored.unwrap_or(0o755), 0, &[][..]),
            Content::Symlink { target } => (EntryType::Symlink, 0o777, 0, &target[..]),
        };
        let mut time = entry.metadata.modified.unwrap_or(self.now);
        if self.precision == TimePrecision::Seconds {
            let seconds = time.seconds.saturating_add((time.nanoseconds >= NANOSECONDS / 2).into());
            time = UnixFsTime { seconds, nanoseconds: 0 };
        }
        let mut head = Vec::new();
        let seconds = u64::try_from(time.seconds).ok().filter(|seconds| *seconds <= SECONDS_MAX);
        if seconds.is_none() || time.nanoseconds != 0 {
            extend(&mut head, EntryType::XHeader, time_line(time).as_bytes());
        }
        for (kind, long) in [(EntryType::GNULongName, path), (EntryType::GNULongLink, target)] {
            if long.len() > NAME_BYTES_MAX {
                extend(&mut head, kind, &[long, b"\0"].concat());
            }
        }
        let mut header = header(kind, path, target, bytes);
        header.set_mode(mode);
        header.set_mtime(seconds.unwrap_or(0));
        header.set_cksum();
        head.extend_from_slice(header.as_bytes());
        head.into()
    }
}

/// The padding that fills the last record after `bytes` bytes.
pub(crate) fn padding(bytes: u64) -> Bytes {
    let over = (bytes % RECORD_BYTES as u64) as usize;
    Bytes::from_static(&[0; RECORD_BYTES]).slice(..(RECORD_BYTES - over) % RECORD_BYTES)
}

/// Adds extension records, for data about the next entry that doesn't fit into its header.
fn extend(head: &mut Vec<u8>, kind: EntryType, content: &[u8]) {
    let name: &[u8] = if kind == EntryType::XHeader { b"././@PaxHeader" } else { b"././@LongLink" };
    let mut header = header(kind, name, b"", content.len() as u64);
    header.set_cksum();
    head.extend_from_slice(header.as_bytes());
    head.extend_from_slice(content);
    head.extend_from_slice(&padding(content.len() as u64));
}

fn header(kind: EntryType, path: &[u8], target: &[u8], bytes: u64) -> Header {
    let mut header = Header::new_ustar();
    header.set_entry_type(kind);
    header.set_mode(0o644);
    header.set_size(bytes);
    header.set_uid(0);
    header.set_gid(0);
    let old = header.as_old_mut();
    for (field, text) in [(&mut old.name, path), (&mut old.linkname, target)] {
        field.iter_mut().zip(text).for_each(|(field, byte)| *field = *byte);
    }
    header
}

/// A time as a line of a PAX header.
fn time_line(time: UnixFsTime) -> String {
    let second = i128::from(NANOSECONDS);
    let nanoseconds = i128::from(time.seconds) * second + i128::from(time.nanoseconds);
    let sign = if nanoseconds < 0 { "-" } else { "" };
    let line = format!(" mtime={sign}{}.{:09}\n", nanoseconds.abs() / second, nanoseconds.abs() % second);
    // A PAX record's length includes the digits of the length itself. For an `mtime` record there are always two.
    format!("{}{line}", line.len() + 2)
}

pub(crate) const RECORD_BYTES: usize = 512;

/// The size of a tar header's name fields in bytes. Longer names are stored in a separate GNU long-name entry.
const NAME_BYTES_MAX: usize = 100;

/// The largest time that fits into the eleven octal digits of a header.
const SECONDS_MAX: u64 = 0o777_7777_7777;

const NANOSECONDS: u32 = 1_000_000_000;
