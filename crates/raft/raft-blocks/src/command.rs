//! The commands of [`Blocks`](crate::Blocks), and their encoding in the log and in snapshots.

use blockraft_blocks::{Block, Multihash};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::decode::decode_whole;
use crate::key::Raw;

/// A change of the replicated blocks. The reply is `true` if the command added or removed a block.
///
/// Its serde form is meant for binary formats that support borrowed byte slices, such as the log's postcard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Stores a block on every member, each of which verifies its hash. It also repairs damaged copies.
    Put(#[serde(serialize_with = "write_block", deserialize_with = "read_block")] Block),
    /// Deletes a replicated block on every member.
    Delete(Multihash),
}

/// Reads an encoded [`Command::Put`] without verifying or copying its block.
pub(crate) fn parse_put(command: &[u8]) -> Option<(Multihash, &[u8])> {
    decode_whole(command.strip_prefix(&[0])?)
}

fn write_block<S: Serializer>(block: &Block, serializer: S) -> Result<S::Ok, S::Error> {
    (block.multihash(), Raw(block.bytes())).serialize(serializer)
}

fn read_block<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Block, D::Error> {
    let (multihash, bytes) = <(Multihash, &[u8])>::deserialize(deserializer)?;
    Block::verify(multihash, bytes.to_vec()).map_err(D::Error::custom)
}
