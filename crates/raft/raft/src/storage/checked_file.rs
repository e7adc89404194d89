//! The format of identities, snapshots and backups: [`MAGIC`], a format byte, a header item, a body, and a checksum.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Take, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::Xxh3;

use crate::error::{Error, failed, lost};
use crate::snapshot::{Snapshot, SnapshotReader, write_item};
use crate::storage::files::{FileStore, temporary};

/// Replaces the file `name` atomically, and returns its length.
pub(crate) fn write(
    files: &dyn FileStore,
    name: &str,
    header: &(impl Serialize + DeserializeOwned),
    body: Snapshot,
) -> io::Result<u64> {
    write_with(files, name, header, body, |_| Ok(()))
}

/// As [`write`](fn@write), but calls `prepare` with the temporary name of the finished file before that file replaces
/// the old one.
pub(crate) fn write_with(
    files: &dyn FileStore,
    name: &str,
    header: &(impl Serialize + DeserializeOwned),
    body: Snapshot,
    prepare: impl FnOnce(&str) -> io::Result<()>,
) -> io::Result<u64> {
    let unfinished = temporary(name);
    files.remove(&unfinished)?;
    let written = encode(&|bytes| files.append(&unfinished, bytes), FIRST_FORMAT, header, body);
    // Remove the unfinished file after an error: if the disk is full, the log needs the space.
    written.and_then(|()| prepare(&unfinished)).inspect_err(|_| drop(files.remove(&unfinished)))?;
    files.rename(&unfinished, name)?;
    files.length(name)
}

/// Encodes a complete file, including its checksum, and passes the bytes to `append` in large chunks.
pub(crate) fn encode(
    append: AppendFn<'_>,
    format: u8,
    header: &(impl Serialize + DeserializeOwned),
    body: Snapshot,
) -> io::Result<()> {
    let mut out = BufWriter::with_capacity(WRITE_BYTES, ChecksumWriter { append, hash: Xxh3::new() });
    out.write_all(&start(format))?;
    write_item(&mut out, header)?;
    body.write_to(&mut out)?;
    append(&out.into_inner()?.hash.digest128().to_le_bytes())
}

pub(crate) type AppendFn<'a> = &'a dyn Fn(&[u8]) -> io::Result<()>;

/// Reads the entire file, and fails if its content doesn't match the checksum at its end.
pub(crate) fn verify(files: &dyn FileStore, name: &str) -> io::Result<()> {
    let mut source = ContentReader::open(files, name)?;
    let mut hash = Xxh3::new();
    let mut stored = [0; CHECKSUM_BYTES];
    while let bytes @ [_, ..] = source.fill_buf()? {
        hash.update(bytes);
        source.consume(source.buffer().len());
    }
    files.read_at(name, source.get_ref().end, &mut stored)?;
    if stored == hash.digest128().to_le_bytes() { Ok(()) } else { Err(damaged(name)) }
}

/// Opens a file that has been [verified](verify), and returns its header and a reader for its body.
pub(crate) fn open<'a, H: DeserializeOwned>(files: &'a dyn FileStore, name: &'a str) -> io::Result<(H, impl BufRead)> {
    open_up_to(FIRST_FORMAT, files, name).map(|(_, header, body)| (header, body))
}

/// As [`open`], for a file of any format up to `newest`. Also returns the format. The returned reader's `limit` is the
/// length of the body.
pub(crate) fn open_up_to<'a, H: DeserializeOwned>(
    newest: u8,
    files: &'a dyn FileStore,
    name: &'a str,
) -> io::Result<(u8, H, Take<impl BufRead>)> {
    let source = ContentReader::open(files, name)?;
    let length = source.get_ref().end;
    let mut source = source.take(length);
    let mut start = [0; MAGIC.len() + 1];
    source.read_exact(&mut start)?;
    let [magic @ .., format] = start;
    if magic != MAGIC || !(FIRST_FORMAT..=newest).contains(&format) {
        return Err(io::Error::other(format!("the file `{name}` has a newer format: use the release that wrote it")));
    }
    Ok((format, SnapshotReader::new(&mut source).own_item()?, source))
}

/// Returns the bytes with which a file of this `format` begins: `MAGIC` and the format byte.
pub(crate) fn start(format: u8) -> Vec<u8> {
    [&MAGIC[..], &[format]].concat()
}

/// Converts an error from reading the member's own files at startup. A damaged file becomes `DataLost`, since a restart
/// wouldn't repair it.
pub(crate) fn unreadable(files: &dyn FileStore, error: io::Error) -> Error {
    error.downcast::<DamagedFileError>().map_or_else(failed(format!("loading {files}")), |damaged| lost(files, damaged))
}

fn damaged(name: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, DamagedFileError(name.to_owned()))
}

#[derive(Debug, thiserror::Error)]
#[error("the file `{0}` is damaged")]
struct DamagedFileError(String);

struct ChecksumWriter<'a> {
    append: AppendFn<'a>,
    hash: Xxh3,
}

impl Write for ChecksumWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let bytes = bytes.get(..WRITE_BYTES).unwrap_or(bytes);
        self.hash.update(bytes);
        (self.append)(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads a file's content up to its trailing checksum.
struct ContentReader<'a> {
    files: &'a dyn FileStore,
    name: &'a str,
    offset: u64,
    end: u64,
}

impl<'a> ContentReader<'a> {
    fn open(files: &'a dyn FileStore, name: &'a str) -> io::Result<BufReader<Self>> {
        let end = files.length(name)?.checked_sub(CHECKSUM_BYTES as u64).ok_or_else(|| damaged(name))?;
        Ok(BufReader::with_capacity(end.min(READ_BYTES) as usize, Self { files, name, offset: 0, end }))
    }
}

impl Read for ContentReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = (self.end - self.offset).min(buffer.len() as u64);
        self.files.read_at(self.name, self.offset, buffer.split_at_mut(length as usize).0)?;
        self.offset += length;
        Ok(length as usize)
    }
}

const MAGIC: [u8; 7] = *b"blkraft";
pub(crate) const FIRST_FORMAT: u8 = 1;

pub(crate) const CHECKSUM_BYTES: usize = 16;
pub(crate) const WRITE_BYTES: usize = 2 << 20;
const READ_BYTES: u64 = 256 << 10;
