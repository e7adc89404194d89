//! The trait for ordered tables: keys and values are bytes, sorted by key.
//!
//! A database only has to offer consistent reads, atomic batches, and an occasional flush. A batch needs no sync of its
//! own, because the latest batches can be restored from a log or from segments.

use core::error::Error;
use core::fmt;
use std::sync::Arc;

use thiserror::Error;

use crate::page::PageLimit;
use crate::space::TableDiskSpace;

/// An ordered table.
///
/// # Who calls it
///
/// Any thread may read, write and flush concurrently, but no two threads write the same key. All calls may wait for the
/// disk, so never call from a task that must not wait.
///
/// # What an implementation promises
///
/// - *Atomic.* A view sees all of a batch or none of it; the same holds after a crash.
/// - *In order.* After a crash the table has the state after one of its batches: a batch never survives without all
///   earlier batches.
/// - *Durable by flush.* Batches written before the start of a [`flush`](Self::flush) survive a power cut once the
///   flush has returned. Without a flush, a batch may or may not survive.
/// - *Consistent views.* A [`View`] shows the table at the moment of its creation, regardless of later writes.
/// - *A failed write or flush is final.* The caller writes no more until the table is reopened.
///
/// # What it must never do
///
/// Silently drop a damaged record: an untrustworthy read is an error.
///
/// # The suite
///
/// [`suite::run`](crate::suite::run) checks an implementation.
pub trait Table: Send + Sync + fmt::Debug + 'static {
    /// A view of the current state.
    fn view(&self) -> Box<dyn View + '_>;

    /// The current value of a key, as shown by a new [`view`](Self::view).
    ///
    /// # Errors
    /// The table couldn't be read. An absent key is no error.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.view().get(key)
    }

    /// Writes a batch, visible after the return of this call and durable after the next flush.
    ///
    /// # Errors
    /// After an error, the batch may or may not have been written.
    fn write(&self, batch: WriteBatch) -> Result<(), WriteError>;

    /// Whether a small batch could be written to memory right now, without waiting for the disk or for an open view.
    /// The default returns false. This call must not wait for the disk either. Another thread's write may make the
    /// result outdated.
    fn has_memory_capacity(&self) -> bool {
        false
    }

    /// Returns the disk space of the table's volume, using a single file system call. The default returns `None`, as
    /// for an in-memory table.
    ///
    /// A replicated state machine uses the result to stop growing before the volume is full, so a wrapper should
    /// forward this call.
    fn space(&self) -> Option<TableDiskSpace> {
        None
    }

    /// Recomputes [`TableDiskSpace::reusable_bytes`], or returns the space of removed data to the volume, unless that
    /// was done recently. The call may read or rewrite the whole table, possibly in the background, and may delay
    /// writes.
    fn count_reusable_space(&self) {}

    /// Makes all batches written before the call durable.
    ///
    /// # Errors
    /// After an error, the batches written since the last successful flush may or may not be durable.
    fn flush(&self) -> Result<(), FlushError>;
}

/// A consistent view of a table.
pub trait View {
    /// The value of a key.
    ///
    /// # Errors
    /// The table couldn't be read. An absent key is no error.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError>;

    /// The value of each key, in order. The default implementation calls [`get`](Self::get) for each key.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    fn get_many(&self, keys: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>, ReadError> {
        keys.iter().map(|key| self.get(key)).collect()
    }

    /// The pairs with keys in `range`, sorted by the bytes of the keys, at most `limit` pairs.
    ///
    /// # Errors
    /// The table couldn't be read. A result shorter than `limit` always means that the range has no more pairs.
    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError>;

    /// As [`scan`](Self::scan), but also limits the total size of the result, for values that may be large. The default
    /// implementation calls `scan` for each pair.
    ///
    /// # Errors
    /// The table couldn't be read. A result that doesn't reach `limit` always means that the range has no more pairs.
    fn scan_page(&self, range: KeyRange<'_>, limit: PageLimit) -> Result<Vec<Pair>, ReadError> {
        let mut first = range.first.to_vec();
        limit.collect(core::iter::from_fn(|| {
            let pair = self.scan(KeyRange { first: &first, end: range.end }, 1).map(|mut pairs| pairs.pop());
            if let Ok(Some((key, _))) = &pair {
                first = [key.as_slice(), &[0]].concat();
            }
            pair.transpose()
        }))
    }
}

/// A key with its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// The range of keys from `first` (inclusive) to `end` (exclusive).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyRange<'a> {
    /// The lowest key that may be in the range.
    pub first: &'a [u8],
    /// The first key after the range.
    pub end: &'a [u8],
}

/// An atomic group of changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteBatch {
    /// The changes in order: the last change of a key wins.
    pub changes: Vec<Change>,
}

/// A change of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Sets the value of a new or existing key.
    Set {
        /// The key.
        key: Vec<u8>,
        /// The new value.
        value: Vec<u8>,
    },
    /// Removes a key, if present.
    Remove {
        /// The key.
        key: Vec<u8>,
    },
    /// Removes all keys of a range. Depending on the table, this may take time in proportion to their number.
    RemoveRange {
        /// The first key of the range.
        first: Vec<u8>,
        /// The first key after the range; a range with `end` not greater than `first` is empty.
        end: Vec<u8>,
    },
}

/// The underlying error of a database or a device, specific to the implementation.
pub type Cause = Box<dyn Error + Send + Sync + 'static>;

/// The table couldn't be read.
#[derive(Debug, Error)]
#[error("can't read the table")]
pub struct ReadError {
    /// The underlying error.
    #[source]
    pub source: Cause,
}

/// A batch couldn't be written.
#[derive(Debug, Error)]
#[error("can't write to the table")]
pub struct WriteError {
    /// The underlying error.
    #[source]
    pub source: Cause,
}

/// A flush failed.
#[derive(Debug, Error)]
#[error("can't flush the table")]
pub struct FlushError {
    /// The underlying error.
    #[source]
    pub source: Cause,
}

impl<T: Table + ?Sized> Table for Arc<T> {
    fn view(&self) -> Box<dyn View + '_> {
        (**self).view()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        (**self).get(key)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        (**self).write(batch)
    }

    fn has_memory_capacity(&self) -> bool {
        (**self).has_memory_capacity()
    }

    fn space(&self) -> Option<TableDiskSpace> {
        (**self).space()
    }

    fn count_reusable_space(&self) {
        (**self).count_reusable_space();
    }

    fn flush(&self) -> Result<(), FlushError> {
        (**self).flush()
    }
}

impl<T: Table + ?Sized> Table for Box<T> {
    fn view(&self) -> Box<dyn View + '_> {
        (**self).view()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        (**self).get(key)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        (**self).write(batch)
    }

    fn has_memory_capacity(&self) -> bool {
        (**self).has_memory_capacity()
    }

    fn space(&self) -> Option<TableDiskSpace> {
        (**self).space()
    }

    fn count_reusable_space(&self) {
        (**self).count_reusable_space();
    }

    fn flush(&self) -> Result<(), FlushError> {
        (**self).flush()
    }
}
