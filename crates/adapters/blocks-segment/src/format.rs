//! The segment file format, version 1. Encoding and decoding do no I/O, and decoding handles any input without a panic.
//!
//! ```text
//!        0  segment header, again at 2048        magic, version, number, mark, CRC
//!     4096  records, each padded to 8 bytes      header (mark, CRC, kind, length, synced, multihash), then the body
//!     tail  footer table (sealed segments only)  kind, multihash, offset, length of each record; voids optional
//! end - 64  trailer (sealed segments only)       magic, version, where the table is, CRCs
//! ```
//!
//! Every record begins with its segment's *mark* (`RecordMagic`), eight random bytes. After damage, a scan searches for
//! the next mark. A client can't forge a record inside a block's bytes without guessing the mark. All numbers are
//! little-endian; checksums are CRC32C.

mod fields;
pub mod footer;
pub mod record;
pub mod segment;

pub use footer::{FooterEntry, SegmentTrailer};
pub use record::{ALIGNMENT, RecordHeader, RecordKind, aligned};
pub use segment::{RecordMagic, SegmentHeader};
