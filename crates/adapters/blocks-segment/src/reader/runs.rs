//! Reads small blocks that are adjacent in a segment with one system call.

use blockraft_blocks::{Block, Lookup, Multihash, ReadError};
use bytes::Bytes;

use crate::format::RecordKind;
use crate::index::BlockLocation;
use crate::reader::{SegmentReader, index_failed};

impl SegmentReader {
    /// As [`get`](Self::get) for each block, with one index lookup, and one read per run of adjacent records. The
    /// blocks are hashed together, using SIMD.
    pub(crate) fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        if multihashes.len() < TOGETHER_MIN {
            return multihashes.iter().map(|multihash| self.get(multihash)).collect();
        }
        let locations = self.index.get_many(multihashes).map_err(index_failed)?;
        let mut lookups = vec![Lookup::Absent; multihashes.len()];
        let mut wanted: Vec<PendingRead<'_>> = (multihashes.iter().zip(locations).zip(&mut lookups))
            .filter_map(|((multihash, at), lookup)| Some(PendingRead { multihash, at: at?, lookup }))
            .collect();
        wanted.sort_unstable_by_key(|wanted| (wanted.at.segment, wanted.at.offset));
        let mut bodies = Vec::with_capacity(wanted.len());
        wanted.chunk_by(PendingRead::shares_read_with).try_for_each(|run| self.read_run(run, &mut bodies))?;
        let read = wanted.iter().zip(&bodies).filter_map(|(wanted, body)| Some((*wanted.multihash, body.clone()?)));
        let mut verified = Block::verify_many(read.collect()).into_iter();
        for (wanted, body) in wanted.into_iter().zip(bodies) {
            *wanted.lookup = match body.and_then(|_| verified.next()?.ok()) {
                Some(block) => {
                    self.forget_damage(wanted.multihash, &wanted.at);
                    Lookup::Present(block)
                }
                // The record is damaged, or compaction has moved it. Fall back to `get`, which distinguishes the two
                // cases.
                None => self.get(wanted.multihash)?,
            };
        }
        Ok(lookups)
    }

    /// Reads a run of adjacent records, and appends each block's unverified bytes to `bodies`, or `None` if they can't
    /// be read.
    fn read_run(&self, run: &[PendingRead<'_>], bodies: &mut Vec<Option<Bytes>>) -> Result<(), ReadError> {
        let shared = match run {
            [first, .., last] => {
                let from = first.at.offset;
                self.read_at(&first.at, from, (last.end() - from) as usize)?.map(|bytes| (from, bytes))
            }
            _ => None,
        };
        for wanted in run {
            let body = match &shared {
                // Copy the block out of the shared buffer, so that one block doesn't keep the whole buffer in memory.
                Some((from, bytes)) => {
                    bytes.get((wanted.body() - from) as usize..(wanted.end() - from) as usize).map(<[u8]>::to_vec)
                }
                None => self.read_body(wanted.multihash, &wanted.at)?,
            };
            bodies.push(body.map(Bytes::from));
        }
        Ok(())
    }
}

/// A block to read, and the slot for the result.
struct PendingRead<'a> {
    multihash: &'a Multihash,
    at: BlockLocation,
    lookup: &'a mut Lookup,
}

impl PendingRead<'_> {
    fn body(&self) -> u64 {
        self.at.offset.saturating_add(RecordKind::Block(*self.multihash).header_bytes())
    }

    fn end(&self) -> u64 {
        self.body().saturating_add(self.at.length.into())
    }

    fn shares_read_with(&self, next: &Self) -> bool {
        self.at.segment == next.at.segment && next.end() - self.at.offset <= PAIR_BYTES_MAX
    }
}

/// The minimum number of blocks for a batched read. Fewer blocks are read one by one, which avoids the cost of creating
/// a read view of the index.
const TOGETHER_MIN: usize = 4;

/// The maximum span, in bytes, of two records that are read with one system call. Copying more bytes would cost more
/// than a second call.
const PAIR_BYTES_MAX: u64 = 12 << 10;
