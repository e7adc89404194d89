//! A store in memory that counts its calls, and has the faults of a disk.

use core::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use blockraft_blocks::{CidStore, StoreResult};
use bytes::Bytes;
use cid::Cid;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cid_blocks::CidBlocks;
use crate::cid_command::{CidCommand, verify};
use crate::tests::state::hash;

pub(super) type Cids = CidBlocks<Store>;
pub(super) type Change = CidCommand<Store>;

/// Like many real stores, it skips the put of a key that it has. Clones are handles of the same store.
#[derive(Clone, Default)]
pub(super) struct Store(pub(super) Arc<Mutex<Content>>);

#[derive(Default)]
pub(super) struct Content {
    blocks: BTreeMap<Cid, Bytes>,
    /// Each block that was written since the last flush, with its flushed bytes.
    unflushed: BTreeMap<Cid, Option<Bytes>>,
    /// As `unflushed`, for the writes of a failed sync. They stay readable, but no later flush covers them.
    only_cached: BTreeMap<Cid, Option<Bytes>>,
    /// Whether the next flush fails, and leaves its writes only in the cache.
    pub(super) fails_next_sync: bool,
    /// Whether `get` hangs within [`MAY_HANG`], and times out at once elsewhere.
    pub(super) has_hanging_reads: bool,
    /// Sees each copy before it is deleted, and whether it is readable.
    pub(super) before_delete: Option<DeleteHook>,
    calls: Calls,
    /// The name of the method that fails.
    failing: Option<&'static str>,
    has_got_wrong_bytes: bool,
    /// The keys whose copy can't be read until it is deleted or replaced.
    pub(super) unreadable: BTreeSet<Cid>,
    /// The blocks whose unreadable copy a put has replaced. Only the repair that a read has started does that.
    pub(super) repaired_in_place: BTreeSet<Cid>,
    /// Whether the store has no label, and was swapped with another such store or was unmounted with a torn copy.
    pub(super) may_hide_torn_copies: bool,
    /// Whether a put replaces a present copy, for which it needs free space.
    pub(super) replaces_copies: bool,
    /// Whether all CIDs of a block share one copy, under the raw CID.
    pub(super) is_by_multihash: bool,
    /// The number of blocks that fit.
    pub(super) capacity: Option<usize>,
    /// A larger block is rejected.
    pub(super) block_bytes_max: Option<usize>,
    /// Whether `set_owner` has an effect.
    pub(super) keeps_label: bool,
    pub(super) owner: Option<String>,
}

type DeleteHook = Box<dyn Fn(&Cid, &Bytes, bool) + Send>;

impl Content {
    /// Records the write of `key`, which had the bytes `earlier`.
    fn note_write(&mut self, key: Cid, earlier: Option<Bytes>) {
        let flushed = self.only_cached.remove(&key).unwrap_or(earlier);
        self.unflushed.entry(key).or_insert(flushed);
        self.unreadable.remove(&key);
    }

    fn key(&self, cid: &Cid) -> Cid {
        if self.is_by_multihash { Cid::new_v1(RAW, *cid.hash()) } else { *cid }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Calls {
    /// Calls of `put_many` and `delete_many`.
    pub(super) writes: usize,
    pub(super) put_blocks: usize,
    pub(super) gets: usize,
    pub(super) flushes: usize,
}

/// What a power cut does to an unflushed write.
#[derive(Clone, Copy)]
pub(super) enum WriteOutcome {
    Kept,
    Lost,
    /// The key stays, with half of its bytes.
    Torn,
}

impl Store {
    /// The calls since the last use of this method.
    pub(super) fn take_calls(&self) -> Calls {
        core::mem::take(&mut self.0.lock().calls)
    }

    pub(super) fn fail(&self, method: Option<&'static str>) {
        self.0.lock().failing = method;
    }

    pub(super) fn cut_power(&self, mut outcome: impl FnMut() -> WriteOutcome) {
        self.evict_cache(&mut outcome);
        let unflushed = core::mem::take(&mut self.0.lock().unflushed);
        self.undo(unflushed, outcome);
    }

    /// Shows what the disk has of the writes of a failed sync.
    pub(super) fn evict_cache(&self, outcome: impl FnMut() -> WriteOutcome) {
        let only_cached = core::mem::take(&mut self.0.lock().only_cached);
        self.undo(only_cached, outcome);
    }

    /// Whether a reboot would reveal a failed sync.
    pub(super) fn hides_failed_sync(&self) -> bool {
        !self.0.lock().only_cached.is_empty()
    }

    /// An empty store of the same kind.
    pub(super) fn blank(&self) -> Self {
        let Content { replaces_copies, is_by_multihash, keeps_label, .. } = *self.0.lock();
        Self(Arc::new(Mutex::new(Content { replaces_copies, is_by_multihash, keeps_label, ..Content::default() })))
    }

    fn undo(&self, writes: BTreeMap<Cid, Option<Bytes>>, mut outcome: impl FnMut() -> WriteOutcome) {
        let blocks = &mut self.0.lock().blocks;
        for (cid, flushed) in writes {
            let written = blocks.remove(&cid);
            let left = match outcome() {
                WriteOutcome::Kept => written,
                WriteOutcome::Lost => flushed,
                WriteOutcome::Torn => written.map(|bytes| bytes.slice(..bytes.len() / 2)),
            };
            blocks.extend(left.map(|bytes| (cid, bytes)));
        }
    }

    pub(super) fn blocks(&self) -> BTreeMap<Cid, Bytes> {
        let content = self.0.lock();
        assert!(!content.has_got_wrong_bytes, "wrong bytes were put");
        content.blocks.clone()
    }

    /// Rolls the store back to a result of [`blocks`](Self::blocks), or empties it.
    pub(super) fn replace(&self, blocks: BTreeMap<Cid, Bytes>) {
        let mut content = self.0.lock();
        content.blocks = blocks;
        content.unflushed = BTreeMap::new();
    }

    pub(super) fn damage(&self, cid: &Cid) {
        let key = self.0.lock().key(cid);
        self.0.lock().blocks.entry(key).and_modify(|bytes| *bytes = "damaged".into());
    }

    pub(super) fn make_unreadable(&self, cid: &Cid) {
        let key = self.key(cid);
        self.0.lock().unreadable.insert(key);
    }

    /// The key of a block in [`blocks`](Self::blocks).
    pub(super) fn key(&self, cid: &Cid) -> Cid {
        self.0.lock().key(cid)
    }

    /// The present bytes of a block, and whether they are flushed.
    pub(super) fn copy(&self, cid: &Cid) -> Option<(Bytes, bool)> {
        let key = self.key(cid);
        let content = self.0.lock();
        let is_flushed = !content.unflushed.contains_key(&key) && !content.only_cached.contains_key(&key);
        Some((content.blocks.get(&key)?.clone(), is_flushed))
    }

    /// Durably writes or deletes a block, without the member's knowledge.
    pub(super) fn overwrite(&self, cid: &Cid, bytes: Option<Bytes>) {
        let key = self.key(cid);
        let mut content = self.0.lock();
        content.unflushed.remove(&key);
        content.only_cached.remove(&key);
        content.blocks.remove(&key);
        content.blocks.extend(bytes.map(|bytes| (key, bytes)));
    }

    pub(super) fn set_capacity(&self, blocks: Option<usize>) {
        self.0.lock().capacity = blocks;
    }

    #[track_caller]
    pub(super) fn assert_holds(&self, numbers: impl IntoIterator<Item = u32>) {
        let block = |number| (self.0.lock().key(&cid(number)), data(number));
        let expected: BTreeMap<_, _> = numbers.into_iter().map(block).collect();
        let found = self.blocks();
        assert!(found == expected, "the store holds {:?}", found.values());
    }

    fn call<T>(
        &self,
        method: &str,
        count: impl FnOnce(&mut Calls),
        work: impl FnOnce(&mut Content) -> T,
    ) -> StoreResult<T> {
        let mut content = self.0.lock();
        count(&mut content.calls);
        if content.failing == Some(method) {
            return Err(format!("{method} is out of order").into());
        }
        Ok(work(&mut content))
    }
}

impl CidStore for Store {
    fn check_block(&self, _: &Cid, bytes: &[u8]) -> StoreResult<()> {
        let is_too_large = self.0.lock().block_bytes_max.is_some_and(|limit| bytes.len() > limit);
        if is_too_large { Err("the value is too large".into()) } else { Ok(()) }
    }

    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        blocks.iter().try_for_each(|(cid, bytes)| self.check_block(cid, bytes))?;
        self.call(
            "put_many",
            |calls| calls.writes += 1,
            |content| {
                content.calls.put_blocks += blocks.len();
                for (cid, bytes) in blocks {
                    content.has_got_wrong_bytes |= verify::<Self>(cid, bytes).is_err();
                    let key = content.key(cid);
                    if content.replaces_copies || !content.blocks.contains_key(&key) {
                        if content.capacity.is_some_and(|capacity| content.blocks.len() >= capacity) {
                            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
                        }
                        let earlier = content.blocks.insert(key, bytes.clone());
                        if earlier.is_some() && (content.has_hanging_reads || content.unreadable.contains(&key)) {
                            content.repaired_in_place.insert(*cid);
                        }
                        content.note_write(key, earlier);
                    }
                }
                Ok(())
            },
        )?
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        if self.0.lock().has_hanging_reads {
            MAY_HANG.try_with(|since| since.set(Some(Instant::now()))).map_err(|_| "the read has timed out")?;
            core::future::pending::<()>().await;
        }
        let read = |content: &mut Content| {
            let key = content.key(cid);
            if content.unreadable.contains(&key) {
                return Err("bad sector".into());
            }
            Ok(content.blocks.get(&key).cloned())
        };
        self.call("get", |calls| calls.gets += 1, read)?
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        self.call("has", |_| {}, |content| content.blocks.contains_key(&content.key(cid)))
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.call(
            "delete_many",
            |calls| calls.writes += 1,
            |content| {
                for cid in cids {
                    let key = content.key(cid);
                    let earlier = content.blocks.remove(&key);
                    if let Some((hook, bytes)) = content.before_delete.as_ref().zip(earlier.as_ref()) {
                        hook(&key, bytes, !content.unreadable.contains(&key) && !content.has_hanging_reads);
                    }
                    content.note_write(key, earlier);
                }
            },
        )
    }

    async fn flush(&self) -> StoreResult<()> {
        let sync = |content: &mut Content| {
            let written = core::mem::take(&mut content.unflushed);
            if core::mem::take(&mut content.fails_next_sync) {
                content.only_cached.extend(written);
                return Err(FAILED_SYNC.into());
            }
            Ok(())
        };
        self.call("flush", |calls| calls.flushes += 1, sync)?
    }

    async fn has_any(&self) -> Option<bool> {
        Some(!self.blocks().is_empty())
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        self.call("owner", |_| {}, |content| content.owner.clone())
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        self.call("set_owner", |_| {}, |content| content.owner = content.keeps_label.then(|| label.to_owned()))
    }

    fn digest(code: u64, bytes: &[u8]) -> Option<Vec<u8>> {
        DIGESTS.set(DIGESTS.get() + 1);
        (code == REVERSED).then(|| bytes.iter().rev().copied().collect())
    }
}

tokio::task_local! {
    /// Marks a caller that awaits the store. A member in memory has no threads, so its own calls must not wait. The value
    /// tells since when the caller's read hangs.
    pub(super) static MAY_HANG: Cell<Option<Instant>>;
}

thread_local! {
    /// The calls of the store's own hash function. Each store also calls it once, to check a put.
    pub(super) static DIGESTS: Cell<usize> = const { Cell::new(0) };
}

pub(super) fn cid(number: u32) -> Cid {
    cid_with(DAG_CBOR, hash(number).as_bytes())
}

pub(super) fn cid_with(codec: u64, multihash: &[u8]) -> Cid {
    Cid::new_v1(codec, cid::multihash::Multihash::from_bytes(multihash).unwrap())
}

pub(super) fn data(number: u32) -> Bytes {
    number.to_string().into()
}

pub(super) fn put(number: u32) -> Change {
    Change::put(cid(number), data(number)).unwrap()
}

pub(super) fn delete(number: u32) -> Change {
    Change::delete(cid(number))
}

pub(super) const FAILED_SYNC: &str = "the sync has failed";

pub(super) const DAG_CBOR: u64 = 0x71;
pub(super) const RAW: u64 = 0x55;

/// The multihash code of the store's own hash function.
pub(super) const REVERSED: u64 = 0x7f;
