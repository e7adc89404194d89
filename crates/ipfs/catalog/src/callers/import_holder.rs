//! The kind of process that keeps an import open, which is encoded in the import id.

use blockraft_types::{ImportId, LogIndex, RequestId};
use serde::{Deserialize, Serialize};

/// The process that keeps an import open. Nodes choose the import's lease according to its holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ImportHolder {
    /// A client, or any holder of an import from [`Command::OpenImport`](crate::Command::OpenImport).
    Client,
    /// A node, for an upload that can't outlive the node's process.
    Node,
}

impl ImportHolder {
    /// The holder of an import.
    #[must_use]
    pub const fn of(import: ImportId) -> Self {
        if import.number >= FIRST_NUMBER && import.number % 2 == 1 { Self::Node } else { Self::Client }
    }

    /// The id of the import that command `command_number` of the entry `opened` opens.
    ///
    /// A session records a command's entry, but not its index within the entry. The import's number is therefore
    /// derived from the request id, if there is one.
    #[must_use]
    pub fn import(self, opened: LogIndex, command_number: u32, request_id: Option<&RequestId>) -> ImportId {
        let serial = request_id.map_or(u64::from(command_number), |RequestId { session, sequence, .. }| {
            let session = (session.opened.0 << 12) ^ u64::from(session.number);
            (session.wrapping_mul(SCATTER) >> 32).wrapping_add(sequence.0)
        });
        let serial = (serial % SERIALS) as u32;
        ImportId { opened, number: FIRST_NUMBER + 2 * serial + u32::from(self == Self::Node) }
    }
}

/// Greater than any command index within an entry, because other imports use that index as their number.
const FIRST_NUMBER: u32 = 4_096;

/// The number of possible serial numbers. If two imports of one entry get the same one, the second is rejected.
const SERIALS: u64 = 1 << 30;

/// 2^64 divided by the golden ratio: neighbouring sessions get distant serial numbers.
const SCATTER: u64 = 0x9e37_79b9_7f4a_7c15;
