//! The entries of a directory as a stream.

use blockraft_blocks::Cid;
use futures::{Stream, StreamExt, stream};
use thiserror::Error;

use crate::access::BlockAccess;
use crate::dag::directory::{Listing, ReadDirectoryError};
use crate::dag::entry::Entry;
use crate::dag::step::Step;
use crate::decoding::decode_offloaded;
use crate::fetch::{FetchError, fetch};
use crate::memory_budget::MemoryReservation;

/// Why a directory can't be listed to the end.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ListError {
    /// A block is absent or unreadable.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The DAG isn't a valid directory.
    #[error(transparent)]
    Directory(#[from] ReadDirectoryError),
}

/// Lists `directory`: by name if plain, by the hashes of the names if sharded. Names are untrusted:
/// [`is_safe_name`](crate::dag::entry::is_safe_name) tells whether a file can have a name.
pub fn list<'a, A: BlockAccess + 'a>(
    access: A,
    directory: Cid,
) -> impl Stream<Item = Result<Entry, ListError>> + Send + Unpin + 'a {
    let listing = Some(Listing::new(directory).with_blocks_ahead(BLOCKS_AHEAD));
    let memory = access.memory_budget().charge(0);
    Box::pin(
        stream::unfold((access, listing, memory), |(access, listing, mut memory)| async move {
            let next = next_entry(&access, listing?, &mut memory).await;
            match next {
                Ok((entry, listing)) => Some((Ok(entry?), (access, Some(listing), memory))),
                Err(error) => Some((Err(error), (access, None, memory))),
            }
        })
        .fuse(),
    )
}

/// Returns the listing's next entry, fetching blocks as needed. Grows the reservation `memory` to cover the largest
/// batch of blocks so far, with its decoded entries.
async fn next_entry<A: BlockAccess>(
    access: &A,
    mut listing: Listing,
    memory: &mut MemoryReservation,
) -> Result<(Option<Entry>, Listing), ListError> {
    let mut step = listing.step();
    loop {
        let blocks = match step? {
            Step::Ready(entry) => return Ok((entry, listing)),
            Step::Need(cids) => fetch(access, &cids).await?,
        };
        blocks.iter().for_each(|block| listing.give(block));
        let bytes: usize = blocks.iter().map(|block| block.bytes().len()).sum();
        memory.resize(memory.bytes().max(MEMORY_PER_BYTE * bytes));
        let cost = blocks.first().map_or(0, |block| block.bytes().len());
        (step, listing) = decode_offloaded(cost, move || (listing.step(), listing)).await;
    }
}

/// The estimated memory of a directory block and its decoded entries, as a multiple of the block's length.
const MEMORY_PER_BYTE: usize = 5;

/// The maximum number of blocks fetched in one request.
const BLOCKS_AHEAD: usize = 16;
