//! The conformance suite accepts correct stores, and names the rule that each broken store violates.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::thread::{self, ThreadId};

use blockraft_blocks::{Block, Multihash};
use blockraft_blocks::{CidStore, StoreResult};
use bytes::Bytes;
use cid::Cid;
use parking_lot::Mutex;
use tokio::task::yield_now;

use crate::suite::{self, StoreFactory};

#[tokio::test]
async fn correct_stores_of_both_kinds_conform() {
    for quirk in [
        Quirk::ByCid,
        Quirk::ByMultihash,
        Quirk::WrapsQuotaError,
        Quirk::VerifiesPuts,
        Quirk::HasNoLabels,
        Quirk::StatesItsLimit,
    ] {
        assert_eq!(suite::run(quirk).await, Ok(()), "{quirk:?}");
    }
}

#[tokio::test]
async fn each_broken_store_violates_its_rule() {
    let rules: [(&str, &[Quirk]); 18] = [
        ("from its put until its delete", &[Quirk::IgnoresDeletes, Quirk::HasEverything]),
        ("affects all its blocks", &[Quirk::CutsBatches]),
        ("batch may be empty", &[Quirk::RefusesEmptyBatches]),
        ("putting a present block", &[Quirk::RefusesPresentBlocks]),
        ("deleting an absent block", &[Quirk::RefusesAbsentDeletes]),
        ("duplicates", &[Quirk::RefusesDuplicates]),
        ("block may be empty", &[Quirk::DropsEmptyBlocks]),
        ("almost 4 MiB", &[Quirk::CutsLargeBlocks, Quirk::OverstatesItsLimit]),
        ("valid keys", &[Quirk::RefusesVersion0, Quirk::DropsIdentityBlocks, Quirk::RefusesLongDigests]),
        ("any codec", &[Quirk::RefusesUnknownCodecs]),
        (
            "the whole CID or the whole multihash",
            &[
                Quirk::MergesVersions,
                Quirk::DeletesByMultihash,
                Quirk::HasByMultihash,
                Quirk::ByDigest,
                Quirk::CutsKeys,
                Quirk::CutsCodecs,
            ],
        ),
        ("damaged bytes", &[Quirk::RevivesDeletedBytes]),
        ("beside other calls", &[Quirk::HidesBlocksInWrites, Quirk::RefusesFlushesInWrites, Quirk::NeedsOneThread]),
        ("survive reopening", &[Quirk::IgnoresFlushes, Quirk::FlushesOnlyPuts]),
        ("its last label", &[Quirk::StartsWithLabel, Quirk::KeepsFirstLabel, Quirk::LosesLabel]),
        ("`has_any`", &[Quirk::ClaimsToBeEmpty, Quirk::ClaimsToHaveBlocks]),
        ("`StorageFull`", &[Quirk::FullIsText, Quirk::FullIsOtherKind]),
        (
            "then accepts puts",
            &[Quirk::FullStopsReads, Quirk::FullStopsFlushes, Quirk::FullStopsDeletes, Quirk::StaysFull],
        ),
    ];
    for (rule, quirks) in rules {
        for &quirk in quirks {
            let Err(violation) = suite::run(quirk).await else { panic!("{quirk:?} passed") };
            assert!(violation.rule.contains(rule), "{quirk:?}: {violation}");
        }
    }
}

/// How a store differs from a map keyed by CID. The first six are correct.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Quirk {
    ByCid,
    ByMultihash,
    WrapsQuotaError,
    VerifiesPuts,
    HasNoLabels,
    StatesItsLimit,
    OverstatesItsLimit,
    IgnoresDeletes,
    HasEverything,
    CutsBatches,
    RefusesEmptyBatches,
    RefusesPresentBlocks,
    RefusesAbsentDeletes,
    RefusesDuplicates,
    DropsEmptyBlocks,
    CutsLargeBlocks,
    RefusesVersion0,
    DropsIdentityBlocks,
    RefusesLongDigests,
    RefusesUnknownCodecs,
    MergesVersions,
    DeletesByMultihash,
    HasByMultihash,
    ByDigest,
    CutsKeys,
    CutsCodecs,
    RevivesDeletedBytes,
    HidesBlocksInWrites,
    RefusesFlushesInWrites,
    NeedsOneThread,
    IgnoresFlushes,
    FlushesOnlyPuts,
    StartsWithLabel,
    KeepsFirstLabel,
    LosesLabel,
    ClaimsToBeEmpty,
    ClaimsToHaveBlocks,
    FullIsText,
    FullIsOtherKind,
    FullStopsReads,
    FullStopsFlushes,
    FullStopsDeletes,
    StaysFull,
}

impl StoreFactory for Quirk {
    type Store = Store;

    async fn create(&mut self) -> StoreResult<Store> {
        Ok(Store { quirk: *self, capacity: usize::MAX, thread: thread::current().id(), state: Mutex::default() })
    }

    /// A power cut.
    async fn reopen(&mut self, store: Store) -> StoreResult<Option<Store>> {
        let flushed = store.state.lock().flushed.clone();
        let label = store.state.lock().label.take().filter(|_| *self != Self::LosesLabel);
        *store.state.lock() = State { blocks: flushed.clone(), flushed, label, ..State::default() };
        Ok(Some(store))
    }

    async fn create_small(&mut self) -> StoreResult<Option<Store>> {
        Ok(Some(Store { capacity: 256 << 10, ..self.create().await? }))
    }
}

struct Store {
    quirk: Quirk,
    capacity: usize,
    thread: ThreadId,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    blocks: Map,
    flushed: Map,
    deleted: Map,
    label: Option<String>,
    is_writing: bool,
    was_full: bool,
}

type Map = BTreeMap<Vec<u8>, Bytes>;

impl Store {
    fn key(&self, cid: &Cid) -> Vec<u8> {
        match self.quirk {
            Quirk::ByMultihash => cid.hash().to_bytes(),
            Quirk::MergesVersions => cid.into_v1().unwrap().to_bytes(),
            Quirk::ByDigest => cid.hash().digest().to_vec(),
            Quirk::CutsKeys => cid.to_bytes().into_iter().take(48).collect(),
            Quirk::CutsCodecs if cid.codec() > u64::from(u32::MAX) => {
                Cid::new_v1(cid.codec() & 0xffff_ffff, *cid.hash()).to_bytes()
            }
            _ => cid.to_bytes(),
        }
    }

    fn fail_if(&self, quirk: Quirk, condition: bool) -> StoreResult<()> {
        if self.quirk == quirk && condition { Err(format!("{quirk:?}").into()) } else { Ok(()) }
    }

    fn full(&self) -> StoreResult<()> {
        Err(match self.quirk {
            Quirk::WrapsQuotaError => Wrapped(io::ErrorKind::QuotaExceeded.into()).into(),
            Quirk::FullIsText => "no space left on device".into(),
            Quirk::FullIsOtherKind => io::Error::other("no space left on device").into(),
            _ => io::Error::from(io::ErrorKind::StorageFull).into(),
        })
    }

    fn put(&self, state: &mut State, cid: &Cid, bytes: &Bytes) -> StoreResult<()> {
        self.fail_if(Quirk::RefusesVersion0, cid.version() == cid::Version::V0)?;
        self.fail_if(Quirk::RefusesLongDigests, cid.hash().size() > 32)?;
        self.fail_if(Quirk::StatesItsLimit, bytes.len() > 1 << 20)?;
        self.fail_if(Quirk::OverstatesItsLimit, bytes.len() >= 1 << 20)?;
        if self.quirk == Quirk::VerifiesPuts && cid.hash().code() != 0 {
            Block::verify(Multihash::from_bytes(&cid.hash().to_bytes())?, bytes.clone())?;
        }
        let used: usize = state.blocks.values().map(Bytes::len).sum();
        if used + bytes.len() > self.capacity || (self.quirk == Quirk::StaysFull && state.was_full) {
            state.was_full = true;
            return self.full();
        }
        let bytes = match self.quirk {
            Quirk::DropsEmptyBlocks if bytes.is_empty() => return Ok(()),
            Quirk::DropsIdentityBlocks if cid.hash().code() == 0 => return Ok(()),
            Quirk::CutsLargeBlocks => bytes.slice(..bytes.len().min(2 << 20)),
            Quirk::RevivesDeletedBytes => state.deleted.get(&self.key(cid)).unwrap_or(bytes).clone(),
            _ => bytes.clone(),
        };
        state.blocks.entry(self.key(cid)).or_insert(bytes);
        Ok(())
    }
}

impl CidStore for Store {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.state.lock().is_writing = true;
        yield_now().await;
        let mut state = self.state.lock();
        state.is_writing = false;
        let keys: BTreeSet<_> = blocks.iter().map(|(cid, _)| self.key(cid)).collect();
        self.fail_if(Quirk::RefusesEmptyBatches, blocks.is_empty())?;
        self.fail_if(Quirk::RefusesDuplicates, keys.len() < blocks.len())?;
        self.fail_if(Quirk::RefusesPresentBlocks, keys.iter().any(|key| state.blocks.contains_key(key)))?;
        let limit = if self.quirk == Quirk::CutsBatches { 100 } else { usize::MAX };
        blocks.iter().take(limit).try_for_each(|(cid, bytes)| self.put(&mut state, cid, bytes))
    }

    fn check_block(&self, _: &Cid, bytes: &[u8]) -> StoreResult<()> {
        self.fail_if(Quirk::StatesItsLimit, bytes.len() > 1 << 20)?;
        self.fail_if(Quirk::OverstatesItsLimit, bytes.len() > 1 << 20)
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        let state = self.state.lock();
        self.fail_if(Quirk::FullStopsReads, state.was_full)?;
        let is_hidden = self.quirk == Quirk::HidesBlocksInWrites && state.is_writing;
        Ok(state.blocks.get(&self.key(cid)).filter(|_| !is_hidden).cloned())
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        self.fail_if(Quirk::RefusesUnknownCodecs, cid.codec() > 0xffff)?;
        let state = self.state.lock();
        Ok(match self.quirk {
            Quirk::HasEverything => true,
            Quirk::HasByMultihash => state.blocks.keys().any(|key| key.ends_with(&cid.hash().to_bytes())),
            _ => state.blocks.contains_key(&self.key(cid)),
        })
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        let mut state = self.state.lock();
        self.fail_if(Quirk::FullStopsDeletes, state.was_full)?;
        for cid in cids.iter().filter(|_| self.quirk != Quirk::IgnoresDeletes) {
            let removed = state.blocks.remove_entry(&self.key(cid));
            self.fail_if(Quirk::RefusesAbsentDeletes, removed.is_none())?;
            state.deleted.extend(removed);
            if self.quirk == Quirk::DeletesByMultihash {
                state.blocks.retain(|key, _| !key.ends_with(&cid.hash().to_bytes()));
            }
        }
        Ok(())
    }

    async fn flush(&self) -> StoreResult<()> {
        let mut state = self.state.lock();
        self.fail_if(Quirk::FullStopsFlushes, state.was_full)?;
        self.fail_if(Quirk::RefusesFlushesInWrites, state.is_writing)?;
        self.fail_if(Quirk::NeedsOneThread, thread::current().id() != self.thread)?;
        let blocks = state.blocks.clone();
        match self.quirk {
            Quirk::IgnoresFlushes => {}
            Quirk::FlushesOnlyPuts => state.flushed.extend(blocks),
            _ => state.flushed = blocks,
        }
        Ok(())
    }

    async fn has_any(&self) -> Option<bool> {
        match self.quirk {
            Quirk::ClaimsToBeEmpty => Some(false),
            Quirk::ClaimsToHaveBlocks => Some(true),
            _ => None,
        }
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        Ok(self.state.lock().label.clone().or_else(|| (self.quirk == Quirk::StartsWithLabel).then(String::new)))
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        let mut state = self.state.lock();
        match self.quirk {
            Quirk::HasNoLabels => {}
            Quirk::KeepsFirstLabel if state.label.is_some() => {}
            _ => state.label = Some(label.to_owned()),
        }
        Ok(())
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the write failed")]
struct Wrapped(#[source] io::Error);
