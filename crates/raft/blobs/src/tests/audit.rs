//! Recounts all references in a state, and compares the results with its records.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_raft_blocks::State;

use crate::chunks::{Digest, chunk_cid, chunk_digest, chunk_length, page_bytes};
use crate::records::{
    BlobData, ContentRecord, GarbageRecord, LeaseRecord, NameRecord, PageRecord, Record, SharedChunkRecord, UsageRecord,
};
use crate::tests::group::TestApp;

/// Returns the first violated invariant.
pub(super) fn audit(app: &TestApp) -> Result<(), &'static str> {
    let state = app.state();
    let contents = BTreeMap::from_iter(ContentRecord::numbered(&state));
    let garbage = BTreeMap::from_iter(GarbageRecord::numbered(&state));
    let names = all::<NameRecord>(&state)?;

    // The number of references to each chunk, and its length.
    let mut chunks = BTreeMap::<Digest, (u64, u64)>::new();
    let mut count_chunks = |digests: &[Digest], size| {
        for (index, digest) in (0..).zip(digests) {
            chunks.entry(*digest).or_insert((0, chunk_length(size, index))).0 += 1;
        }
    };
    let mut references = BTreeMap::<u64, u64>::new();
    for (_, NameRecord { header, data }) in &names {
        match data {
            BlobData::Chunks(digests) => count_chunks(digests, header.size),
            BlobData::Content(id) => {
                *references.entry(*id).or_default() += 1;
                let is_whole =
                    |it: &ContentRecord| it.seal.is_some() && it.size == header.size && it.end == header.size;
                require(contents.get(id).is_some_and(is_whole), "a name refers to an incomplete content")?;
            }
        }
    }
    for content in LeaseRecord::numbered(&state).filter_map(|(_, lease)| lease.content) {
        *references.entry(content).or_default() += 1;
    }
    let recorded = contents.iter().map(|(id, content)| (*id, content.references));
    require(recorded.eq(references), "a content has a wrong reference count")?;

    let mut sizes = BTreeMap::<u64, u64>::new();
    for (id, page) in all::<PageRecord>(&state)? {
        let [content, index] = [&id[..8], &id[8..]].map(|half| u64::from_be_bytes(half.try_into().unwrap()));
        let live_pages = contents.get(&content).map(|content| content.end.div_ceil(page_bytes()));
        let pages = live_pages.xor(garbage.get(&content).map(|garbage| garbage.0));
        require(pages.is_some_and(|pages| index < pages), "a page would never be freed")?;
        *sizes.entry(content).or_default() += page.size;
        count_chunks(&page.chunks, page.size);
    }
    require(contents.iter().all(|(id, content)| *sizes.get(id).unwrap_or(&0) == content.size), "a page is missing")?;

    require(chunks.keys().all(|digest| state.has_block(&chunk_cid(digest))), "a record refers to a deleted chunk")?;
    let listed = BTreeSet::from_iter(app.blocks().list(None).filter_map(|cid| chunk_digest(&cid)));
    require(listed.iter().eq(chunks.keys()), "a chunk has no reference")?;
    let shared = chunks.iter().filter(|(_, (count, _))| *count > 1);
    let shared = shared.map(|(digest, (count, _))| (digest.to_vec(), SharedChunkRecord(count - 1)));
    require(shared.eq(all(&state)?), "a chunk has a wrong reference count")?;
    let chunk_bytes = chunks.values().map(|(_, length)| length).sum();
    let usage = UsageRecord { blobs: names.len() as u64, chunks: chunks.len() as u64, chunk_bytes };
    require(UsageRecord::load(&state, []).map(Option::unwrap_or_default) == Ok(usage), "the usage is wrong")
}

fn all<R: Record>(state: &State<'_>) -> Result<Vec<(Vec<u8>, R)>, &'static str> {
    R::scan(state, Vec::new()).map(|(id, record)| Ok((id, record.map_err(|_| "a record is damaged")?))).collect()
}

fn require(holds: bool, violation: &'static str) -> Result<(), &'static str> {
    holds.then_some(()).ok_or(violation)
}
