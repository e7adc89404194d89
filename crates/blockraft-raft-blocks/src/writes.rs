//! Applies commands to the list and to the store.
//!
//! A key enters the list after its block was put, and leaves it before its block is deleted. So a listed block that the store
//! can't supply is damaged or lost.
//!
//! A put is verified before it enters the log, and again on each other member. A batch of commands is reduced to its net effect, and
//! reaches the store as one delete and one put.

use std::collections::BTreeMap;
use std::io;

use tracing::{info, warn};

use crate::backend::{Backend, Effect};
use crate::index::Install;
use crate::key::Key;
use crate::replica::{PAGE_KEYS, Replica, Writing, block_of, needs_restart, parse_all};
use crate::rows::Set;

impl<B: Backend> Replica<B> {
    /// Returns whether each command changed the list.
    pub(crate) fn apply(&self, commands: impl Iterator<Item = B::Command>) -> io::Result<Vec<bool>> {
        // By key: whether it was listed before the batch, and the last effect.
        let (mut changes, mut replies) = (BTreeMap::<Key, (bool, Effect<B::Block>)>::new(), Vec::new());
        let commands = Vec::from_iter(commands);
        B::verify_all(&commands)?;
        for (key, effect) in commands.into_iter().map(B::split) {
            let (was_listed, is_listed) = match changes.get(&key) {
                Some((was_listed, last)) => (*was_listed, !matches!(last, Effect::Delete)),
                None => self.index.read().has(&key).map(|is_listed| (is_listed, is_listed))?,
            };
            let is_change = is_listed == matches!(effect, Effect::Delete);
            if is_change || matches!(effect, Effect::Put(_)) {
                changes.insert(key, (was_listed, effect));
            }
            replies.push(is_change);
        }
        let [mut removals, mut deletes, mut adoptions, mut additions, mut keys] = <[Vec<Key>; 5]>::default();
        let (mut blocks, mut adopted) = (Vec::new(), 0);
        for (key, (was_listed, effect)) in changes {
            match effect {
                Effect::Put(block) => {
                    additions.extend((!was_listed).then(|| key.clone()));
                    keys.push(key);
                    blocks.push(block);
                }
                // In a replay, the store may have a block that this batch both puts and deletes.
                Effect::Delete => {
                    removals.extend(was_listed.then(|| key.clone()));
                    deletes.push(key);
                }
                // If the block was listed, this batch deleted it first. A replay may do that in a batch of its own.
                Effect::Adopt => {
                    adopted += 1;
                    adoptions.extend((!was_listed).then_some(key));
                }
            }
        }
        let (writing, mut index) = (self.writes.lock(), self.index.write());
        index.has_uncommitted = true;
        index.unsaved_adoptions += adopted;
        removals.iter().try_for_each(|key| index.toggle(key, false))?;
        adoptions.iter().try_for_each(|key| index.toggle(key, true).and_then(|()| index.add_missing(key)))?;
        drop(index);
        self.discard(&writing, &deletes)?;
        self.sweep(&writing)?;
        self.put_logged(&writing, &keys, &blocks)?;
        let mut index = self.index.write();
        additions.iter().try_for_each(|key| index.toggle(key, true))?;
        let (is_awaited, has_unstored) =
            (index.rows.count(Set::Missing) != 0 || index.is_full, !index.unstored().is_empty());
        drop(index);
        if has_unstored && !deletes.is_empty() {
            self.put_unstored(&writing)?;
        }
        drop(writing);
        if is_awaited {
            self.repair_wanted.notify_one();
        }
        self.pace(replies.len());
        self.flush_if_due().map(|()| replies)
    }

    /// For [`App::apply`](blockraft_raft::App::apply), which can't return an error.
    #[expect(clippy::panic, reason = "after an error as a reply, the members would differ")]
    pub(crate) fn apply_one(&self, command: B::Command) -> bool {
        self.apply([command].into_iter()).unwrap_or_else(|error| panic!("{}", needs_restart(error))) == [true]
    }

    /// Stores verified blocks that the log has. If the store is full, they wait in memory.
    pub(crate) fn put_logged(&self, writing: &Writing<'_>, keys: &[Key], blocks: &[B::Block]) -> io::Result<()> {
        let stored = self.put(writing, blocks, self.store.put_logged(blocks))?;
        let mut index = self.index.write();
        if let Err(error) = &stored
            && index.unstored().is_empty()
        {
            warn!(%error, "block_store_full");
            self.flush_wanted.notify_one();
        }
        for (key, block) in keys.iter().zip(blocks) {
            index.clear_missing(key)?;
            if let Err(error) = &stored {
                index.record_error(key, error);
            }
            index.set_unstored(key, stored.is_err().then(|| B::bytes(block).clone()));
        }
        stored.or_else(|error| if index.unstored_bytes <= UNSTORED_BYTES_MAX { Ok(()) } else { Err(error) })
    }

    /// Stores the blocks that wait for space, as far as they fit.
    pub(crate) fn put_unstored(&self, writing: &Writing<'_>) -> io::Result<()> {
        loop {
            let first = self.index.read().unstored().first_key_value().map(|(key, block)| (key.clone(), block.clone()));
            let Some((key, bytes)) = first else { return Ok(()) };
            let block = [block_of::<B>(&key, bytes)?];
            if self.put(writing, &block, self.store.put_logged(&block))?.is_err() {
                return Ok(());
            }
            let mut index = self.index.write();
            index.set_unstored(&key, None);
            index.progress += 1;
            if index.unstored().is_empty() {
                info!("block_store_has_room");
            }
        }
    }

    /// Makes the `call` that stores `blocks`. The inner error says that the store is full.
    pub(crate) fn put<T: Default>(
        &self,
        _: &Writing<'_>,
        blocks: &[B::Block],
        call: impl Future<Output = io::Result<T>>,
    ) -> io::Result<io::Result<T>> {
        if blocks.is_empty() {
            return Ok(Ok(T::default()));
        }
        self.check_failure()?;
        let stored = match self.wait(call) {
            Err(error) if error.kind() == io::ErrorKind::StorageFull => return Ok(Err(error)),
            stored => stored.inspect_err(|error| self.record_failure(error))?,
        };
        let unflushed = &mut self.index.write().unflushed;
        unflushed.bytes = blocks.iter().map(|block| B::bytes(block).len()).fold(unflushed.bytes, usize::saturating_add);
        unflushed.blocks = unflushed.blocks.saturating_add(blocks.len());
        Ok(Ok(stored))
    }

    /// Deletes the blocks from the store that aren't listed. Those that a snapshot has yet to read wait for a sweep.
    pub(crate) fn discard(&self, _: &Writing<'_>, keys: &[Key]) -> io::Result<()> {
        for part in keys.chunks(PAGE_KEYS) {
            let (mut unneeded, mut index) = (Vec::new(), self.index.write());
            for key in part {
                let is_needed = index.needs(key)?;
                let is_postponed = is_needed && !index.has(key)?;
                index.rows.set(Set::Deleted, key, is_postponed)?;
                if !is_needed {
                    index.set_unstored(key, None);
                    unneeded.push(key.clone());
                }
            }
            drop(index);
            let unneeded = self.without_shared(unneeded)?;
            if !unneeded.is_empty() {
                self.write(self.store.delete_many(&parse_all::<B>(&unneeded)?))?;
            }
        }
        Ok(())
    }

    /// A store that is keyed by multihash has one copy for all CIDs of a block, which must stay until the last is deleted. Such a
    /// store also has the block under a codec that nobody uses.
    fn without_shared(&self, keys: Vec<Key>) -> io::Result<Vec<Key>> {
        let (mut own, aliased): (Vec<Key>, Vec<Key>) =
            keys.into_iter().partition(|key| self.index.read().aliases(key).next().is_none());
        let probes = Vec::from_iter(aliased.iter().map(|key| Key::new(&[&UNUSED_PREFIX, key.split().1].concat())));
        let shared =
            if probes.is_empty() { Ok(Vec::new()) } else { self.wait(self.store.has_many(&parse_all::<B>(&probes)?)) };
        let (shared, index) = (shared.unwrap_or_else(|_| vec![true; probes.len()]), self.index.read());
        for (key, is_shared) in aliased.into_iter().zip(shared) {
            let is_needed = |found: bool, alias: Key| Ok::<_, io::Error>(found || index.needs(&alias)?);
            if !is_shared || !index.aliases(&key).try_fold(false, is_needed)? {
                own.push(key);
            }
        }
        Ok(own)
    }

    /// Finishes the deletes that a snapshot, a restore or a stop has held up.
    pub(crate) fn sweep(&self, writing: &Writing<'_>) -> io::Result<()> {
        let mut index = self.index.write();
        if index.install == Install::Listing || !core::mem::take(&mut index.needs_sweep) {
            return Ok(());
        }
        drop(index);
        let mut keys = self.keys(Set::Deleted, None);
        while let part @ [_, ..] = &keys.by_ref().take(PAGE_KEYS).collect::<io::Result<Vec<Key>>>()?[..] {
            self.discard(writing, part)?;
        }
        Ok(())
    }

    pub(crate) fn delete_untracked(&self, keys: impl Iterator<Item = Key>) -> io::Result<()> {
        // The keys may come from a listing that holds a lock of the store.
        let keys = Vec::from_iter(keys);
        self.discard(&self.writes.lock(), &keys)
    }
}

/// CID version 1, and the last codec that is reserved for private use.
const UNUSED_PREFIX: [u8; 5] = [1, 0xff, 0xff, 0xff, 0x01];

/// The log's own limit is reached first, unless snapshots hold the blocks.
const UNSTORED_BYTES_MAX: usize = 1 << 30;
