//! The suite passes correct stores and, as a negative control, flags each incorrect store.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use futures::executor::block_on;

use crate::fault::{FaultConfig, SyncBehavior};
use crate::suite::{self, DamageInjectionOutcome, OpenFailure, Persistence, StoreContractViolation, StoreFactory};
use crate::{
    Block, BlockStore, DeleteOutcome, FaultyStore, Lookup, MemoryStore, Multihash, Page, PutOutcome, ReadError,
    VouchedBlock, VouchedStore, WriteError,
};

/// A memory store that survives its handle, with injected faults and bugs.
struct Remembering {
    faults: FaultConfig,
    mutation: Mutation,
}

#[async_trait]
impl StoreFactory for Remembering {
    type Place = Arc<MemoryStore>;

    fn place(&self) -> Self::Place {
        Arc::new(MemoryStore::new())
    }

    fn persistence(&self) -> Persistence {
        Persistence::Persistent
    }

    async fn open(&self, place: &Self::Place) -> Result<Arc<dyn BlockStore>, OpenFailure> {
        place.reopen();
        let faulty = FaultyStore::new(place.clone(), self.faults);
        Ok(Arc::new(WrongStore { inner: faulty, mutation: self.mutation, closed: AtomicBool::new(false) }))
    }

    async fn damage(&self, place: &Self::Place, multihash: &Multihash) -> DamageInjectionOutcome {
        assert!(place.damage(multihash));
        DamageInjectionOutcome::Done
    }

    fn cramped_place(&self) -> Option<Self::Place> {
        Some(Arc::new(MemoryStore::with_bytes_max(256 << 10)))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mutation {
    None,
    SaysCreatedTwice,
    SaysDeletedTwice,
    RespondsBackwards,
    CallsDamageAbsent,
    ListsTheCursorAgain,
    EndsListingsEarly,
    CountsOneMore,
    ForgetsDeletes,
    WorksOnWhenClosed,
    RefusesDeletesWhenFull,
    ForgetsVouchedPuts,
    VouchesForDamage,
}

#[derive(Debug)]
struct WrongStore {
    inner: FaultyStore,
    mutation: Mutation,
    closed: AtomicBool,
}

impl WrongStore {
    fn makes(&self, mutation: Mutation) -> bool {
        self.mutation == mutation
    }
}

#[async_trait]
impl BlockStore for WrongStore {
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        if self.makes(Mutation::WorksOnWhenClosed) && self.closed.load(Ordering::SeqCst) {
            return Ok(vec![PutOutcome::Created; blocks.len()]);
        }
        let outcomes = self.inner.put_many(blocks).await;
        if matches!(outcomes, Err(WriteError::Full { .. })) && self.makes(Mutation::RefusesDeletesWhenFull) {
            self.closed.store(true, Ordering::SeqCst);
        }
        let outcomes = outcomes?;
        Ok(if self.makes(Mutation::SaysCreatedTwice) { vec![PutOutcome::Created; outcomes.len()] } else { outcomes })
    }

    async fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        let mut lookups = self.inner.get_many(multihashes).await?;
        if self.makes(Mutation::RespondsBackwards) {
            lookups.reverse();
        }
        if self.makes(Mutation::CallsDamageAbsent) {
            for lookup in lookups.iter_mut().filter(|lookup| **lookup == Lookup::Damaged) {
                *lookup = Lookup::Absent;
            }
        }
        Ok(lookups)
    }

    async fn stat_many(&self, multihashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        self.inner.stat_many(multihashes).await
    }

    async fn delete_many(&self, multihashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        if self.makes(Mutation::RefusesDeletesWhenFull) && self.closed.load(Ordering::SeqCst) {
            return Err(WriteError::Full { free_bytes: 0, reserve_bytes: 0 });
        }
        if self.makes(Mutation::ForgetsDeletes) {
            let present = self.inner.has_many(multihashes).await.map_err(|_| WriteError::Closed)?;
            let outcome = |present: &bool| if *present { DeleteOutcome::Deleted } else { DeleteOutcome::Absent };
            return Ok(present.iter().map(outcome).collect());
        }
        let outcomes = self.inner.delete_many(multihashes).await?;
        let deleted = vec![DeleteOutcome::Deleted; outcomes.len()];
        Ok(if self.makes(Mutation::SaysDeletedTwice) { deleted } else { outcomes })
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        let mut page = self.inner.list(after, limit).await?;
        if self.makes(Mutation::ListsTheCursorAgain)
            && let Some(entry) = page.entries.first().copied()
        {
            page.entries.insert(0, entry);
        }
        if self.makes(Mutation::EndsListingsEarly) && after.is_some() {
            page.next = None;
        }
        Ok(page)
    }

    async fn count(&self) -> Result<u64, ReadError> {
        Ok(self.inner.count().await? + u64::from(self.makes(Mutation::CountsOneMore)))
    }

    fn vouched(&self) -> Option<&dyn VouchedStore> {
        Some(self)
    }

    async fn flush(&self) -> Result<(), WriteError> {
        self.inner.flush().await
    }

    async fn close(&self) -> Result<(), WriteError> {
        self.closed.store(true, Ordering::SeqCst);
        self.inner.close().await
    }
}

#[async_trait]
impl VouchedStore for WrongStore {
    async fn put_vouched(&self, blocks: &[VouchedBlock]) -> Result<Vec<PutOutcome>, WriteError> {
        if self.makes(Mutation::ForgetsVouchedPuts) {
            return Ok(vec![PutOutcome::Created; blocks.len()]);
        }
        let hashed = blocks.iter().map(|block| block.clone().verify());
        self.put_many(&hashed.collect::<Result<Vec<_>, _>>()?).await
    }

    async fn put_vouched_reserved(&self, block: VouchedBlock) -> Result<PutOutcome, WriteError> {
        self.put(block.verify()?).await
    }

    async fn get_vouched(&self, multihash: Multihash) -> Result<Option<VouchedBlock>, ReadError> {
        Ok(match self.get(multihash).await? {
            Lookup::Present(block) => Some(block.into()),
            Lookup::Damaged if self.makes(Mutation::VouchesForDamage) => {
                VouchedBlock::receive(multihash, "", crc32c::crc32c(b"")).ok()
            }
            Lookup::Damaged | Lookup::Absent => None,
        })
    }
}

fn verdict(faults: FaultConfig, mutation: Mutation) -> Result<(), StoreContractViolation> {
    block_on(suite::run(&Remembering { faults, mutation }))
}

#[test]
fn the_memory_store_passes() {
    verdict(FaultConfig::default(), Mutation::None).unwrap();
}

#[test]
fn every_wrong_store_is_flagged() {
    for mutation in [
        Mutation::SaysCreatedTwice,
        Mutation::SaysDeletedTwice,
        Mutation::RespondsBackwards,
        Mutation::CallsDamageAbsent,
        Mutation::ListsTheCursorAgain,
        Mutation::EndsListingsEarly,
        Mutation::CountsOneMore,
        Mutation::ForgetsDeletes,
        Mutation::WorksOnWhenClosed,
        Mutation::RefusesDeletesWhenFull,
        Mutation::ForgetsVouchedPuts,
        Mutation::VouchesForDamage,
    ] {
        assert!(verdict(FaultConfig::default(), mutation).is_err(), "{mutation:?} was not flagged");
    }
}

#[test]
fn swallowed_syncs_are_flagged_as_loss() {
    let violation =
        verdict(FaultConfig { syncs: SyncBehavior::Swallowed, ..FaultConfig::default() }, Mutation::None).unwrap_err();
    assert!(["any history matches a map", "what was acknowledged survives without closing"].contains(&violation.check));
}

#[test]
fn damaged_reads_and_failed_writes_are_flagged() {
    assert!(verdict(FaultConfig { damaged_reads: 50, ..FaultConfig::default() }, Mutation::None).is_err());
    assert!(verdict(FaultConfig { failed_writes: 20, ..FaultConfig::default() }, Mutation::None).is_err());
    assert!(verdict(FaultConfig { full_puts: 50, ..FaultConfig::default() }, Mutation::None).is_err());
}
