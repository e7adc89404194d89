//! Remembers the CIDs of added files, so that the next run reads only changed files.
//!
//! The file has a header, a record for each added file, and the SHA-256 multihash of the records. A record is a
//! sequence of fields, each preceded by a length byte: key, total size, CID, the multihashes of all blocks, and an
//! empty field. The key is a multihash. If recent runs didn't see the file, one more byte counts those runs.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::iter::from_fn;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_blocks::{Cid, HashCode, Multihash};
use blockraft_platform::durable_file;
use bytes::Bytes;

use crate::access::{BlockAccess, BlockAccessError};
use crate::add::AddedFile;
use crate::disk::scan::{ScannedEntry, ScannedEntryKind};
use crate::disk::unfinished::UnfinishedPath;
use crate::offload::offload;
use crate::tree::TreeOptions;

/// A persistent cache of the CIDs of files added by recent runs of [`insert_changed`](crate::disk::insert_changed).
///
/// A file counts as unchanged if its path below the top directory, its inode, length, modification time and change
/// time, and the options are the same. The multihashes of all cached files' blocks are kept in memory.
#[derive(Debug)]
pub struct FileCache {
    path: PathBuf,
    /// The records of earlier runs.
    known: HashMap<Bytes, CacheRecord>,
    /// The encoded cache records of the files that this run has read.
    added: Vec<u8>,
    /// When the cache was opened, in nanoseconds since 1970.
    pub(crate) opened: i128,
    reused: (u64, u64),
}

#[derive(Debug)]
struct CacheRecord {
    /// The encoded fields of the record, except for its key.
    fields: Bytes,
    /// The number of earlier runs that added records to the cache without encountering this file. `None` once this run
    /// has encountered it.
    missed: Option<u8>,
}

impl FileCache {
    /// Reads the cache at `path`, or creates it. A damaged cache counts as empty.
    ///
    /// # Errors
    ///
    /// The file can't be read or written; [`io::ErrorKind::InvalidData`] if it isn't a cache file.
    pub async fn open(path: &Path) -> io::Result<Self> {
        let opened = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos().cast_signed();
        let path = path.to_owned();
        let open = move || Ok((read(&path)?, fs::canonicalize(path)?));
        let opening: io::Result<_> = offload(open).await;
        opening.map(|(known, path)| Self { path, known, added: Vec::new(), opened, reused: (0, 0) })
    }

    /// Removes from the cache every file that has a block missing from `access`. Call it before adding to a store, and
    /// in a cluster inside of [`keep()`](crate::keep()).
    ///
    /// # Errors
    ///
    /// [`BlockAccessError`] if the presence of a block is unknown.
    pub async fn forget_missing<A: BlockAccess + ?Sized>(&mut self, access: &A) -> Result<(), BlockAccessError> {
        let mut asked = Vec::new();
        let mut lacking = HashSet::new();
        for (key, record) in &self.known {
            for name in fields(&mut record.fields.clone()).skip(2) {
                match Multihash::from_bytes(&name) {
                    Ok(name) => asked.push((key.clone(), name)),
                    Err(_) => drop(lacking.insert(key.clone())),
                }
                if asked.len() == ASKED_AT_ONCE {
                    lacking.extend(keys_of_absent(access, &mut asked).await?);
                }
            }
        }
        lacking.extend(keys_of_absent(access, &mut asked).await?);
        self.known.retain(|key, _| !lacking.contains(key));
        Ok(())
    }

    /// The number of files that were taken from the cache instead of being read, and their total size in bytes.
    #[must_use]
    pub const fn reused(&self) -> (u64, u64) {
        self.reused
    }

    /// Writes the cache to the disk. Call it after a failed run too.
    ///
    /// A file is forgotten once three runs have read other files without seeing it.
    ///
    /// # Errors
    ///
    /// The cache file can't be written. Its previous content is then unchanged.
    pub async fn save(self) -> io::Result<()> {
        offload(move || {
            // Count this run against the cached files that it didn't see only if it added files, since only such runs
            // make the cache grow.
            let step = u8::from(!self.added.is_empty());
            let mut records = self.added;
            for (key, record) in self.known {
                match record.missed.map_or(0, |missed| missed.saturating_add(step)) {
                    0 => push_field(&mut records, &key),
                    MISSED_MAX.. => continue,
                    missed => push_field(&mut records, &[&key[..], &[missed]].concat()),
                }
                records.extend_from_slice(&record.fields);
            }
            let copy = UnfinishedPath::beside(&self.path);
            let sum = digest(&records);
            records.splice(..0, HEADER.iter().copied());
            records.extend_from_slice(sum.as_bytes());
            durable_file::replace_with(&self.path, &records, copy.path(), |copy| {
                let file = File::create_new(copy)?;
                file.set_permissions(fs::metadata(&self.path)?.permissions()).map(|()| file)
            })
        })
        .await
    }

    /// The cache key of a file. `None` for a pipe, and for a file so new that another change might get the same times.
    pub(super) fn key(&mut self, found: &ScannedEntry, options: TreeOptions) -> Option<Multihash> {
        let (ScannedEntryKind::File { bytes: Some(bytes) }, status) = (&found.kind, &found.status) else { return None };
        let changed = i128::from(status.ctime()) * 1_000_000_000 + i128::from(status.ctime_nsec());
        let is_coarse = status.ctime_nsec() % 10_000_000 == 0;
        let is_settled = changed + if is_coarse { COARSE_TICK } else { FINE_TICK } < self.opened;
        // Leave the top directory's name out of the cache key, so that file system snapshots of one directory, which
        // have different names, share their keys.
        let below = found.in_tree.slice(found.in_tree.iter().position(|byte| *byte == b'/').unwrap_or(0)..);
        let key_of = |path: &Bytes| {
            let file = (path, status.ino(), bytes, found.own, changed);
            // The key hashes `Debug` output. If a release changes that output, the only cost is that the files are read
            // once more.
            digest(
                format!("{file:?} {:?} {:?}", options.unixfs_options(), options.stored_metadata(found.own)).as_bytes(),
            )
        };
        let key = is_settled.then(|| key_of(&below))?;
        // Release 0.3.0 included the top directory's name in the key. If a record exists under that old key, move it to
        // the new key.
        if !self.known.contains_key(key.as_bytes())
            && let Some(record) = self.known.remove(key_of(&found.in_tree).as_bytes())
        {
            self.known.insert(Bytes::copy_from_slice(key.as_bytes()), record);
        }
        Some(key)
    }

    pub(super) fn reuse(&mut self, key: &Multihash, file_size: u64) -> Option<AddedFile> {
        let record = self.known.get_mut(key.as_bytes())?;
        let mut rest = record.fields.clone();
        let mut values = fields(&mut rest);
        let total_size = u64::from_be_bytes(values.next()?.as_ref().try_into().ok()?);
        let cid = Cid::from_bytes(&values.next()?).ok()?;
        record.missed = None;
        self.reused = (self.reused.0 + 1, self.reused.1 + file_size);
        Some(AddedFile { cid, file_size, total_size })
    }

    pub(super) fn remember(&mut self, key: &Multihash, file: &AddedFile, blocks: &[Multihash]) {
        let size = file.total_size.to_be_bytes();
        let cid = file.cid.to_bytes();
        for field in [key.as_bytes(), &size, &cid].into_iter().chain(blocks.iter().map(Multihash::as_bytes)) {
            push_field(&mut self.added, field);
        }
        push_field(&mut self.added, &[]);
    }
}

fn read(path: &Path) -> io::Result<HashMap<Bytes, CacheRecord>> {
    let foreign = || io::Error::new(io::ErrorKind::InvalidData, "the file is not a cache of added files");
    let mut file = File::options().read(true).append(true).create(true).open(path)?;
    if !file.metadata()?.is_file() {
        return Err(foreign());
    }
    let mut header = Vec::new();
    let mut rest = Vec::new();
    (&file).take(HEADER.len() as u64).read_to_end(&mut header)?;
    if !header.is_empty() && header != HEADER {
        return Err(foreign());
    }
    file.read_to_end(&mut rest)?;
    let sum = rest.split_off(rest.len().saturating_sub(DIGEST_BYTES));
    let mut rest = if digest(&rest).as_bytes() == sum { Bytes::from(rest) } else { Bytes::new() };
    let record = || {
        let mut key = fields(&mut rest).next()?;
        let missed = Some(key.get(DIGEST_BYTES).copied().unwrap_or(0));
        key.truncate(DIGEST_BYTES);
        let from = rest.clone();
        fields(&mut rest).for_each(drop);
        Some((key, CacheRecord { fields: from.slice(..from.len() - rest.len()), missed }))
    };
    Ok(from_fn(record).collect())
}

/// Consumes length-prefixed fields from `bytes`, up to the empty field that ends a record.
fn fields(bytes: &mut Bytes) -> impl Iterator<Item = Bytes> {
    from_fn(|| {
        let length = bytes.first().map(|length| usize::from(*length)).filter(|length| *length < bytes.len())?;
        Some(bytes.split_to(1 + length).slice(1..)).filter(|field| !field.is_empty())
    })
}

fn push_field(bytes: &mut Vec<u8>, field: &[u8]) {
    bytes.push(field.len().try_into().expect("an added CID inlines at most 128 bytes"));
    bytes.extend_from_slice(field);
}

/// Drains `asked`, a list of (cache key, block) pairs, and returns the keys whose block is missing from `access`.
async fn keys_of_absent<A: BlockAccess + ?Sized>(
    access: &A,
    asked: &mut Vec<(Bytes, Multihash)>,
) -> Result<Vec<Bytes>, BlockAccessError> {
    let (keys, names): (Vec<_>, Vec<_>) = asked.drain(..).unzip();
    let present = if names.is_empty() { Vec::new() } else { access.has_blocks(&names).await? };
    Ok(keys.into_iter().zip(present).filter_map(|(key, is_present)| (!is_present).then_some(key)).collect())
}

fn digest(bytes: &[u8]) -> Multihash {
    Multihash::of(HashCode::Sha2_256, bytes)
}

const HEADER: &[u8] = b"blockraft added files 1\n";

/// The length of a SHA-256 multihash.
const DIGEST_BYTES: usize = 34;

const MISSED_MAX: u8 = 3;

const ASKED_AT_ONCE: usize = 1_024;

/// The interval in nanoseconds within which a file system may give two changes the same timestamp: two kernel ticks for
/// `FINE_TICK`, and FAT's resolution for `COARSE_TICK`.
const FINE_TICK: i128 = 20_000_000;
const COARSE_TICK: i128 = 2_000_000_000;

#[cfg(test)]
mod tests;
