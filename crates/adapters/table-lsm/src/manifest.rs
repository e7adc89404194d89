//! The manifest: the list of runs. Replacing it is the only way in which the stored table changes.
//!
//! It is [`MAGIC`], the format version, the number of runs, each run, and a checksum of all that. A run is the number
//! of its slices, and for each slice its file's description and its bounds.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::encoding::{Decoder, damaged, put_bytes, put_checksum, put_size, put_varint};
use crate::file::{FileDescription, FileStore, SortedFile};
use crate::run::{FileSlice, Run};

/// Encodes the manifest of `runs`, whose files must be on disk.
pub(crate) fn encode(runs: &[Run]) -> Vec<u8> {
    let runs = runs.iter().filter(|run| !run.is_empty());
    let mut out = MAGIC.to_vec();
    put_varint(&mut out, VERSION);
    put_size(&mut out, runs.clone().count());
    for run in runs {
        put_size(&mut out, run.slices().len());
        for slice in run.slices() {
            let file = slice.file.on_disk().expect("stored runs have no files in memory").description;
            put_varint(&mut out, file.id);
            put_size(&mut out, file.index_offset);
            put_size(&mut out, file.index_bytes);
            put_checksum(&mut out, file.index_checksum);
            put_bytes(&mut out, &slice.first);
            put_bytes(&mut out, &slice.end);
        }
    }
    let checksum = xxh3_64(&out);
    put_checksum(&mut out, checksum);
    out
}

/// Verifies a manifest, and opens its files.
pub(crate) fn open_runs(manifest: &[u8], store: &Arc<FileStore>) -> io::Result<Vec<Run>> {
    let verified = manifest.split_last_chunk().filter(|(body, sum)| xxh3_64(body) == u64::from_le_bytes(**sum));
    let body = verified.and_then(|(body, _)| body.strip_prefix(MAGIC));
    let mut decoder = Decoder(body.ok_or_else(|| damaged("the manifest has a wrong checksum"))?);
    if decoder.varint() != Some(VERSION) {
        let text = "a newer release wrote the table: use that release";
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    let runs = decode_runs(&mut decoder).ok_or_else(|| damaged("the manifest is malformed"))?;
    runs.into_iter().map(|slices| open_run(slices, store)).collect()
}

fn open_run(listed: Vec<ListedSlice>, store: &Arc<FileStore>) -> io::Result<Run> {
    let mut slices = Vec::with_capacity(listed.len());
    for of_one_file in listed.chunk_by(|one, other| one.file.id == other.file.id) {
        let file = Arc::new(SortedFile::open(store, of_one_file[0].file)?);
        for ListedSlice { first, end, .. } in of_one_file {
            slices.push(FileSlice { file: Arc::clone(&file), first: first.clone(), end: end.clone() });
        }
    }
    Ok(Run::from_iter(slices))
}

pub(crate) fn decode_runs(decoder: &mut Decoder<'_>) -> Option<Vec<Vec<ListedSlice>>> {
    (0..decoder.size()?).map(|_| (0..decoder.size()?).map(|_| ListedSlice::decode(decoder)).collect()).collect()
}

pub(crate) struct ListedSlice {
    file: FileDescription,
    first: Bytes,
    end: Bytes,
}

impl ListedSlice {
    fn decode(decoder: &mut Decoder<'_>) -> Option<Self> {
        let file = FileDescription {
            id: decoder.varint()?,
            index_offset: decoder.size()?,
            index_bytes: decoder.size()?,
            index_checksum: decoder.checksum()?,
        };
        let first = Bytes::copy_from_slice(decoder.bytes()?);
        let end = Bytes::copy_from_slice(decoder.bytes()?);
        (first < end).then_some(Self { file, first, end })
    }
}

pub(crate) const MAGIC: &[u8] = b"blockraft-lsm\n";
const VERSION: u64 = 1;
