//! Reads blocks from the store, and has them repaired if necessary.

use core::time::Duration;
use std::io;
use std::sync::{Arc, mpsc};

use tokio::sync::oneshot;

use crate::backend::Backend;
use crate::index::Index;
use crate::key::Key;
use crate::queue::{REPAIR_KEYS_MAX, Waiter};
use crate::replica::{Replica, block_of, damaged, parse_all};

impl<B: Backend> Replica<B> {
    /// Reads and verifies this member's copy. A listed block without an intact copy is queued for repair.
    pub(crate) async fn lookup(&self, key: &Key) -> io::Result<Option<B::Block>> {
        let unstored = self.index.read().unstored().get(key).cloned();
        let found = match unstored {
            Some(bytes) => block_of::<B>(key, bytes).map(Some),
            None => self.store.get(B::parse(key)?).await,
        };
        if !matches!(found, Ok(Some(_))) {
            let mut index = self.index.write();
            self.mark_missing(&mut index, key)?;
            match &found {
                Err(error) if index.is_missing(key)? => index.record_error(key, error),
                Err(_) => {}
                Ok(_) => index.forget_errors(key),
            }
        }
        found
    }

    /// As [`lookup`](Self::lookup), with an error in place of `None`.
    pub(crate) async fn read(&self, key: &Key) -> io::Result<B::Block> {
        self.lookup(key).await?.ok_or_else(|| damaged::<B>(key))
    }

    /// Does nothing for a block that has been deleted meanwhile.
    fn mark_missing(&self, index: &mut Index, key: &Key) -> io::Result<()> {
        if index.has(key)? && !index.is_missing(key)? {
            index.queue.has_found_damage = true;
            index.add_missing(key)?;
            self.repair_wanted.notify_one();
        }
        Ok(())
    }

    /// Queues the blocks for repair that the store lacks. Reads none.
    pub(crate) fn find_missing(&self, keys: &[Key]) -> io::Result<()> {
        let stored = parse_all::<B>(keys).and_then(|ids| self.wait(self.store.has_many(&ids)));
        // If the store can't tell, the repair reads each block.
        let stored = stored.unwrap_or_else(|_| vec![false; keys.len()]);
        let mut absent = keys.iter().zip(stored).filter(|(_, is_stored)| !is_stored);
        // One lock for all, so that the repairer takes them as one batch.
        let mut index = self.index.write();
        absent.try_for_each(|(key, _)| self.mark_missing(&mut index, key))
    }

    /// Reads a block if it is listed now, and waits for its repair if necessary.
    pub(crate) fn fetch(self: &Arc<Self>, key: Key) -> impl Future<Output = io::Result<Option<B::Block>>> + use<B> {
        let replica = self.index.read().has(&key).map(|is_listed| is_listed.then(|| Arc::clone(self)));
        async move {
            let Some(replica) = replica? else { return Ok(None) };
            // A delete and a put may race with any attempt, so a failed read alone proves no damage.
            let mut last_error = None;
            for _ in 0..READS_MAX {
                let error = match replica.read(&key).await {
                    Ok(block) => return Ok(Some(block)),
                    Err(_) if !replica.index.read().has(&key)? => return Ok(None),
                    Err(error) => error,
                };
                let (sender, ended) = oneshot::channel();
                replica.request_repair(&key, Box::new(|block| drop(sender.send(block))));
                if let Ok(bytes) = ended.await {
                    return block_of::<B>(&key, bytes).map(Some);
                }
                if replica.index.read().is_missing(&key)? {
                    return Err(error);
                }
                last_error = Some(error);
            }
            Err(last_error.unwrap_or_else(|| damaged::<B>(&key)))
        }
    }

    /// Reads a block for a snapshot, and blocks until it is repaired if necessary and possible. Missing blocks among the
    /// `later` ones are repaired meanwhile.
    pub(crate) fn read_for_snapshot(&self, key: &Key, later: &[Key]) -> io::Result<B::Block> {
        self.wait(self.read(key)).or_else(|error| {
            if self.index.read().queue.has_threads != Some(true) {
                return Err(error);
            }
            self.find_missing(later.chunks(REPAIR_KEYS_MAX - 1).next().unwrap_or_default())?;
            let (sender, ended) = mpsc::channel();
            self.request_repair(key, Box::new(move |block| drop(sender.send(block))));
            let unstored = ended.recv_timeout(REPAIR_TIMEOUT);
            unstored.map_or_else(|_dropped_or_late| self.wait(self.read(key)), |bytes| block_of::<B>(key, bytes))
        })
    }

    fn request_repair(&self, key: &Key, waiter: Waiter) {
        self.index.write().queue.wait(key, waiter);
        self.repair_wanted.notify_one();
    }
}

const READS_MAX: usize = 4;

/// Ends the wait of a snapshot that a program writes on the very thread that runs the repairer.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);
