//! The content of a snapshot chunk besides its block records: the client tables (sessions and imports), and the records
//! of gradual pins.
//!
//! ```text
//!  the tables alone, if the chunk has no records
//!  3 u8 | length of the tables u32 LE | the tables | length of a name u32 LE | name | length of a value u32 LE | value | …
//! ```

use blockraft_catalog::record::DecodeRecordError;
use blockraft_catalog::{Clients, PinRecord};
use bytes::{Buf, Bytes};

/// The parts of a snapshot chunk other than its block records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SnapshotChunkExtras {
    /// The [encoded](Clients::encode) sessions and imports of clients. Only a snapshot's last chunk has them; empty if
    /// there are none.
    pub(crate) clients: Bytes,
    /// Records of gradual pins and references.
    pub(crate) records: Vec<PinRecord>,
}

impl SnapshotChunkExtras {
    /// Encodes these parts for a snapshot chunk. The result is empty if there is nothing to encode.
    pub(crate) fn encode(&self) -> Bytes {
        let Self { clients, records } = self;
        if records.is_empty() {
            return clients.clone();
        }
        let mut bytes = vec![RECORDS_VERSION];
        put_with_length(&mut bytes, clients);
        for PinRecord { name, value } in records {
            put_with_length(&mut bytes, name);
            put_with_length(&mut bytes, value);
        }
        bytes.into()
    }

    /// Reads the output of [`encode`](Self::encode), and checks the tables of clients.
    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeRecordError> {
        let mut rest = bytes.clone();
        let mut extras = Self::default();
        if bytes.first() == Some(&RECORDS_VERSION) {
            rest.advance(1);
            extras.clients = take_with_length(&mut rest)?;
            while !rest.is_empty() {
                let name = take_with_length(&mut rest)?;
                extras.records.push(PinRecord { name, value: take_with_length(&mut rest)? });
            }
        } else {
            extras.clients = rest;
        }
        if !extras.clients.is_empty() {
            Clients::decode(&extras.clients)?;
        }
        Ok(extras)
    }
}

fn put_with_length(bytes: &mut Vec<u8>, part: &[u8]) {
    let length = u32::try_from(part.len()).expect("records and tables of clients have less than 4 GiB");
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(part);
}

fn take_with_length(rest: &mut Bytes) -> Result<Bytes, DecodeRecordError> {
    let length = rest.first_chunk::<4>().map(|length| u32::from_le_bytes(*length) as usize);
    let length = length.filter(|length| *length <= rest.len() - 4).ok_or(DecodeRecordError::Pin)?;
    rest.advance(4);
    Ok(rest.split_to(length))
}

/// The first byte of an encoding that includes pin records. An encoding with only the client tables begins with their
/// own version, 1 or 2.
const RECORDS_VERSION: u8 = 3;

#[cfg(test)]
mod tests;
