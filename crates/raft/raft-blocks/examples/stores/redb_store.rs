//! A durable `CidStore` in a redb file. Only `flush` and `set_owner` sync, so a crash loses all later writes.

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

    fn read<T>(&self, key: &[u8], take: impl FnOnce(&[u8]) -> T) -> StoreResult<Option<T>> {
        Ok(self.0.begin_read()?.open_table(BLOCKS)?.get(key)?.map(|found| take(found.value())))
    }
}

impl CidStore for RedbStore {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.write(Durability::None, |table| {
            blocks.iter().try_for_each(|(cid, bytes)| table.insert(&*cid.to_bytes(), &**bytes).map(drop))
        })
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        self.read(&cid.to_bytes(), Bytes::copy_from_slice)
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.read(&cid.to_bytes(), |_| ())?.is_some())
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.write(Durability::None, |table| cids.iter().try_for_each(|cid| table.remove(&*cid.to_bytes()).map(drop)))
    }

    async fn flush(&self) -> StoreResult<()> {
        self.write(Durability::Immediate, |_| Ok(()))
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        self.read(OWNER, |label| String::from_utf8_lossy(label).into_owned())
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        self.write(Durability::Immediate, |table| table.insert(OWNER, label.as_bytes()).map(drop))
    }
}

const BLOCKS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("blocks");
/// The key of the label, which no CID has.
const OWNER: &[u8] = b"owner";
