//! Blocks named by their content, and the traits of stores for them.
//!
//! A [`Block`] exists only if its bytes hash to its [`Multihash`], so a block needs no further check. A [`BlockStore`]
//! keeps blocks by multihash: CIDv0, CIDv1 and every codec of the same bytes lead to one block. Text and binary
//! [`Cid`]s from outside are parsed strictly, by the same rules everywhere. For the types of the crates `cid`
//! and `multihash`, see [`convert`].
//!
//! ```text
//!   bytes from a client                    a CID from a client
//!          │ Block::hash / Block::for_cid          │ Cid::from_str / Cid::from_bytes
//!          ▼                                       ▼
//!   Block (verified) ── put_many ──▶ BlockStore ◀── get_many ── CidTarget::Stored(Multihash)
//!                                   (durable when it resolves,      CidTarget::Inline(Bytes) needs no store
//!                                    verified on each read)
//! ```
//!
//! # What it promises
//!
//! - No [`Block`] with wrong bytes can be made, and no store that passes the [`suite`] returns one.
//! - Parsing is total: any input gives a value or a named error, and never a panic or an unbounded allocation.
//!
//! # Where it stands
//!
//! Floor 0: it knows nothing of Raft, networks or files. The stores on disk, `blockraft-blocks-segment` and
//! `blockraft-blocks-rocksdb`, are built on top and pass the same [`suite`].
//!
//! # When not to use it
//!
//! To follow links between blocks. Only a codec knows the meaning of a block's bytes, and stores neither know nor keep
//! codecs.
//!
//! # Example
//!
//! ```
//! use blockraft_blocks::{Block, BlockStore, Codec, HashCode, Lookup, MemoryStore, PutOutcome};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # futures::executor::block_on(async {
//! let block = Block::hash(HashCode::Sha2_256, "hello world");
//! assert_eq!(block.cid(Codec::RAW).to_string(), "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e");
//!
//! let store = MemoryStore::new();
//! assert_eq!(store.put(block.clone()).await?, PutOutcome::Created);
//! assert_eq!(store.get(*block.multihash()).await?, Lookup::Present(block));
//! # Ok(())
//! # })
//! # }
//! ```

pub mod block;
pub mod cid;
pub mod convert;
pub mod fault;
pub mod hash;
pub mod known_answers;
pub mod limits;
pub mod memory;
pub mod multihash;
pub mod stand_in;
pub mod store;
pub mod suite;
pub mod vouched;

mod sha256;

pub use block::Block;
pub use cid::{Cid, CidTarget, Codec};
pub use fault::FaultyStore;
pub use hash::HashCode;
pub use limits::BlockLimits;
pub use memory::MemoryStore;
pub use multihash::Multihash;
pub use store::{BlockStore, DeleteOutcome, Listed, Lookup, Page, PutOutcome, ReadError, VouchedStore, WriteError};
pub use vouched::VouchedBlock;

#[cfg(test)]
mod tests;
