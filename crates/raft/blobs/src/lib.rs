//! Named blobs of any size on a replicated block store.
//!
//! Run [`PlainBlobs`], or your own [`BlobLogic`], as the state of a block store member. Then create a [`Blobs`] on **every**
//! member, and keep it for as long as the member runs.
//!
//! # Example
//!
//! ```
//! use std::sync::Arc;
//!
//! use blockraft_blobs::{BlobError, Blobs, Condition, PlainBlobs};
//! use blockraft_raft::{MemoryStorage, Network, NodeId, RaftNode};
//! use blockraft_raft_blocks::{ByMultihash, CidBlocks, MemoryStore};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let app = CidBlocks::volatile(ByMultihash::new(Arc::new(MemoryStore::new()))).with_state::<PlainBlobs>();
//! let member = RaftNode::builder(NodeId(1), app).members("1=localhost:7000").bootstrap();
//! let node = member.in_memory(&MemoryStorage::new()).transport(Network::new()).start().await?;
//! let blobs = Blobs::new(&node);
//!
//! blobs.put("notes/greeting", "hello, world", Condition::IfAbsent).await?;
//! assert_eq!(blobs.get_range("notes/greeting", 7..).await?.bytes().await?, "world");
//! let again = blobs.put("notes/greeting", "goodbye", Condition::IfAbsent).await;
//! assert!(matches!(again, Err(BlobError::AlreadyExists { .. })));
//! # Ok(())
//! # }
//! ```
//!
//! # How blobs are stored
//!
//! A blob is cut into *chunks* of 128 KiB at fixed offsets. Each chunk is a block with a reference count, so equal chunks are stored
//! once. A *page* is up to eight chunks, which one command writes. A name's record lists the chunks of a blob of at most one page.
//! Larger blobs and uploads are a *content*: a list of pages, with a reference count of its own. One command frees at most about
//! 256 chunks, and the leader frees the rest in the background.
//!
//! # Leases
//!
//! A *lease* is a record in the replicated state that belongs to one [`Blobs`]. It remembers the outcome of its last call, so
//! that the call can be repeated through a failover and still takes effect once. The lease of an upload or a long download also
//! holds a reference to its content, and is renewed every 10 seconds.
//!
//! A lease expires when a majority of the voters has seen it unchanged for 60 seconds, each by its own monotonic clock. So one wrong
//! clock expires nothing, and a transfer is safe as long as its member reaches the majority at least once a minute. After that it
//! fails with [`BlobError::Expired`]. A group without calls and transfers closes its leases, and then writes nothing to its log.
//!
//! # Full volumes
//!
//! Reads, deletes and expiry still work if the state has no space for a new lease. A delete is then not repeated after an unknown
//! outcome, and a download fails if its blob is deleted meanwhile.
//!
//! # Limits
//!
//! - A name is any UTF-8 text of 1 to [`NAME_BYTES_MAX`] bytes, and its metadata has at most [`METADATA_BYTES_MAX`].
//! - All keys that begin with `b"\xff\xffblobs/"` and all blocks with the codec `0x3b10b5` belong to this crate.

mod background;
mod blobs;
mod chunks;
mod command;
mod download;
mod editor;
mod error;
mod info;
mod leases;
mod logic;
mod member;
#[cfg(feature = "object_store")]
mod object_store;
mod options;
mod records;
#[cfg(test)]
mod tests;
mod upload;
mod writer;

pub use blobs::Blobs;
pub use command::{BlobCommand, BlobReply};
pub use download::Download;
pub use error::{BlobError, BlobRefusal};
pub use info::{BlobInfo, BlobUsage, BlobVersion, ParseBlobVersionError, UploadId};
pub use logic::{BlobLogic, BlobState, BlobTransaction, PlainBlobs};
pub use options::{ByteRange, Condition, METADATA_BYTES_MAX, NAME_BYTES_MAX, PutOptions};
pub use upload::Upload;
pub use writer::BlobWriter;
