//! A durable `CidStore` in a redb file. Only `flush` syncs, so a crash loses all later writes.

use std::path::Path;

use blockraft_raft_blocks::{Bytes, Cid, CidStore, StoreResult};
use redb::{Database, Durability, ReadableDatabase, ReadableTable, Table, TableDefinition};

pub(crate) struct RedbStore(Database);

impl RedbStore {
    pub(crate) fn open(file: &Path) -> StoreResult<Self> {
        let store = Self(Database::builder().set_cache_size(32 << 20).create(file)?);
        store.write(Durability::Immediate, |_| Ok(())).map(|()| store)
    }

    fn write(
        &self,
        sync: Durability,
        change: impl FnOnce(&mut Table<&[u8], &[u8]>) -> redb::Result,
    ) -> StoreResult<()> {
        let mut transaction = self.0.begin_write()?;
        transaction.set_durability(sync)?;
        change(&mut transaction.open_table(BLOCKS)?)?;
        Ok(transaction.commit()?)
    }

    fn read<T>(&self, cid: &Cid, take: impl FnOnce(&[u8]) -> T) -> StoreResult<Option<T>> {
        Ok(self.0.begin_read()?.open_table(BLOCKS)?.get(&*cid.to_bytes())?.map(|block| take(block.value())))
    }
}

impl CidStore for RedbStore {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.write(Durability::None, |table| {
            blocks.iter().try_for_each(|(cid, bytes)| table.insert(&*cid.to_bytes(), &**bytes).map(drop))
        })
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        self.read(cid, Bytes::copy_from_slice)
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.read(cid, |_| ())?.is_some())
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.write(Durability::None, |table| cids.iter().try_for_each(|cid| table.remove(&*cid.to_bytes()).map(drop)))
    }

    async fn flush(&self) -> StoreResult<()> {
        self.write(Durability::Immediate, |_| Ok(()))
    }
}

const BLOCKS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("blocks");
