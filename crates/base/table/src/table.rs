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
    /// Whether the batch was written is unknown.
    fn write(&self, batch: WriteBatch) -> Result<(), WriteError>;

    /// Whether a small batch would now be written to memory alone, without a wait for the disk or for a view. By
    /// default never. The call itself must not wait for the disk. Another thread may make the result outdated before
    /// the write.
    fn has_memory_capacity(&self) -> bool {
        false
    }

    /// The space of the table's volume, from one call of the file system. By default `None`, as for a table in memory.
    ///
    /// A replicated state uses it to stop growing before the volume is full, so a wrapper should forward it.
    fn space(&self) -> Option<TableDiskSpace> {
        None
    }

    /// Brings [`TableDiskSpace::reusable_bytes`] up to date, unless it has done so recently. It may read the whole table, and delay writes.
    fn count_reusable_space(&self) {}

    /// Makes all batches written before the call durable.
    ///
    /// # Errors
    /// No further batch is known to be durable.
    fn flush(&self) -> Result<(), FlushError>;
}

/// A consistent view of a table.
pub trait View {
    /// The value of a key.
    ///
    /// # Errors
    /// The table couldn't be read. An absent key is no error.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError>;

    /// The value of each key, in order. By default with one [`get`](Self::get) for each.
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

    /// As [`scan`](Self::scan), for values that may be large. By default with one `scan` for each pair.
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

/// Keys from `first` on and before `end`.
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
    /// Removes all keys of a range, at a cost independent of their number.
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
