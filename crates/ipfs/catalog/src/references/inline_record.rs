//! Small records stored inside references.
//!
//! The CID of such a reference is an identity CID, which embeds the record itself. Every replica can therefore read the
//! record from its catalog alone, and storing one needs no special log command.

use blockraft_blocks::Cid;
use blockraft_blocks::cid::CidTarget;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::references::reference::ReferenceTarget;

/// The error for a record that is too long to embed in an identity CID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the record to store in the reference exceeds {RECORD_BYTES_MAX} bytes")]
pub struct RecordTooLong;

/// The error for a reference target that doesn't embed a record of the expected type, or embeds one written by a newer
/// release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the reference contains no inline record that this release can read")]
pub struct UnrecognizedRecordError;

impl ReferenceTarget {
    /// Creates a target whose identity CID embeds `record`.
    ///
    /// # Errors
    ///
    /// [`RecordTooLong`] for more than [`RECORD_BYTES_MAX`] bytes, as postcard writes the record.
    pub fn of_record(record: &impl Serialize) -> Result<Self, RecordTooLong> {
        let body = postcard::to_vec(record).ok().filter(|body| body.len() <= RECORD_BYTES_MAX);
        let body = body.ok_or(RecordTooLong)?;
        let length = u8::try_from(body.len() + 1).map_err(|_| RecordTooLong)?;
        // An identity CID: version 1, raw bytes, hash function 0, length, and the bytes themselves.
        let mut cid = vec![1, 0x55, 0, length, FORMAT];
        cid.extend(body);
        Cid::from_bytes(&cid).map(Self).map_err(|_| RecordTooLong)
    }

    /// Decodes the record embedded in the target's identity CID.
    ///
    /// # Errors
    ///
    /// [`UnrecognizedRecordError`] if the target doesn't embed such a record.
    pub fn record<T: DeserializeOwned>(&self) -> Result<T, UnrecognizedRecordError> {
        let CidTarget::Inline(bytes) = self.0.target() else { return Err(UnrecognizedRecordError) };
        let Some((&FORMAT, body)) = bytes.split_first() else { return Err(UnrecognizedRecordError) };
        postcard::from_bytes_exact(body).map_err(|_| UnrecognizedRecordError)
    }
}

/// The maximum size in bytes of an encoded record.
pub const RECORD_BYTES_MAX: usize = 126;

/// The format version, which precedes the record inside the identity CID.
const FORMAT: u8 = 1;

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Cid, Codec, HashCode, Multihash};

    use super::{RECORD_BYTES_MAX, RecordTooLong, UnrecognizedRecordError};
    use crate::references::reference::ReferenceTarget;

    #[test]
    fn a_record_survives_its_target_and_nothing_else_is_taken_for_one() {
        let record = ("laptop".to_owned(), 7_u64);
        let target = ReferenceTarget::of_record(&record).unwrap();
        assert_eq!(target.0.to_bytes(), b"\x01\x55\x00\x09\x01\x06laptop\x07");
        assert_eq!(target.record(), Ok(record));
        assert_eq!(target.record::<u8>(), Err(UnrecognizedRecordError), "trailing bytes");
        assert_eq!(target.record::<(String, u64, String)>(), Err(UnrecognizedRecordError), "missing bytes");
        let block = ReferenceTarget(Cid::v1(Codec::RAW, Multihash::of(HashCode::Sha2_256, b"a block")));
        assert_eq!(block.record::<()>(), Err(UnrecognizedRecordError));

        // Leave one byte for the string's length prefix.
        let longest = "a".repeat(RECORD_BYTES_MAX - 1);
        assert_eq!(ReferenceTarget::of_record(&longest).unwrap().record(), Ok(longest.clone()));
        assert_eq!(ReferenceTarget::of_record(&(longest + "a")), Err(RecordTooLong));
    }
}
