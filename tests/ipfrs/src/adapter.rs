//! Makes a `SledBlockStore` a `CidStore`, with all hash functions of ipfrs.

use blockraft_raft_blocks::{Bytes, Cid, CidStore, StoreResult};
use ipfrs_core::{Block, CidBuilder, HashAlgorithm};
use ipfrs_storage::{BlockStoreTrait, SledBlockStore};

pub struct Ipfrs(pub SledBlockStore);

impl CidStore for Ipfrs {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        let blocks: Vec<_> = blocks.iter().map(|(cid, bytes)| Block::from_parts(*cid, bytes.clone())).collect();
        Ok(self.0.put_many(&blocks).await?)
    }
    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        Ok(self.0.get(cid).await?.map(|block| block.clone_data()))
    }
    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.0.has(cid).await?)
    }
    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        Ok(self.0.delete_many(cids).await?)
    }
    async fn flush(&self) -> StoreResult<()> {
        Ok(self.0.flush().await?)
    }
    fn digest(code: u64, bytes: &[u8]) -> Option<Vec<u8>> {
        let algorithm = HashAlgorithm::all().iter().find(|algorithm| u64::from(algorithm.code()) == code)?;
        Some(CidBuilder::new().hash_algorithm(*algorithm).build(bytes).ok()?.hash().digest().to_vec())
    }
}
