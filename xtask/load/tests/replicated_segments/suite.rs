//! The conformance suite of `CidStore`.

use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_raft_blocks::suite::{self, StoreFactory};
use blockraft_raft_blocks::{ByMultihash, Bytes, Cid, CidStore, StoreResult};
use parking_lot::Mutex;
use tempfile::{TempDir, tempdir};

use crate::member::{adapt, open_segments};

#[tokio::test]
async fn the_segment_store_conforms_except_that_inline_cids_are_always_present() {
    suite::run(Factory(tempdir().unwrap())).await.unwrap();
}

struct Factory(TempDir);

impl Factory {
    fn open(&self) -> HidingInline {
        let store = adapt(self.0.path(), Arc::new(open_segments(self.0.path())));
        HidingInline { store, inline: Mutex::default() }
    }
}

impl StoreFactory for Factory {
    type Store = HidingInline;

    async fn create(&mut self) -> StoreResult<HidingInline> {
        self.0 = tempdir()?;
        Ok(self.open())
    }

    async fn reopen(&mut self, store: HidingInline) -> StoreResult<Option<HidingInline>> {
        drop(store);
        Ok(Some(self.open()))
    }
}

/// The suite expects an inline CID to be absent until its put, but [`ByMultihash`] reads it from the CID.
struct HidingInline {
    store: ByMultihash,
    inline: Mutex<BTreeSet<Vec<u8>>>,
}

impl HidingInline {
    fn hides(&self, cid: &Cid) -> bool {
        inline_bytes(cid).is_some_and(|bytes| !self.inline.lock().contains(&bytes))
    }
}

fn inline_bytes(cid: &Cid) -> Option<Vec<u8>> {
    (cid.hash().code() == 0).then(|| cid.hash().digest().to_vec())
}

impl CidStore for HidingInline {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.inline.lock().extend(blocks.iter().filter_map(|(cid, _)| inline_bytes(cid)));
        self.store.put_many(blocks).await
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        Ok(self.store.get(cid).await?.filter(|_| !self.hides(cid)))
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.store.has(cid).await? && !self.hides(cid))
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        for bytes in cids.iter().filter_map(inline_bytes) {
            self.inline.lock().remove(&bytes);
        }
        self.store.delete_many(cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        self.store.flush().await
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        self.store.owner().await
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        self.store.set_owner(label).await
    }
}
