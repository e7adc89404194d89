//! An application's snapshot as a stream of bytes or of items.

use core::fmt;
use std::io::{self, BufRead, Read, Write};

use postcard::{DecodeError, DeserializerError, SerializerError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::schema::notes::{note, note_bytes};
use crate::schema::variants::have_same_variants;

/// A frozen state, which is written while later commands are applied.
pub struct Snapshot {
    write: Box<WriteFn>,
    /// Whether the on-disk block list of `blockraft-raft-blocks` stores everything that this snapshot contains.
    pub(crate) is_of_block_list: bool,
}

type WriteFn = dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send;

impl Snapshot {
    /// A snapshot of items, such as the pairs of a cloned map, for [`SnapshotReader::items`].
    ///
    /// Items are encoded one at a time. Each is decoded again as a check, so that the log is never compacted in favour
    /// of an unreadable snapshot. A small state can be a single item.
    #[must_use]
    pub fn of_items(items: impl IntoIterator<Item: Serialize + DeserializeOwned> + Send + 'static) -> Self {
        Self::of_bytes(|out| items.into_iter().try_for_each(|item| write_noted(out, &item)))
    }

    /// A snapshot in the application's own format. The stream is buffered.
    #[must_use]
    pub fn of_bytes(write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static) -> Self {
        Self { write: Box::new(write), is_of_block_list: false }
    }

    /// For `blockraft-raft-blocks`: marks this snapshot as containing only what its on-disk replicated block list
    /// stores. A wrapper that adds its own data creates a new snapshot, which lacks the mark.
    #[doc(hidden)]
    #[must_use]
    pub fn of_block_list(self) -> Self {
        Self { is_of_block_list: true, ..self }
    }

    /// Writes the snapshot, for example as a backup or as a part of a larger snapshot.
    ///
    /// # Errors
    /// Those of `out` and of the encoding.
    pub fn write_to(self, out: &mut dyn Write) -> io::Result<()> {
        (self.write)(out)
    }
}

/// Reads what a [`Snapshot`] wrote: as items, or as bytes through [`Read`].
pub struct SnapshotReader<'a>(&'a mut dyn BufRead);

impl<'a> SnapshotReader<'a> {
    /// A reader of the output of [`Snapshot::write_to`].
    pub fn new(source: &'a mut dyn BufRead) -> Self {
        Self(source)
    }

    /// The next item of [`Snapshot::of_items`].
    ///
    /// # Errors
    /// The snapshot has ended, can't be read, or has an item of another type.
    pub fn item<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        // Skip the type check at the end of the snapshot: an application may try to read an item that older snapshots
        // don't have.
        if !self.0.fill_buf()?.is_empty() {
            note::<T>()?;
        }
        self.own_item()
    }

    /// As [`item`](Self::item), but without the type check. Used for this crate's own types, which have versioned
    /// formats.
    pub(crate) fn own_item<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut length = [0; 4];
        let mut bytes = Vec::new();
        self.read_exact(&mut length)?;
        self.take(u32::from_le_bytes(length).into()).read_to_end(&mut bytes)?;
        decode(&bytes)
    }

    /// All remaining items, up to the first error.
    pub fn items<T: DeserializeOwned>(mut self) -> impl Iterator<Item = io::Result<T>> {
        let mut has_failed = false;
        core::iter::from_fn(move || {
            if has_failed || self.0.fill_buf().is_ok_and(<[u8]>::is_empty) {
                return None;
            }
            Some(self.item().inspect_err(|_| has_failed = true))
        })
    }
}

impl Read for SnapshotReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshot").finish_non_exhaustive()
    }
}

impl fmt::Debug for SnapshotReader<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotReader").finish_non_exhaustive()
    }
}

fn write_noted<T: Serialize + DeserializeOwned>(out: &mut dyn Write, item: &T) -> io::Result<()> {
    note::<T>()?;
    write_item(out, item)
}

/// Writes the encoding of `item` with a four-byte length prefix.
pub(crate) fn write_item(out: &mut dyn Write, item: &(impl Serialize + DeserializeOwned)) -> io::Result<()> {
    let bytes = encode_readable(item)?;
    let length =
        u32::try_from(bytes.len()).map_err(|_| io::Error::other("a snapshot item is 4 GiB or more: split it"))?;
    note_bytes(size_of_val(&length) + bytes.len());
    out.write_all(&length.to_le_bytes())?;
    out.write_all(&bytes)
}

/// Encodes `value`, and checks that it decodes with the same enum variants.
pub(crate) fn encode_readable<T: Serialize + DeserializeOwned>(value: &T) -> io::Result<Vec<u8>> {
    append_readable(value, Vec::with_capacity(64))
}

/// As [`encode_readable`], but appends the encoding to `bytes`.
pub(crate) fn append_readable<T: Serialize + DeserializeOwned>(value: &T, bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    let start = bytes.len();
    let with_advice = |error: io::Error| io::Error::new(error.kind(), format!("{error}; {UNSUPPORTED}"));
    let bytes = append_encoded(value, bytes).map_err(with_advice)?;
    let decoded = decode::<T>(bytes.split_at(start).1).map_err(with_advice)?;
    if have_same_variants(value, &decoded) { Ok(bytes) } else { Err(invalid::<T>("decode", OTHER_VARIANT)) }
}

pub(crate) fn encode<T: Serialize>(value: &T) -> io::Result<Vec<u8>> {
    append_encoded(value, Vec::with_capacity(64))
}

pub(crate) fn append_encoded<T: Serialize>(value: &T, mut bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    match postcard::to_extend(value, &mut bytes) {
        Ok(()) => Ok(bytes),
        Err(SerializerError::SeqLengthUnknown) => Err(invalid::<T>("encode", "a sequence or map has no known length")),
        Err(_) => Err(invalid::<T>("encode", "its `Serialize` implementation failed")),
    }
}

/// Decodes all of `bytes`. Remaining bytes are an error, since they would be a field that this version of the type
/// ignores.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    postcard::from_bytes_exact(bytes).map_err(|error| {
        // Provide readable causes, since postcard's own messages are only the names of its error variants.
        let cause = match error {
            DeserializerError::TrailingBytes => "bytes are left over after the value",
            DeserializerError::Decode(DecodeError::Pop(_)) => "the input is truncated",
            DeserializerError::UnsupportedDeserAny
            | DeserializerError::UnsupportedDeserIdent
            | DeserializerError::UnsupportedDeserIgnoredAny => "the type needs a self-describing format",
            _ => "the bytes aren't a value of this type",
        };
        invalid::<T>("decode", cause)
    })
}

fn invalid<T>(verb: &str, cause: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("postcard can't {verb} `{}`: {cause}", core::any::type_name::<T>()),
    )
}

const UNSUPPORTED: &str = "avoid serde's `tag`, `untagged`, `flatten` and `skip_serializing_if`, and keep JSON as text";
const OTHER_VARIANT: &str = "it becomes another variant; move variants with serde's `skip` to the end of their enum";
