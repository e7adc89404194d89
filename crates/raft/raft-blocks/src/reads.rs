//! Reads blocks from the store, and queues them for repair if necessary.

use core::pin::pin;
use core::time::Duration;
use std::io;
use std::sync::{Arc, mpsc};

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::backend::{BlockStoreBackend, block_of, damaged, parse_all};
use crate::key::Key;
use crate::owner::{RepairWaiter, fault_of};
use crate::replica::BlockStoreReplica;
use crate::tracker::event::{CopySource, Event};
use crate::tracker::facts::CopySet;
use crate::tracker::queue::REPAIR_KEYS_MAX;
use crate::tracker::state::ownership::StoreOwnershipVerdict;

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// Reads and verifies this member's copy. A listed block without an intact copy is queued for repair.
    pub(crate) async fn lookup(&self, key: &Key) -> io::Result<Option<B::Block>> {
        if let Some(block) = self.view().pending_block(key) {
            return Ok(Some(block));
        }
        let found = self.store.get(B::parse(key)?).await;
        if !matches!(found, Ok(Some(_))) {
            self.owner.post(Event::NotRead(vec![key.clone()], found.as_ref().err().map(fault_of)));
            self.wake.notify_one();
        }
        found
    }

    /// As [`lookup`](Self::lookup), with an error in place of `None`.
    pub(crate) async fn read(&self, key: &Key) -> io::Result<B::Block> {
        self.lookup(key).await?.ok_or_else(|| damaged::<B>(key))
    }

    /// As [`read`](Self::read), but blocks the thread, and fails if the store makes no progress for the request
    /// timeout.
    pub(crate) fn read_blocking(&self, key: &Key) -> io::Result<B::Block> {
        self.wait_for_read(self.read(key)).unwrap_or_else(|| Err(self.note_hanging_read(key)))
    }

    /// Records a read that timed out. A copy that can't be read in time counts as missing.
    pub(crate) fn note_hanging_read(&self, key: &Key) -> io::Error {
        let error = io::Error::new(io::ErrorKind::TimedOut, "the block store doesn't respond");
        self.owner.post(Event::NotRead(vec![key.clone()], Some(fault_of(&error))));
        self.wake.notify_one();
        error
    }

    /// Asks the store which of `keys` it has, without reading any block, and queues the absent ones for repair.
    pub(crate) fn find_missing(&self, keys: &[Key]) -> io::Result<()> {
        // Skip blocks that are still waiting to be written: the store isn't expected to have them yet, and they leave
        // that queue only after it does.
        let keys = Vec::from_iter(keys.iter().filter(|key| self.view().pending_block(key).is_none()).cloned());
        let ids = parse_all::<B>(&keys)?;
        // If `has_many` fails or hangs, treat all blocks as absent. The repair then checks each one by reading it.
        let stored = self.wait_for_read(self.store.has_many(&ids)).and_then(Result::ok);
        let stored = stored.unwrap_or_else(|| vec![false; keys.len()]);
        let absent = keys.into_iter().zip(stored).filter_map(|(key, is_stored)| (!is_stored).then_some(key));
        // Report all absent blocks in one event, so that the background task repairs them as one batch.
        self.owner.handle(Event::NotRead(absent.collect(), None))?;
        self.wake.notify_one();
        Ok(())
    }

    /// Reads a block if it is in the replicated list now, waiting for a peer's copy if necessary. If the local store
    /// hangs, that delays the call by the request timeout at most.
    pub(crate) fn fetch(self: &Arc<Self>, key: &Key) -> impl Future<Output = io::Result<Option<B::Block>>> + use<B> {
        let listed = self.view().find(key);
        let read = listed.map(|listed| listed.map(|key| self.read_until_closed(|replica| replica.fetch_listed(key))));
        async move {
            let Some(read) = read? else { return Ok(None) };
            read.await
        }
    }

    async fn fetch_listed(self: Arc<Self>, key: Key) -> io::Result<Option<B::Block>> {
        let mut own = pin!(self.read(&key));
        let first = self.within_quarters(1, &mut own).await;
        if let Some(Ok(block)) = first {
            return Ok(Some(block));
        }
        // Box the recovery futures, so that they don't enlarge the future of every successful read.
        match first {
            Some(result) => Box::pin(self.recover_in_time(&key, result)).await,
            None => {
                let rest = async { self.recover(&key, self.race_with_peers(&key, own).await).await };
                Box::pin(self.within_quarters(3, rest)).await.unwrap_or_else(|| Err(self.late(&key)))
            }
        }
    }

    /// Runs `recover` with a timeout. The timeout is extended while a block request to a peer is in flight, however
    /// slow the link is.
    async fn recover_in_time(&self, key: &Key, result: io::Result<B::Block>) -> io::Result<Option<B::Block>> {
        let mut recovery = pin!(self.recover(key, result));
        loop {
            match self.within_quarters(3, &mut recovery).await {
                Some(result) => return result,
                None if self.requests.lock().is_empty() => return Err(self.late(key)),
                None => {}
            }
        }
    }

    /// Runs `future` with a timeout of `quarters` quarters of the request timeout. There is no timeout if the replica
    /// isn't attached to a member, or outside a Tokio runtime.
    async fn within_quarters<T>(&self, quarters: u32, future: impl Future<Output = T>) -> Option<T> {
        match self.member.get().filter(|_| Handle::try_current().is_ok()) {
            Some(member) => timeout(member.request_timeout / 4 * quarters, future).await.ok(),
            None => Some(future.await),
        }
    }

    /// Asks the peers for the block while the local read is still running, since the store may be slow, or hang for
    /// ever.
    async fn race_with_peers(
        &self,
        key: &Key,
        own: impl Future<Output = io::Result<B::Block>>,
    ) -> io::Result<B::Block> {
        self.note_hanging_read(key);
        tokio::select! {
            biased;
            result = own => result,
            Ok(bytes) = self.enqueue(key, CopySource::Relay) => block_of::<B>(key, bytes),
        }
    }

    /// If the read `result` is an error, waits for a repair and reads again, up to `REPAIRS_MAX` times. It retries
    /// because one failed read doesn't prove damage: a delete and a put of the block may have raced with it.
    async fn recover(&self, key: &Key, mut result: io::Result<B::Block>) -> io::Result<Option<B::Block>> {
        for _ in 0..REPAIRS_MAX {
            let Err(error) = result else { break };
            if !self.view().is_listed(key)? {
                return Ok(None);
            }
            if let Ok(bytes) = self.enqueue(key, CopySource::Repair).await {
                return block_of::<B>(key, bytes).map(Some);
            }
            if self.view().is_in(CopySet::Missing, key)? {
                // A joining member's block stays missing even if the repair has found its copy intact.
                if self.view().record().is_joining
                    && let Ok(block) = self.read(key).await
                {
                    return Ok(Some(block));
                }
                return Err(self.explain(key, error));
            }
            result = self.read(key).await;
        }
        result.map(Some)
    }

    fn enqueue(&self, key: &Key, source: CopySource) -> oneshot::Receiver<Bytes> {
        let (sender, ended) = oneshot::channel();
        self.add_waiter(key, source, Box::new(|block| drop(sender.send(block))));
        ended
    }

    fn add_waiter(&self, key: &Key, source: CopySource, waiter: RepairWaiter) {
        self.owner.post(Event::ReadWaits { key: key.clone(), source, waiter });
        self.wake.notify_one();
    }

    fn late(&self, key: &Key) -> io::Error {
        let id = B::parse(key).map(|id| id.to_string()).unwrap_or_default();
        let cause = self.view().store_error().map(|error| format!(" ({error})")).unwrap_or_default();
        let text =
            format!("neither this member's store nor a peer has supplied block {id} in time{cause}: repeat the read");
        io::Error::new(io::ErrorKind::TimedOut, text)
    }

    /// Rewrites the error for a missing block if the cause may just be an unmounted volume, so that it doesn't advise
    /// deleting the block.
    fn explain(&self, key: &Key, error: io::Error) -> io::Error {
        let is_unrecognised = self.view().status().ownership == StoreOwnershipVerdict::Unrecognised;
        if !is_unrecognised && !self.view().is_in(CopySet::Unconfirmed, key).unwrap_or(false) {
            return error;
        }
        let id = B::parse(key).map(|id| id.to_string()).unwrap_or_default();
        let owner = if is_unrecognised { "this member" } else { "another member" };
        let text = format!(
            "no connected member has block {id}, and the block store of {owner} isn't the one that it had before: is its \
             volume mounted? If that store is gone for good, call `accept_store` on that member"
        );
        io::Error::new(error.kind(), text)
    }

    /// Reads a block for a snapshot, and blocks until it is repaired if necessary and possible. Missing blocks among the
    /// `later` ones are repaired meanwhile.
    pub(crate) fn read_for_snapshot(&self, key: &Key, later: &[Key]) -> io::Result<B::Block> {
        let read = self.read_blocking(key).or_else(|error| {
            if self.thread_timeout().is_none() || !self.view().status().has_task {
                return Err(error);
            }
            self.find_missing(later.chunks(REPAIR_KEYS_MAX - 1).next().unwrap_or_default())?;
            let (sender, ended) = mpsc::channel();
            self.add_waiter(key, CopySource::Repair, Box::new(move |block| drop(sender.send(block))));
            let unstored = ended.recv_timeout(REPAIR_TIMEOUT);
            unstored.map_or_else(|_dropped_or_late| self.read_blocking(key), |bytes| block_of::<B>(key, bytes))
        });
        read.map_err(|error| self.explain(key, error))
    }
}

const REPAIRS_MAX: usize = 4;

/// Limits how long a snapshot waits for a repair, in case the application writes the snapshot on the same thread that
/// runs the repair task.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);
