//! Holds: the references that keep a listed block from being deleted.
//!
//! Holds are recorded from protocol 2 on. The switch precedes the first command that reaches the blocks from a batch in
//! format 2, which `applied_protocol` of `blockraft-raft` reports. It therefore passes through any wrapper that applies
//! its commands on the member's thread. The row of the list's rules then starts with the byte 2, which releases of
//! protocol 1 refuse.
//!
//! A key without a record is held by CID. The logic holds it too if the group had both blocks and keys of a logic when
//! it reached protocol 2.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::key::Key;

/// Who holds a block. See [`BlocksWithState::holders`](crate::BlocksWithState::holders).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BlockHolders {
    /// The [`StateLogic`](crate::StateLogic) has put or held the block, and hasn't deleted it since.
    pub logic: bool,
    /// [`BlockNode`](crate::BlockNode) or a [`CidCommand`](crate::CidCommand) has put or adopted it, and hasn't deleted it since.
    pub block_node: bool,
}

/// Who keeps a block from being deleted: the `BlockNode` API or the application's `StateLogic`. Neither can release the
/// other's hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    BlockNode,
    Logic,
}

/// The holds on one key of the replicated block list: the references that keep the block from being deleted. The key is
/// removed from the list when its last hold is released.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Holds {
    /// `BlockNode` has put or adopted exactly this key.
    pub(crate) by_cid: bool,
    /// `BlockNode` has adopted a file whose codec is unknown, so every CID with the multihash finds this key.
    pub(crate) by_multihash: bool,
    /// The [prefixes](Key::split) (version and codec) of the CIDs under which the `StateLogic` holds this block. A
    /// prefix differs from the key's own if the block was adopted by multihash and then held under another CID.
    pub(crate) logic: BTreeSet<Vec<u8>>,
}

impl Holds {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds a hold for `holder`, which refers to the block by `key`.
    pub(crate) fn add(&mut self, holder: Holder, key: &Key) {
        match holder {
            Holder::BlockNode => self.by_cid = true,
            Holder::Logic => {
                self.logic.insert(key.split().0.to_vec());
            }
        }
    }
}

/// The replicated settings for tracking who holds each block. They exist from protocol version 2 on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HoldRules {
    /// Whether a `StateLogic` may have put blocks before the group began to record who holds each block.
    pub(crate) has_earlier_state: bool,
    /// Whether any key has ever been held [by multihash](Holds::by_multihash).
    pub(crate) has_adopted_multihashes: bool,
}

impl HoldRules {
    /// Returns the holds on a listed key that has no stored record of its holds. Thanks to this default, no record has
    /// to be written when the group starts to track holds, or for a put in a group without a `StateLogic`.
    pub(crate) fn unrecorded(self, key: &Key) -> Holds {
        let logic = self.has_earlier_state.then(|| key.split().0.to_vec());
        Holds { by_cid: true, by_multihash: false, logic: logic.into_iter().collect() }
    }
}

/// The codec of the chunks of `blockraft-blobs`, from the private-use range of the multicodec table. A hold under it stays
/// separate from the logic's other holds, even if the group ignores codecs.
pub const BLOB_CHUNK_CODEC: u64 = 0x3b_10b5;

/// Whether this is the [prefix](Key::split) of a CID with the codec [`BLOB_CHUNK_CODEC`].
pub(crate) fn is_blob_chunk(prefix: &[u8]) -> bool {
    postcard::from_bytes::<(u8, u64)>(prefix).is_ok_and(|fields| fields == (1, BLOB_CHUNK_CODEC))
}
