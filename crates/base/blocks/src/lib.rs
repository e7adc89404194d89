//! Content-addressed blocks and the block store traits.
//!
//! A [`Block`] can only be constructed from bytes that match its [`Multihash`], so it needs no further verification. A
//! [`BlockStore`] is keyed by multihash: all CIDs of the same bytes and hash function refer to one block, whatever
//! their version or codec. The same strict rules apply wherever a text or binary [`Cid`] is parsed. See [`convert`] for
//! conversions to the types of the `cid` and `multihash` crates.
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
//! # Guarantees
//!
//! - A [`Block`] always matches its hash, including any block returned by a store that passes the [`suite`].
//! - Parsing returns a value or a typed error for any input. It never panics or allocates without limit.
//!
//! # Dependencies
//!
//! This crate is independent of Raft and networking. The on-disk stores, `blockraft-blocks-segment` and
//! `blockraft-blocks-rocksdb`, build on this crate and pass the same [`suite`].
//!
//! # When not to use it
//!
//! This crate can't follow links between blocks, because that requires a codec and stores don't record codecs. Use the
//! `dag` module of `blockraft-files` for that.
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
mod cid_store;
pub mod convert;
pub mod error_kind;
pub mod fault;
pub mod hash;
pub mod identity_placeholder;
#[doc(hidden)]
pub mod internal;
pub mod known_answers;
#[doc(hidden)]
pub mod kubo_layout;
pub mod limits;
pub mod memory;
pub mod multihash;
pub mod store;
pub mod suite;
pub mod vouched;

mod hooked;
mod sha256;

pub use block::Block;
pub use cid::{Cid, CidTarget, Codec};
pub use cid_store::{CidStore, StoreResult};
pub use fault::FaultyStore;
pub use hash::HashCode;
pub use limits::BlockLimits;
pub use memory::MemoryStore;
pub use multihash::Multihash;
pub use store::{
    BlockStore, DeleteOutcome, ListedBlock, Lookup, Page, PutOutcome, ReadError, VouchedStore, WriteError,
};
pub use vouched::VouchedBlock;

#[cfg(test)]
mod tests;
