//! The requests with which members fetch blocks from each other.
//!
//! A request is a list of keys. Its response has an optional block for each of the first keys. If the responder *denies* some of
//! them, their places follow: it lists these blocks, and has no copy. A read error is no denial, and neither is a block that is
//! too large for a response. All parts use postcard.

use core::time::Duration;
use std::io;

use bytes::Bytes;
use tokio::time::Instant;
use tracing::warn;

use crate::backend::Backend;
use crate::key::{Key, Raw};
use crate::queue::REPAIR_KEYS_MAX;
use crate::replica::Replica;

/// What a response has brought.
#[derive(Default)]
pub(crate) struct Outcome {
    /// How many of the keys it covers.
    pub(crate) covered: usize,
    pub(crate) stored: usize,
    pub(crate) denied: Vec<Key>,
    /// Blocks that arrived intact, but that the store can't read back. Another peer's copy wouldn't help.
    pub(crate) unreadable: Vec<Key>,
    pub(crate) is_store_full: bool,
}

impl<B: Backend> Replica<B> {
    pub(crate) fn respond(&self, request: &[u8]) -> Bytes {
        let (mut blocks, mut denied, mut bytes, start) = (Vec::new(), Vec::new(), 0, Instant::now());
        for key in postcard::from_bytes::<Vec<Key>>(request).unwrap_or_default().iter().take(REPAIR_KEYS_MAX) {
            let (mut block, is_absent) = self.find(key);
            let length = block.as_ref().map_or(0, |block| B::bytes(block).len());
            if BLOCK_BYTES_MAX < length {
                warn!(block = B::parse(key).ok().map(display), bytes = length, "block_too_large");
                block = None;
            } else if SHARED_BLOCK_BYTES_MAX < length && !blocks.is_empty() {
                break;
            }
            denied.extend(is_absent.then_some(blocks.len()));
            bytes += block.as_ref().map_or(0, |block| B::bytes(block).len());
            blocks.push(block);
            if RESPONSE_BYTES <= bytes || RESPONSE_TIME <= start.elapsed() {
                break;
            }
        }
        let raw: Vec<_> = blocks.iter().map(|block| block.as_ref().map(|block| Raw(B::bytes(block)))).collect();
        let response = postcard::to_extend(&raw, Vec::with_capacity(bytes + 8 * raw.len()));
        let with_denials =
            |response| if denied.is_empty() { Ok(response) } else { postcard::to_extend(&denied, response) };
        response.and_then(with_denials).unwrap_or_default().into()
    }

    /// Reads a block. Also returns whether it is listed, and certainly has no copy on this member.
    pub(crate) fn find(&self, key: &Key) -> (Option<B::Block>, bool) {
        let settled_state = || Some(self.index.read()).filter(|index| index.is_settled()).map(|index| index.restores);
        let (before, found) = (settled_state(), self.wait(self.lookup(key)));
        let is_absent = matches!(found, Ok(None))
            && before.is_some()
            && before == settled_state()
            && self.index.read().is_missing(key).unwrap_or(false);
        (found.ok().flatten(), is_absent)
    }

    /// Stores the intact blocks of a response.
    pub(crate) fn store_response(&self, keys: &[Key], response: &Bytes) -> io::Result<Outcome> {
        let (found, rest) = postcard::take_from_bytes::<Vec<Option<&[u8]>>>(response).unwrap_or_default();
        let places = postcard::from_bytes::<Vec<usize>>(rest).unwrap_or_default();
        let denied = keys.iter().enumerate().filter(|(place, _)| places.contains(place)).map(|(_, key)| key.clone());
        let mut outcome =
            Outcome { covered: found.len().min(keys.len()), denied: denied.collect(), ..Outcome::default() };
        let extract = |(key, bytes): (&Key, Option<&[u8]>)| {
            Some((key.clone(), (B::parse(key).ok()?, self.extract(response, bytes?))))
        };
        let (keys, blocks): (Vec<Key>, Vec<_>) = keys.iter().zip(found).filter_map(extract).unzip();
        let verified = keys.into_iter().zip(B::verify_many(blocks));
        let mut blocks = Vec::from_iter(verified.filter_map(|(key, block)| Some((key, block?))));
        let writing = self.writes.lock();
        // A put would bring back a block that was deleted in the meantime.
        blocks.retain(|(key, _)| self.index.read().is_missing(key).unwrap_or(false));
        let (keys, blocks): (Vec<Key>, Vec<B::Block>) = blocks.into_iter().unzip();
        let stored = self.put(&writing, &blocks, self.store.put_fetched(&blocks))?;
        let mut index = self.index.write();
        for (place, (key, block)) in keys.into_iter().zip(blocks).enumerate() {
            let error = stored.as_ref().map_or_else(Some, |unreadable| unreadable.get(&place));
            let Some(error) = error else {
                index.set_repaired(&key)?;
                index.is_full = false;
                outcome.stored += 1;
                continue;
            };
            // The block stays missing, but it isn't lost, and the reads that wait for it succeed.
            let lost = index.lost();
            index.rows.set(lost, &key, false)?;
            index.record_error(&key, error);
            index.queue.take_waiters(&key).into_iter().for_each(|waiter| waiter(B::bytes(&block).clone()));
            if stored.is_ok() {
                index.unrepairable = Some(key.clone());
                outcome.unreadable.push(key);
            }
        }
        if let Err(error) = stored {
            if !core::mem::replace(&mut index.is_full, true) {
                warn!(%error, "block_store_full");
            }
            index.queue.pause();
            outcome.is_store_full = true;
        }
        Ok(outcome)
    }
}

/// The largest block that members can send each other. A transport takes 64 MiB at once, and the encoding adds 6 bytes.
pub(crate) const BLOCK_BYTES_MAX: usize = (64 << 20) - 6;
/// A larger block gets a response of its own.
const SHARED_BLOCK_BYTES_MAX: usize = BLOCK_BYTES_MAX / 2;

/// A response ends after the block that reaches either limit.
const RESPONSE_BYTES: usize = 2 << 20;
const RESPONSE_TIME: Duration = Duration::from_millis(200);
