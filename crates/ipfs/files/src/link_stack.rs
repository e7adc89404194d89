//! The links that a walk has yet to follow: the next ones in memory, and the others in a temporary file.

use std::{io, mem};

use blockraft_blocks::Cid;
use bytes::Bytes;

use crate::spill_file::SpillFile;

/// An unbounded stack of links. At most two chunks of it are in memory, and the rest is in a temporary file.
#[derive(Debug, Default)]
pub struct LinkStack {
    /// The top chunk of the stack. Each link is encoded as its CID and name, followed by their lengths and the caller's
    /// number.
    top: Vec<u8>,
    /// The chunk below `top`, kept in memory so that alternating pushes and pops don't access the file each time.
    below: Vec<u8>,
    file: Option<SpillFile>,
    /// The offset and the length of each chunk in the file.
    chunks: Vec<(u64, usize)>,
}

impl LinkStack {
    /// Pushes a link, with a name and an arbitrary number that `pop` returns with it.
    ///
    /// # Errors
    ///
    /// Creating or writing the temporary file failed.
    pub fn push(&mut self, cid: &Cid, name: &[u8], number: u64) -> io::Result<()> {
        if self.top.len() >= CHUNK_BYTES {
            let chunk = mem::replace(&mut self.below, mem::take(&mut self.top));
            self.write(&chunk)?;
        }
        let cid = cid.to_bytes();
        self.top.extend_from_slice(&cid);
        self.top.extend_from_slice(name);
        for number in [cid.len() as u64, name.len() as u64, number] {
            self.top.extend_from_slice(&number.to_le_bytes());
        }
        Ok(())
    }

    /// Removes the latest link, and returns it with its name and number.
    ///
    /// # Errors
    ///
    /// The temporary file can't be read, or is corrupt.
    pub fn pop(&mut self) -> io::Result<Option<(Cid, Bytes, u64)>> {
        if self.top.is_empty() {
            self.top = if self.below.is_empty() { self.read()? } else { mem::take(&mut self.below) };
        }
        if self.top.is_empty() {
            return Ok(None);
        }
        self.take_link().map(Some).ok_or_else(|| io::Error::other("a temporary file is corrupt"))
    }

    fn take_link(&mut self) -> Option<(Cid, Bytes, u64)> {
        let number = self.take_number()?;
        let name_bytes = self.take_number()?;
        let cid_bytes = self.take_number()?;
        let name = self.take(name_bytes)?;
        Some((Cid::from_bytes(&self.take(cid_bytes)?).ok()?, name.into(), number))
    }

    fn take_number(&mut self) -> Option<u64> {
        let number = u64::from_le_bytes(*self.top.last_chunk()?);
        self.top.truncate(self.top.len() - size_of::<u64>());
        Some(number)
    }

    fn take(&mut self, bytes: u64) -> Option<Vec<u8>> {
        Some(self.top.split_off(self.top.len().checked_sub(usize::try_from(bytes).ok()?)?))
    }

    fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        if chunk.is_empty() {
            return Ok(());
        }
        let file = self.file.take().map_or_else(|| SpillFile::new(0), Ok)?;
        let offset = self.chunks.last().map_or(0, |(offset, bytes)| offset + *bytes as u64);
        self.file.insert(file).write_at(offset, chunk)?;
        self.chunks.push((offset, chunk.len()));
        Ok(())
    }

    fn read(&mut self) -> io::Result<Vec<u8>> {
        let (Some(file), Some((offset, bytes))) = (&mut self.file, self.chunks.pop()) else { return Ok(Vec::new()) };
        let mut chunk = vec![0; bytes];
        file.read_at(offset, &mut chunk)?;
        Ok(chunk)
    }
}

/// The size in bytes at which a chunk is full; its last link may exceed it. Just below a power of two, so that the last
/// link doesn't make the `Vec` double.
const CHUNK_BYTES: usize = 120 << 10;
