//! An open backup that is read in place, and returns the same bytes on every read.

use core::fmt;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_128;

use crate::storage::files::FileStore;

/// Presents one read-only file under every name.
///
/// The open file is unaffected if its path is replaced or removed. If it is overwritten in place, reading a chunk again
/// fails with [`FileChangedError`]. So once the whole file has been verified, all reads return verified bytes.
pub(crate) struct BackupFile {
    length: u64,
    chunks: Mutex<FileChunks>,
}

impl BackupFile {
    pub(crate) fn new(file: File, length: u64) -> Self {
        Self { length, chunks: Mutex::new(FileChunks { file, checksums: BTreeMap::new(), latest: None }) }
    }
}

impl FileStore for BackupFile {
    fn blocks(&self) -> bool {
        true
    }

    fn length(&self, _name: &str) -> io::Result<u64> {
        Ok(self.length)
    }

    fn read_at(&self, _name: &str, mut offset: u64, mut buffer: &mut [u8]) -> io::Result<()> {
        let mut chunks = self.chunks.lock();
        while !buffer.is_empty() {
            if self.length <= offset {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let start = offset - offset % CHUNK_BYTES;
            let chunk = chunks.read(start, CHUNK_BYTES.min(self.length - start))?;
            // `write` also advances `buffer` past the bytes that it has filled.
            offset += buffer.write(chunk.get((offset - start) as usize..).ok_or(io::ErrorKind::UnexpectedEof)?)? as u64;
        }
        Ok(())
    }

    fn append(&self, _name: &str, _bytes: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn remove(&self, _name: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl fmt::Display for BackupFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the backup")
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the backup file changed while it was read")]
pub(crate) struct FileChangedError;

/// Reads a file in chunks, identified by their offset, and detects a chunk that has changed since its first read.
struct FileChunks {
    file: File,
    /// The checksum of each chunk, from its first read.
    checksums: BTreeMap<u64, u128>,
    latest: Option<(u64, Vec<u8>)>,
}

impl FileChunks {
    fn read(&mut self, start: u64, length: u64) -> io::Result<&[u8]> {
        let chunk = match self.latest.take() {
            Some((offset, chunk)) if offset == start => chunk,
            _ => self.load(start, length)?,
        };
        Ok(&self.latest.insert((start, chunk)).1)
    }

    fn load(&mut self, start: u64, length: u64) -> io::Result<Vec<u8>> {
        let mut chunk = Vec::with_capacity(length as usize);
        self.file.seek(SeekFrom::Start(start))?;
        (&self.file).take(length).read_to_end(&mut chunk)?;
        let checksum = xxh3_128(&chunk);
        if chunk.len() as u64 != length || *self.checksums.entry(start).or_insert(checksum) != checksum {
            return Err(io::Error::other(FileChangedError));
        }
        Ok(chunk)
    }
}

/// The size of the chunks in which a backup is read and checksummed. At this size, the checksums of a terabyte take
/// about 12 MiB.
const CHUNK_BYTES: u64 = 4 << 20;
