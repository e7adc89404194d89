//! The client sessions and open imports, and their encoding in a snapshot.

use crate::callers::imports::{IMPORTS_MAX, OpenImports};
use crate::callers::sessions::{self, Sessions};
use crate::storage::record::{DecodeRecordError, decode_as, encode_as};

/// The sessions and the imports at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Clients {
    /// The sessions, with the outcomes of their executed commands.
    pub sessions: Sessions,
    /// The open imports, which protect blocks from garbage collection.
    pub imports: OpenImports,
}

impl Clients {
    /// Whether there are neither sessions nor open imports.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty() && self.imports.is_empty()
    }

    /// Encodes the sessions and the open imports for a snapshot.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        if self.imports.is_empty() {
            return self.sessions.encode();
        }
        encode_as(IMPORTS_VERSION, &(self.sessions.records(), self.imports.list()))
    }

    /// Decodes the output of [`encode`](Self::encode).
    ///
    /// For any input, the call takes little more memory than the largest valid tables.
    ///
    /// # Errors
    /// The bytes are not valid tables, or the tables exceed a catalog's limits.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeRecordError> {
        if bytes.first() != Some(&IMPORTS_VERSION) {
            return Ok(Self { sessions: Sessions::decode(bytes)?, imports: OpenImports::default() });
        }
        if bytes.len() > sessions::ENCODED_BYTES_MAX + IMPORTS_MAX * IMPORT_BYTES_MAX {
            return Err(DecodeRecordError::Import);
        }
        let (sessions, imports) = decode_as(IMPORTS_VERSION, bytes)?;
        Ok(Self { sessions: Sessions::of_records(sessions)?, imports: OpenImports::of_list(imports)? })
    }
}

/// The encoding version in which imports follow the sessions.
const IMPORTS_VERSION: u8 = 2;

/// The maximum encoded size of an import: three integers.
const IMPORT_BYTES_MAX: usize = 32;
