//! Writes CAR files of version 1: the same roots and blocks give the same bytes.

use blockraft_blocks::Cid;
use bytes::Bytes;

use crate::dag::dag_cbor;
use crate::dag::value::{Map, Value};

/// Writes a CAR file of version 1. The caller must write out the returned byte buffers in order;
/// [`CarDecoder`](super::CarDecoder) has an example.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CarEncoder {
    offset: u64,
}

impl CarEncoder {
    /// Starts a file with `roots`, and returns the encoder and the encoded header.
    ///
    /// Most readers expect at least one root.
    #[must_use]
    pub fn begin(roots: &[Cid]) -> (Self, Bytes) {
        let roots = roots.iter().cloned().map(Value::from).collect();
        let entries = vec![("roots".to_owned(), Value::List(roots)), ("version".to_owned(), Value::Integer(1))];
        let header = Value::Map(Map::new(entries).expect("the two names differ"));
        let header = dag_cbor::encode(&header).expect("links and integers can be encoded");
        let mut bytes = Vec::with_capacity(header.len() + 9);
        push_length(&mut bytes, header.len());
        bytes.extend_from_slice(&header);
        (Self { offset: bytes.len() as u64 }, bytes.into())
    }

    /// Encodes a block as two buffers: the length prefix with the CID, and then `block` itself, which isn't copied.
    ///
    /// The encoder doesn't verify the hash: `block` must be the bytes of the [`Block`](blockraft_blocks::Block) that
    /// `cid` identifies.
    #[must_use]
    pub fn section(&mut self, cid: &Cid, block: Bytes) -> [Bytes; 2] {
        let cid = cid.to_bytes();
        let mut head = Vec::with_capacity(cid.len() + 9);
        push_length(&mut head, cid.len() + block.len());
        head.extend_from_slice(&cid);
        self.offset += (head.len() + block.len()) as u64;
        [head.into(), block]
    }

    /// The length of the file so far, and the offset of the next section.
    #[must_use]
    pub const fn offset(&self) -> u64 {
        self.offset
    }
}

fn push_length(bytes: &mut Vec<u8>, length: usize) {
    let mut buffer = unsigned_varint::encode::usize_buffer();
    bytes.extend_from_slice(unsigned_varint::encode::usize(length, &mut buffer));
}
