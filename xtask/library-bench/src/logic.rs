//! The measured `StateLogic`: random keys, and blobs.

use std::ops::Range;

use blockraft::blobs::{BlobCommand, BlobLogic, BlobReply};
use blockraft::blocks::{AttachedBlock, StateLogic, Transaction};
use serde::{Deserialize, Serialize};

use crate::inputs::Inputs;

pub(crate) struct Logic;

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    /// Inserts the [keys](Inputs::key) with these numbers, in version 0.
    Fill {
        seed: u64,
        numbers: Range<u64>,
    },
    /// Looks one key up, and inserts a new version of another, so that the number of keys stays the same.
    Update {
        read: String,
        write: String,
        version: u32,
    },
    Blob(BlobCommand),
}

pub(crate) enum Reply {
    Filled,
    Found(Option<Vec<u8>>),
    Blob(BlobReply),
}

impl StateLogic for Logic {
    type Command = Command;
    type Reply = Reply;

    fn apply(transaction: &mut Transaction<'_>, command: Command, blocks: Vec<AttachedBlock>) -> Reply {
        match command {
            Command::Fill { seed, numbers } => {
                for key in numbers.map(|number| Inputs { seed }.key(number)) {
                    transaction.insert(&key, value(&key, 0));
                }
                Reply::Filled
            }
            Command::Update { read, write, version } => {
                let found = transaction.get(read);
                transaction.insert(&write, value(&write, version));
                Reply::Found(found)
            }
            Command::Blob(command) => Reply::Blob(command.apply(transaction, blocks)),
        }
    }
}

impl BlobLogic for Logic {
    fn blob_command(command: BlobCommand) -> Command {
        Command::Blob(command)
    }

    fn blob_reply(reply: Reply) -> Option<BlobReply> {
        match reply {
            Reply::Blob(reply) => Some(reply),
            Reply::Filled | Reply::Found(_) => None,
        }
    }
}

/// 36 bytes, like a CID.
fn value(key: &str, version: u32) -> Vec<u8> {
    [key.as_bytes(), &version.to_le_bytes()].concat()
}

/// `None` unless `value` belongs to `key`.
pub(crate) fn version_of(key: &[u8], value: &[u8]) -> Option<u32> {
    value.strip_prefix(key)?.try_into().ok().map(u32::from_le_bytes)
}

#[cfg(test)]
mod tests {
    use super::{value, version_of};

    #[test]
    fn a_value_is_accepted_only_for_its_own_key() {
        assert_eq!(version_of(b"a", &value("a", 3)), Some(3));
        assert_eq!(version_of(b"b", &value("a", 3)), None);
        assert_eq!(version_of(b"a", b"a"), None);
    }
}
