//! The requests with which members fetch blocks from each other.
//!
//! A request is a list of keys. The response covers a prefix of that list, with an optional block for each covered key.
//! If the responder *denies* some of them, their indexes follow. To deny a block means that the responder lists it, but
//! has no copy. A read error is no denial, and neither is a block that is too large for a response. A member with an
//! unrecognised store denies nothing, and sends the indexes of the blocks that it lacks in a further list. All parts
//! use postcard.

use core::time::Duration;
use std::io;

use bytes::Bytes;
use tokio::time::Instant;
use tracing::warn;

use crate::backend::BlockStoreBackend;
use crate::key::{Key, Raw};
use crate::owner::{SealMoment, sized};
use crate::read_ahead::{ReadAhead, TimedLookup};
use crate::replica::BlockStoreReplica;
use crate::tracker::effect::Action;
use crate::tracker::event::{Event, ReadPurpose, ReadResult, WriteRequest};
use crate::tracker::facts::BlockAbsenceVerdict;
use crate::tracker::queue::REPAIR_KEYS_MAX;
use crate::work::WriteOutcome;

/// The result of a read of this member's own copy.
pub(crate) enum LocalBlockRead<Block> {
    Block(Block),
    Nothing(BlockAbsenceVerdict),
    /// The copy was intact, but its file may have been deleted since.
    Outdated,
    /// The store didn't respond in time.
    Hanging,
}

/// The valid parts of a peer's response to a block request.
pub(crate) struct FetchResponse<Block> {
    /// How many of the requested keys, counted from the first, the response covers.
    pub(crate) covered: usize,
    /// The verified blocks in the response.
    pub(crate) blocks: Vec<(Key, Block)>,
    absences: Vec<(Key, BlockAbsenceVerdict)>,
}

/// The result of storing the blocks of a response.
#[derive(Default)]
pub(crate) struct FetchOutcome {
    pub(crate) covered: usize,
    pub(crate) stored: usize,
    pub(crate) absences: Vec<(Key, BlockAbsenceVerdict)>,
    /// Blocks that arrived intact, but that the store can't read back, or that must not be written to it yet. Another
    /// peer's copy wouldn't help.
    pub(crate) unstored: Vec<Key>,
    pub(crate) is_store_full: bool,
}

pub(crate) fn request(keys: &[Key]) -> io::Result<Vec<u8>> {
    postcard::to_vec(keys).map_err(io::Error::other)
}

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    pub(crate) fn respond(&self, request: &[u8]) -> Bytes {
        let start = Instant::now();
        let mut blocks = Vec::new();
        let mut denied = Vec::new();
        let mut unconfirmed = Vec::new();
        let mut bytes = 0;
        let mut keys = postcard::from_bytes::<Vec<Key>>(request).unwrap_or_default();
        keys.truncate(REPAIR_KEYS_MAX);
        let mut reads = ReadAhead::new(self, &keys, RESPONSE_BYTES);
        for key in &keys {
            let mut block = None;
            match self.serve(key, reads.next()).unwrap_or(LocalBlockRead::Nothing(BlockAbsenceVerdict::Unknown)) {
                LocalBlockRead::Block(found) => block = Some(B::bytes(&found).clone()),
                LocalBlockRead::Nothing(BlockAbsenceVerdict::Confirmed) => denied.push(blocks.len()),
                LocalBlockRead::Nothing(BlockAbsenceVerdict::Unconfirmed) => unconfirmed.push(blocks.len()),
                LocalBlockRead::Nothing(BlockAbsenceVerdict::Unknown)
                | LocalBlockRead::Outdated
                | LocalBlockRead::Hanging => {}
            }
            let length = block.as_ref().map_or(0, Bytes::len);
            if length > BLOCK_BYTES_MAX {
                warn!(block = B::parse(key).ok().map(display), bytes = length, "block_too_large");
                block = None;
            } else if length > SHARED_BLOCK_BYTES_MAX && !blocks.is_empty() {
                break;
            }
            bytes += block.as_ref().map_or(0, Bytes::len);
            blocks.push(block);
            if bytes >= RESPONSE_BYTES || start.elapsed() >= RESPONSE_TIME {
                break;
            }
        }
        let raw = Vec::from_iter(blocks.iter().map(|block| block.as_deref().map(Raw)));
        let mut response = Vec::with_capacity(bytes + 8 * raw.len());
        let encoded = match (denied.is_empty(), unconfirmed.is_empty()) {
            (true, true) => postcard::to_extend(&raw, &mut response),
            (false, true) => postcard::to_extend(&(raw, denied), &mut response),
            (_, false) => postcard::to_extend(&(raw, denied, unconfirmed), &mut response),
        };
        encoded.map(|()| response).unwrap_or_default().into()
    }

    /// As [`find`](Self::find), for a peer. Only a denial needs a ticket, so the block is first read without one.
    fn serve(&self, key: &Key, first_read: TimedLookup<B>) -> io::Result<LocalBlockRead<B::Block>> {
        match first_read.ok_or_else(|| self.note_hanging_read(key))? {
            Ok(Some(block)) => Ok(LocalBlockRead::Block(block)),
            Ok(None) | Err(_) => self.find(key, ReadPurpose::Serve),
        }
    }

    /// Reads and verifies this member's copy of a block. If there is none, the result says how certain that absence is.
    pub(crate) fn find(&self, key: &Key, purpose: ReadPurpose) -> io::Result<LocalBlockRead<B::Block>> {
        let Some(Action::Read(ticket)) = self.owner.handle(Event::ReadRequested(key.clone(), purpose))? else {
            return Ok(LocalBlockRead::Nothing(BlockAbsenceVerdict::Unknown));
        };
        let running = self.owner.guard(Event::ReadEnded { ticket, key: key.clone(), result: ReadResult::Failed });
        let found = self.wait_for_read(self.lookup(key));
        let result = match found {
            Some(Ok(Some(_))) => ReadResult::Intact,
            Some(Ok(None)) => ReadResult::Absent,
            Some(Err(_)) => ReadResult::Failed,
            None => {
                self.note_hanging_read(key);
                ReadResult::Failed
            }
        };
        let action = running.end(Event::ReadEnded { ticket, key: key.clone(), result })?;
        if let Some(Action::Deny(absence)) = action {
            let is_doubtful = absence == BlockAbsenceVerdict::Confirmed && !self.still_has_label();
            return Ok(LocalBlockRead::Nothing(if is_doubtful { BlockAbsenceVerdict::Unknown } else { absence }));
        }
        Ok(match found {
            Some(Ok(Some(_))) if matches!(action, Some(Action::ReadAgain)) => LocalBlockRead::Outdated,
            Some(Ok(Some(block))) => LocalBlockRead::Block(block),
            Some(Ok(None) | Err(_)) => LocalBlockRead::Nothing(BlockAbsenceVerdict::Unknown),
            None => LocalBlockRead::Hanging,
        })
    }

    pub(crate) fn read_response(&self, keys: &[Key], response: &Bytes) -> FetchResponse<B::Block> {
        let (found, rest) = postcard::take_from_bytes::<Vec<Option<&[u8]>>>(response).unwrap_or_default();
        let (denied, rest) = postcard::take_from_bytes::<Vec<usize>>(rest).unwrap_or_default();
        let unconfirmed = postcard::from_bytes::<Vec<usize>>(rest).unwrap_or_default();
        let mut absences = Vec::new();
        for (index, key) in keys.iter().enumerate() {
            if unconfirmed.contains(&index) {
                absences.push((key.clone(), BlockAbsenceVerdict::Unconfirmed));
            } else if denied.contains(&index) {
                absences.push((key.clone(), BlockAbsenceVerdict::Confirmed));
            }
        }
        let covered = found.len().min(keys.len());
        let extract = |(key, bytes): (&Key, Option<&[u8]>)| {
            Some((key.clone(), (B::parse(key).ok()?, self.extract(response, bytes?))))
        };
        let (keys, blocks): (Vec<Key>, Vec<_>) = keys.iter().zip(found).filter_map(extract).unzip();
        let verified = keys.into_iter().zip(B::verify_many(blocks));
        FetchResponse { covered, blocks: verified.filter_map(|(key, block)| Some((key, block?))).collect(), absences }
    }

    /// Stores the intact blocks of a response.
    pub(crate) fn store_response(&self, keys: &[Key], response: &Bytes) -> io::Result<FetchOutcome> {
        let FetchResponse { covered, blocks, absences } = self.read_response(keys, response);
        let mut outcome = FetchOutcome { covered, absences, ..FetchOutcome::default() };
        if blocks.is_empty() {
            return Ok(outcome);
        }
        let blocks = blocks.into_iter().map(|(key, block)| (key, sized::<B>(block))).collect();
        match self.change_store(WriteRequest::Fetched(blocks))? {
            WriteOutcome::Nothing => return Ok(outcome),
            WriteOutcome::Postponed(unstored) => return Ok(FetchOutcome { unstored, ..outcome }),
            WriteOutcome::Done { fetched, unreadable } => {
                outcome.stored = fetched;
                outcome.unstored = unreadable;
            }
            WriteOutcome::NoSpace { .. } => outcome.is_store_full = true,
        }
        self.owner.limit_rows(SealMoment::BetweenTransactions).map(|_| outcome)
    }
}

/// The size of the largest block that members can send each other. A transport message is limited to 64 MiB, and the
/// encoding adds 6 bytes.
pub(crate) const BLOCK_BYTES_MAX: usize = (64 << 20) - 6;
/// A block larger than this many bytes starts a new response instead of joining one with other blocks.
const SHARED_BLOCK_BYTES_MAX: usize = BLOCK_BYTES_MAX / 2;

/// A response takes no further blocks once it has this many bytes, or has taken `RESPONSE_TIME` to build.
const RESPONSE_BYTES: usize = 2 << 20;
const RESPONSE_TIME: Duration = Duration::from_millis(200);
