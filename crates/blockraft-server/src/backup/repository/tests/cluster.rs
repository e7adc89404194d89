//! A catalog and its blocks as a source, and checks that the tests share.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore, Multihash};
use blockraft_catalog::{BatchLimits, Catalog, Command, MemoryTable, batch};
use blockraft_files::StoreAccess;
use blockraft_objects::{MemoryObjectStore, ObjectStore};
use blockraft_types::{
    BodyDigest, ChainDigest, ClusterId, Entry, EntryKind, EntryMetadata, GroupId, NodeId, Position, Term,
};
use bytes::Bytes;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use crate::backup::repository::source::SwarmKey;
use crate::backup::repository::{
    BackupError, BackupManifest, BackupSource, BackupSourcePage, ErrorSource, OnMissingBlocks, Repository,
};

pub(super) struct Cluster {
    pub(super) id: u8,
    catalog: Catalog<MemoryTable>,
    blocks: BTreeMap<Multihash, Block>,
    pages: Vec<Bytes>,
    /// Each dump is followed by the delete of the last of these blocks.
    pub(super) doomed: Vec<u8>,
    pub(super) dumps_to_lose: usize,
    pub(super) time: Option<u64>,
    /// The secrets of the keys, and the sentences about missing ones.
    pub(super) keys: (Vec<Vec<u8>>, Vec<String>),
    /// Whether dumps end after their rows.
    pub(super) omits_records: bool,
    /// Runs in the middle of the next backup.
    pub(super) meanwhile: Mutex<Option<BoxFuture<'static, ()>>>,
}

/// Blocks of two hash functions. Block 0 is empty, and block 7 is longer than a pack.
pub(super) fn block(number: u8) -> Block {
    let hash = if number.is_multiple_of(3) { HashCode::Blake3 } else { HashCode::Sha2_256 };
    let length = match number {
        0 => 0,
        7 => 3_000,
        _ => 300,
    };
    Block::hash(hash, vec![number; length])
}

impl Cluster {
    pub(super) fn with(numbers: impl IntoIterator<Item = u8>) -> Self {
        let catalog = Catalog::open(MemoryTable::new(), GroupId(0), ChainDigest::from_bytes([7; 16])).unwrap();
        let (blocks, pages, doomed, meanwhile) = Default::default();
        let mut cluster = Self {
            id: 1,
            catalog,
            blocks,
            pages,
            doomed,
            dumps_to_lose: 0,
            time: None,
            keys: (vec![SECRET.to_vec()], Vec::new()),
            omits_records: false,
            meanwhile,
        };
        cluster.put(numbers);
        cluster
    }

    pub(super) fn put(&mut self, numbers: impl IntoIterator<Item = u8>) {
        for block in numbers.into_iter().map(block) {
            let multihash = *block.multihash();
            self.apply(Command::Put { multihash, length: block.bytes().len() as u32, inline: None });
            self.blocks.insert(multihash, block);
        }
    }

    pub(super) fn delete(&mut self, numbers: impl IntoIterator<Item = u8>) {
        for multihash in numbers.into_iter().map(|number| *block(number).multihash()) {
            self.apply(Command::Delete { multihash });
            self.blocks.remove(&multihash);
        }
    }

    /// Drops the bytes, and keeps the row.
    pub(super) fn lose(&mut self, number: u8) {
        self.blocks.remove(block(number).multihash());
    }

    pub(super) fn names(&self) -> Vec<Multihash> {
        self.blocks.keys().copied().collect()
    }

    fn apply(&mut self, command: Command) {
        let state = self.catalog.state();
        let body = batch::encode([command], BatchLimits::default()).unwrap();
        let position = Position { term: Term(1), index: state.position.index.next() };
        let head =
            EntryMetadata::chained(state.chain, position, EntryKind::Command, body.len() as u32, BodyDigest::of(&body));
        self.catalog.apply(&[Entry { head, body }], |_| None).unwrap();
    }
}

#[async_trait]
impl BackupSource for Cluster {
    fn cluster(&self) -> ClusterId {
        ClusterId::from_bytes([self.id; 16])
    }

    async fn time(&self) -> Option<u64> {
        self.time
    }

    async fn swarm_keys(&self) -> (Vec<SwarmKey>, Vec<String>) {
        let (secrets, missing) = self.keys.clone();
        (secrets.into_iter().map(|secret| SwarmKey::new("site".to_owned(), NodeId(1), secret)).collect(), missing)
    }

    async fn page(&mut self, number: u64) -> Result<BackupSourcePage, ErrorSource> {
        if number == 0 {
            self.pages = self.catalog.reader().export()?.dump().map(|page| page.unwrap().encode()).collect();
            self.pages.pop_if(|_| self.omits_records);
            let doomed = self.doomed.pop();
            self.delete(doomed);
        } else if self.dumps_to_lose > 0 {
            self.dumps_to_lose -= 1;
            return Ok(BackupSourcePage::Lost);
        } else if let Some(meanwhile) = self.meanwhile.get_mut().take() {
            meanwhile.await;
        }
        Ok(self.pages.get(number as usize).cloned().map_or(BackupSourcePage::End, BackupSourcePage::Next))
    }

    async fn blocks(&self, wanted: Vec<(Multihash, u32)>) -> Result<Vec<Option<Block>>, ErrorSource> {
        Ok(wanted.iter().map(|(name, _)| self.blocks.get(name).cloned()).collect())
    }
}

pub(super) fn repository(store: &MemoryObjectStore) -> Repository {
    Repository::new(Arc::new(store.clone()))
}

/// The names of the blocks that a restore yields.
pub(super) async fn restored(
    store: &MemoryObjectStore,
    BackupManifest { id, .. }: &BackupManifest,
) -> Result<Vec<Multihash>, BackupError> {
    let repository = repository(store);
    let blocks = StoreAccess(Arc::new(MemoryStore::new()));
    repository.restore_blocks(&repository.find(Some(id)).await?, &blocks, OnMissingBlocks::Fail).await?;
    let page = BlockStore::list(&*blocks.0, None, 1_000).await.unwrap();
    Ok(page.entries.iter().map(|listed| listed.multihash).collect())
}

pub(super) async fn objects(store: &MemoryObjectStore, prefix: &str) -> BTreeMap<String, Bytes> {
    let read =
        async |info: blockraft_objects::ObjectInfo| Ok((info.key.clone(), store.get(&info.key, 0..info.len).await?));
    store.list(prefix).and_then(read).try_collect().await.unwrap()
}

pub(super) async fn copy_of(store: &MemoryObjectStore) -> MemoryObjectStore {
    let copy = MemoryObjectStore::new();
    for (key, bytes) in objects(store, "").await {
        copy.put(&key, bytes).await.unwrap();
    }
    copy
}

/// The IPNS key of a new [`Cluster`].
pub(super) const SECRET: &[u8] = b"the private key of a name";
