//! Reads small blocks that are adjacent in a segment with one system call.

use blockraft_blocks::{Block, Lookup, Multihash, ReadError};

use crate::format::RecordKind;
use crate::index::Location;
use crate::reader::{Reader, index_failed};

impl Reader {
    /// As [`get`](Self::get) for each block, with one index lookup, and one read per run of adjacent records.
    pub(crate) fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        if multihashes.len() < TOGETHER_MIN {
            return multihashes.iter().map(|multihash| self.get(multihash)).collect();
        }
        let locations = self.index.get_many(multihashes).map_err(index_failed)?;
        let mut lookups = vec![Lookup::Absent; multihashes.len()];
        let mut wanted: Vec<Wanted<'_>> = (multihashes.iter().zip(locations).zip(&mut lookups))
            .filter_map(|((multihash, at), lookup)| Some(Wanted { multihash, at: at?, lookup }))
            .collect();
        wanted.sort_unstable_by_key(|wanted| (wanted.at.segment, wanted.at.offset));
        wanted.chunk_by_mut(Wanted::shares_read_with).try_for_each(|run| self.read_run(run))?;
        Ok(lookups)
    }

    fn read_run(&self, run: &mut [Wanted<'_>]) -> Result<(), ReadError> {
        let shared = match &*run {
            [first, .., last] => {
                let from = first.at.offset;
                self.read_at(&first.at, from, (last.end() - from) as usize)?.map(|bytes| (from, bytes))
            }
            _ => None,
        };
        for wanted in run {
            let block = match &shared {
                // Copied, so that one block doesn't keep the whole run in memory.
                Some((from, bytes)) => bytes
                    .get((wanted.body() - from) as usize..(wanted.end() - from) as usize)
                    .and_then(|body| Block::verify(*wanted.multihash, body.to_vec()).ok()),
                None => self.read(wanted.multihash, &wanted.at)?,
            };
            *wanted.lookup = match block {
                Some(block) => {
                    self.forget_damage(wanted.multihash, &wanted.at);
                    Lookup::Present(block)
                }
                // The copy is damaged, or compaction has moved it.
                None => self.get(wanted.multihash)?,
            };
        }
        Ok(())
    }
}

/// A block to read, and the place for the result.
struct Wanted<'a> {
    multihash: &'a Multihash,
    at: Location,
    lookup: &'a mut Lookup,
}

impl Wanted<'_> {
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

/// Fewer blocks are read one by one, which needs no view of the index.
const TOGETHER_MIN: usize = 8;

/// Two records share a read if they span at most this many bytes. Copying more would cost more than a second call.
const PAIR_BYTES_MAX: u64 = 12 << 10;
