//! The conformance suite for every [`CidStore`](blockraft_blocks::CidStore), run in about ten lines.
//!
//! ```
//! use blockraft_raft_blocks::{StoreResult, suite};
//! # use blockraft_raft_blocks::BlockstoreAdapter;
//! # type MyStore = BlockstoreAdapter<blockstore::InMemoryBlockstore<64>>;
//! # fn open_my_store(_: &std::path::Path) -> StoreResult<MyStore> {
//! #     Ok(BlockstoreAdapter::new(blockstore::InMemoryBlockstore::new(), |_| Ok(())))
//! # }
//!
//! struct Factory(tempfile::TempDir);
//!
//! impl suite::StoreFactory for Factory {
//!     type Store = MyStore;
//!     async fn create(&mut self) -> StoreResult<MyStore> {
//!         self.0 = tempfile::tempdir()?;
//!         open_my_store(self.0.path())
//!     }
//! }
//!
//! futures::executor::block_on(suite::run(Factory(tempfile::tempdir()?)))?;
//! # StoreResult::Ok(())
//! ```
//!
//! For a durable store, also implement [`StoreFactory::reopen`], and if you can, [`StoreFactory::create_small`].
//!
//! The suite runs on any executor. One rule also calls the store from two other threads, which enter the caller's Tokio
//! runtime if there is one. There is no timeout, so a store that deadlocks hangs the test.

mod concurrency;
mod factory;
mod probe;
mod rules;

pub use factory::StoreFactory;
use thiserror::Error;

/// Checks all rules, each on a new store.
///
/// # Errors
/// The first [`StoreContractViolation`].
///
/// # Panics
/// If the store does.
pub async fn run(mut factory: impl StoreFactory) -> Result<(), StoreContractViolation> {
    let factory = &mut factory;
    let name = |rule| move |found| StoreContractViolation { rule, found };
    rules::round_trip(factory).await.map_err(name("a block is present from its put until its delete"))?;
    rules::batches(factory).await.map_err(name("a batch affects all its blocks, and no others"))?;
    rules::empty_batches(factory).await.map_err(name("a batch may be empty"))?;
    rules::present_puts(factory).await.map_err(name("putting a present block succeeds"))?;
    rules::absent_deletes(factory).await.map_err(name("deleting an absent block succeeds"))?;
    rules::duplicates(factory).await.map_err(name("a batch may contain duplicates"))?;
    rules::empty_blocks(factory).await.map_err(name("a block may be empty"))?;
    rules::large_blocks(factory)
        .await
        .map_err(name("a block may have almost 4 MiB, unless `check_block` refuses it"))?;
    rules::cid_kinds(factory)
        .await
        .map_err(name("CIDv0, identity CIDs and 64-byte digests are valid keys, unless `check_block` refuses them"))?;
    rules::any_codec(factory).await.map_err(name("`has` accepts any codec"))?;
    rules::keys(factory).await.map_err(name("the key is either the whole CID or the whole multihash"))?;
    rules::damage(factory).await.map_err(name("a delete and a put replace damaged bytes"))?;
    concurrency::check(factory).await.map_err(name("reads and flushes may run beside other calls"))?;
    rules::durability(factory).await.map_err(name("flushed puts and deletes survive reopening"))?;
    rules::labels(factory)
        .await
        .map_err(name("a store keeps its last label, also without a flush, or never has one"))?;
    rules::any_block(factory).await.map_err(name("`has_any` is right, or `None`"))?;
    rules::full_error(factory).await.map_err(name("a full store reports `StorageFull` or `QuotaExceeded`"))?;
    rules::full_recovery(factory).await.map_err(name("a full store reads, flushes, deletes, and then accepts puts"))
}

/// A rule that the store under test broke.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the store breaks the rule \"{rule}\": {found}")]
#[non_exhaustive]
pub struct StoreContractViolation {
    /// The rule that was checked.
    pub rule: &'static str,
    /// The observed behaviour.
    pub found: String,
}
