//! Implements the `blockstore` crate's [`Blockstore`](blockstore::Blockstore) trait for a blockraft cluster.
//!
//! Programs that use this trait, such as Bitswap implementations, can store their blocks in the cluster. A block is
//! durable on a quorum when its put returns, and reads see every earlier write.
//!
//! ```no_run
//! use std::path::Path;
//!
//! use blockraft_blockstore::ClusterBlockstore;
//! use blockraft_client::{Client, ClientConfig};
//! use blockstore::Blockstore;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect(ClientConfig::load(Path::new("blockraft-data/client"))?).await?;
//! let store = ClusterBlockstore::new(client);
//! let cid: cid::Cid = "bafkreifzjut3te7nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e".parse()?;
//! store.put_keyed(&cid, b"hello world").await?;
//! assert_eq!(store.get(&cid).await?.as_deref(), Some(&b"hello world"[..]));
//! store.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Differences from other stores
//!
//! - Data that doesn't match its CID is rejected with
//!   [`CidError::InvalidCid`](blockstore::block::CidError::InvalidCid).
//! - Bytes inside an identity CID aren't stored: such a block is always present.
//! - The codec of a CID is ignored, because the cluster identifies blocks by multihash.
//! - A pinned block can't be removed.

pub mod cluster_blockstore;

pub use cluster_blockstore::ClusterBlockstore;

#[cfg(test)]
mod tests;
