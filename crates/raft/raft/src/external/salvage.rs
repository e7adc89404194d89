//! Passes the commands in the log entries that an installed snapshot replaces to the block store, so that it can keep
//! their blocks.
//!
//! A snapshot may omit blocks, and this member's log may contain one of the copies that made a put durable.

use std::io;

use blockraft_log::{LogReader, ReadError};
use blockraft_types::{Entry, EntryKind, LogIndex};

use crate::app::App;
use crate::batch;
use crate::external::data::ExternalData;
use crate::snapshot::decode;
use crate::storage::identity::GROUP;

/// Passes the commands in the log entries from `next` to `last` to the block store. Skips entries that are compacted,
/// missing or damaged.
pub(crate) fn salvage<A: App>(
    data: &ExternalData<A, A::Command>,
    log: &dyn LogReader,
    mut next: LogIndex,
    last: LogIndex,
) -> io::Result<()> {
    let mut failure = None;
    let read = || {
        loop {
            match log.entries(GROUP, next, last, READ_BYTES) {
                Ok(entries) => {
                    next = entries.last()?.head.position.index.next();
                    return Some(entries);
                }
                Err(ReadError::Compacted { anchor, .. }) if next <= anchor.index => next = anchor.index.next(),
                // Retry with a single entry, and skip it only if it is unreadable too: any entry of the failed range
                // may be the damaged one.
                Err(ReadError::Damaged { .. }) => {
                    let intact = log.entries(GROUP, next, next, 0).unwrap_or_default();
                    next = next.next();
                    return Some(intact);
                }
                Err(ReadError::UnknownGroup { .. }) => return None,
                Err(error) => {
                    failure = Some(io::Error::other(error));
                    return None;
                }
            }
        }
    };
    data.salvage(core::iter::from_fn(read).fuse().flatten().flat_map(|entry| commands::<A>(&entry)))?;
    failure.map_or(Ok(()), Err)
}

/// Decodes the commands of `entry`. Skips those that this program can't decode, since such an entry may never have been
/// committed.
fn commands<A: App>(entry: &Entry) -> Vec<A::Command> {
    let decoded = (entry.head.kind == EntryKind::Command).then(|| batch::decode(&entry.body).ok()).flatten();
    decoded.into_iter().flat_map(|(_, encoded)| encoded).filter_map(|bytes| decode(bytes.ok()?).ok()).collect()
}

const READ_BYTES: u64 = 4 << 20;
