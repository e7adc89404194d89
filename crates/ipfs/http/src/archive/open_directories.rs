//! The entries that an archive has yet to write, from the root down to the current directory.

use std::collections::VecDeque;
use std::io;

use blockraft_blocks::Cid;
use blockraft_files::dag::entry::Entry;
use blockraft_files::internal::{LinkStack, MemoryReservation};
use blockraft_files::{BlockAccess, BlockAccessError, ListError, list};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt};
use tokio::task::coop::consume_budget;

use crate::read_ahead::{PrefetchedEntryAccess, entries_ahead, read_roots};

/// The directories that an archive is currently inside. Only the innermost stays decoded in memory; the remaining
/// entries of the others are kept in a [`LinkStack`].
pub(super) struct OpenDirectories<A> {
    access: A,
    directories: Vec<OpenDirectory<A>>,
    /// The remaining entries of the innermost directory; `None` while that directory is suspended to enter a
    /// subdirectory.
    listing: Option<BoxStream<'static, Result<Entry, ListError>>>,
    suspended: LinkStack,
}

/// An entry with access to its blocks, or an error.
type ListedEntry<A> = Result<(Entry, PrefetchedEntryAccess<A>), ListError>;

struct OpenDirectory<A> {
    /// The prefetched entries. `memory` is reserved for their root blocks.
    ahead: VecDeque<ListedEntry<A>>,
    memory: MemoryReservation,
    /// The number of this directory's entries that are in the `LinkStack`. Any listing `error` is reported after them.
    suspended: u64,
    error: Option<ListError>,
}

impl<A: BlockAccess + Clone + 'static> OpenDirectories<A> {
    pub(super) fn new(access: A) -> Self {
        Self { access, directories: Vec::new(), listing: None, suspended: LinkStack::default() }
    }

    /// The number of open directories.
    pub(super) const fn depth(&self) -> usize {
        self.directories.len()
    }

    /// Enters a directory. The current one, if any, must be [suspended](Self::suspend).
    pub(super) fn open(&mut self, access: PrefetchedEntryAccess<A>, cid: Cid) {
        // Copy the name, since a slice would keep its whole block in memory.
        let detach = |entry: Entry| Entry { name: Bytes::copy_from_slice(&entry.name), ..entry };
        self.listing = Some(list(access, cid).map_ok(detach).fuse().boxed());
        let memory = MemoryReservation::default();
        self.directories.push(OpenDirectory { ahead: VecDeque::new(), memory, suspended: 0, error: None });
    }

    /// Moves the current directory's remaining entries to the `LinkStack`, so that its blocks can be freed before a
    /// subdirectory is entered.
    pub(super) async fn suspend(&mut self) -> Result<(), BlockAccessError> {
        let (Some(mut listing), Some(directory)) = (self.listing.take(), self.directories.last_mut()) else {
            return Ok(());
        };
        let mut reversed = LinkStack::default();
        while let Some(entry) = listing.next().await {
            match entry {
                Ok(entry) => reversed.push(&entry.cid, &entry.name, entry.total_size).map_err(stack_failed)?,
                Err(error) => directory.error = Some(error),
            }
            consume_budget().await;
        }
        while let Some((cid, name, size)) = reversed.pop().map_err(stack_failed)? {
            self.suspended.push(&cid, &name, size).map_err(stack_failed)?;
            directory.suspended += 1;
            consume_budget().await;
        }
        Ok(())
    }

    /// The next entry of the innermost directory that has one.
    pub(super) async fn next(&mut self) -> Result<Option<ListedEntry<A>>, BlockAccessError> {
        loop {
            // Inlined and prefetched entries are ready without waiting, so yield to other tasks now and then.
            consume_budget().await;
            let depth = self.directories.len().saturating_sub(1);
            let Some(directory) = self.directories.last_mut() else { return Ok(None) };
            if let Some(listed) = directory.ahead.pop_front() {
                return Ok(Some(listed));
            }
            directory.memory.resize(0);
            let (count, memory) = entries_ahead(&self.access.memory_budget(), depth);
            let mut entries = Vec::new();
            if let Some(listing) = &mut self.listing {
                let mut next = listing.next().await;
                while let Some(entry) = next {
                    entries.push(entry);
                    next = if entries.len() < count { listing.next().now_or_never().flatten() } else { None };
                }
            }
            while entries.len() < count
                && directory.suspended > 0
                && let Some((cid, name, total_size)) = self.suspended.pop().map_err(stack_failed)?
            {
                directory.suspended -= 1;
                entries.push(Ok(Entry { name, cid, total_size }));
            }
            if !entries.is_empty() {
                directory.memory = memory;
                directory.ahead = read_roots(self.access.clone(), entries).await.into();
                let held: usize = directory.ahead.iter().flatten().map(|(_, access)| access.held_bytes()).sum();
                directory.memory.resize(held);
            } else if let Some(error) = directory.error.take() {
                return Ok(Some(Err(error)));
            } else {
                self.directories.pop();
                self.listing = None;
            }
        }
    }
}

fn stack_failed(error: io::Error) -> BlockAccessError {
    BlockAccessError::new("writing an archive", error)
}
