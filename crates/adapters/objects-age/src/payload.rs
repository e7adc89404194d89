//! Encrypts a whole object, and decrypts any range of it. age authenticates each chunk of 64 KiB separately.

use std::cell::RefCell;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::Range;

use age::{Decryptor, Encryptor};

use crate::header::AgeHeader;
use crate::key::EncryptionKey;

/// Overwrites the plaintext with the ciphertext, so that a large object isn't in memory twice.
pub(crate) fn encrypt(encryptor: Encryptor, mut object: Vec<u8>) -> io::Result<Vec<u8>> {
    // Encryption is in place, so ciphertext waits in this buffer until the plaintext that it will overwrite has been
    // read.
    let pending = RefCell::new(Vec::new());
    let mut writer = encryptor.wrap_output(PendingBytes(&pending))?;
    let mut read = 0;
    let mut written = 0;
    while read < object.len() {
        let end = object.len().min(read + CHUNK_BYTES as usize);
        writer.write_all(&object[read..end])?;
        read = end;
        let mut pending = pending.borrow_mut();
        let count = pending.len().min(read - written);
        object[written..written + count].copy_from_slice(&pending[..count]);
        pending.drain(..count);
        written += count;
    }
    writer.finish()?;
    let rest = pending.take();
    object.truncate(written);
    object.reserve_exact(rest.len());
    object.extend_from_slice(&rest);
    Ok(object)
}

/// Returns the byte range of the stored object that holds the encrypted chunks for the plaintext `range`. `range` must
/// be within the plaintext.
pub(crate) fn stored_range(header: &AgeHeader, range: &Range<u64>) -> Range<u64> {
    let start_of = |chunk: u64| header.bytes.len() as u64 + chunk * (CHUNK_BYTES + TAG_BYTES);
    start_of(range.start / CHUNK_BYTES)..start_of(range.end.div_ceil(CHUNK_BYTES)).min(stored_length(header))
}

/// The plaintext length of an object that has `stored` bytes. If that stored length is wrong, returns the length of the
/// chunks before the damage.
pub(crate) fn plain_length(header: &AgeHeader, stored: u64) -> u64 {
    if stored == stored_length(header) {
        return header.length;
    }
    let chunks = stored.saturating_sub(header.bytes.len() as u64) / (CHUNK_BYTES + TAG_BYTES);
    chunks.min(header.length.saturating_sub(1) / CHUNK_BYTES) * CHUNK_BYTES
}

fn stored_length(header: &AgeHeader) -> u64 {
    header.bytes.len() as u64 + header.length + header.length.div_ceil(CHUNK_BYTES).max(1) * TAG_BYTES
}

/// Decrypts `chunks`, the bytes in the [`stored_range`] of `range`, in place, and returns the plaintext of `range`.
/// Returns `None` if a chunk fails authentication.
pub(crate) fn decrypt(key: &EncryptionKey, header: &AgeHeader, chunks: Vec<u8>, range: &Range<u64>) -> Option<Vec<u8>> {
    let object = RefCell::new(chunks);
    let offset = stored_range(header, range).start;
    let file = PartlyFetchedObject { header: &header.bytes, chunks: &object, offset, position: 0 };
    let mut reader = Decryptor::new_buffered(BufReader::with_capacity(header.bytes.len(), file))
        .ok()?
        .decrypt([key.identity()].into_iter())
        .ok()?;
    // Work around the `age` reader: a seek to the start of a chunk that isn't loaded makes it read the end of the file,
    // which we may not have fetched. So first load the chunk by seeking to an odd offset, which is never a chunk's
    // start.
    reader.seek(SeekFrom::Start(range.start | 1)).ok()?;
    reader.seek(SeekFrom::Start(range.start)).ok()?;
    let length = (range.end - range.start) as usize;
    let mut piece = vec![0; length.min(CHUNK_BYTES as usize)];
    // Decrypting in place is safe: the reader consumes a whole chunk before it returns any of its plaintext, so no
    // unread ciphertext is overwritten.
    for start in (0..length).step_by(CHUNK_BYTES as usize) {
        piece.truncate(length - start);
        reader.read_exact(&mut piece).ok()?;
        object.borrow_mut().get_mut(start..start + piece.len())?.copy_from_slice(&piece);
    }
    let mut plain = object.take();
    plain.truncate(length);
    Some(plain)
}

struct PendingBytes<'a>(&'a RefCell<Vec<u8>>);

impl Write for PendingBytes<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A stored object of which only the header and the chunks at `offset` were fetched.
struct PartlyFetchedObject<'a> {
    header: &'a [u8],
    chunks: &'a RefCell<Vec<u8>>,
    offset: u64,
    position: u64,
}

impl Read for PartlyFetchedObject<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let chunks = self.chunks.borrow();
        let (part, at) =
            self.position.checked_sub(self.offset).map_or((self.header, self.position), |at| (chunks.as_slice(), at));
        let count = part.get(at as usize..).unwrap_or_default().read(buffer)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Seek for PartlyFetchedObject<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.position = match to {
            SeekFrom::Start(position) => position,
            SeekFrom::Current(step) => self.position.saturating_add_signed(step),
            SeekFrom::End(_) => return Err(io::ErrorKind::Unsupported.into()),
        };
        Ok(self.position)
    }
}

const CHUNK_BYTES: u64 = 64 << 10;

const TAG_BYTES: u64 = 16;
