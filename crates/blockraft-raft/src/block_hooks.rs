//! What this crate needs to know about an application whose state lists blocks that are stored elsewhere.
//!
//! These types serve `blockraft-raft-blocks`, whose crate documentation has the safety argument.

use core::any::Any;
use core::sync::atomic::AtomicU64;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Whether a member's block store has all replicated blocks. See [`PeerHealth::blocks`](crate::PeerHealth::blocks).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BlockHealth {
    /// The blocks that the member has yet to verify, fetch or flush; `None` until it has checked its store after a start.
    pub missing: Option<u64>,
    /// Those of the missing blocks that no member has.
    pub lost: u64,
    /// Whether the store has refused a block for lack of space.
    pub is_full: bool,
}

impl BlockHealth {
    /// Whether the member has every block that any member has.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.missing == Some(self.lost)
    }
}

/// What a member tells its peers about its block store.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockReport {
    pub health: BlockHealth,
    /// Changes whenever the member gets closer to being complete.
    pub progress: u64,
}

/// A snapshot that may omit blocks.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub enum BlockSnapshot {
    /// Only the list of blocks, for a member that fetches them afterwards.
    List,
    /// All blocks but the lost ones, which it counts.
    Backup(Arc<AtomicU64>),
}

/// How a command adds a block.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BlockAddition {
    Put,
    /// Lists a block that is in one member's store. Release 0.5.0 can't read this command.
    Adoption,
}

/// A copy of a command, which its member applies instead of decoding and verifying the command again.
#[doc(hidden)]
pub type OriginalCommand = Box<dyn Any + Send>;

/// A committed command.
#[doc(hidden)]
#[derive(Debug)]
pub struct EncodedCommand {
    /// Shares the memory of its log entry.
    pub bytes: Bytes,
    pub original: Option<OriginalCommand>,
}
