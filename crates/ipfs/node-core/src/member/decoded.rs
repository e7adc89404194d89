//! A cache of decoded entry bodies, shared by the append gate, payload replication and the catalog.
//!
//! A body is decoded on arrival or before the proposal, so that the consensus loop with its heartbeats needn't do the
//! work. Bodies read from the log after a restart are decoded at their first use.
//!
//! Before a proposal, a leader takes the body's digest and then verifies the inlined blocks: it compares them with the
//! hashed blocks of its own clients, or hashes them. A follower trusts that check if the body still matches the digest.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use blockraft_blocks::{Block, Multihash, VouchedBlock};
use blockraft_catalog::batch::{self, DecodeBatchError};
use blockraft_catalog::{AnyCommand, Command, Request};
use blockraft_types::{BodyDigest, Entry, EntryKind, EntryMetadata};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::payloads::BlockDescriptor;

/// The decoded body of an entry.
#[derive(Debug)]
pub struct DecodedEntryBody {
    requests: Result<Vec<Request>, DecodeBatchError>,
    /// The inlined blocks, except those whose bytes were found not to match their multihash.
    inlined: Vec<VouchedBlock>,
    /// The number of inlined blocks, including those that don't match their multihash.
    inlined_count: usize,
}

/// Decoded bodies of entries that are not yet applied, shared by all users.
///
/// The cache is limited in bytes: an evicted body is decoded again.
#[derive(Debug, Default)]
pub struct DecodedEntryCache {
    kept: Mutex<DecodedEntryCacheState>,
}

#[derive(Debug, Default)]
struct DecodedEntryCacheState {
    /// The bodies with their sizes in bytes.
    bodies: HashMap<BodyDigest, (Arc<DecodedEntryBody>, usize)>,
    /// The digests in insertion order, for eviction. May include digests whose bodies were already removed.
    order: VecDeque<BodyDigest>,
    bytes: usize,
}

impl DecodedEntryBody {
    /// Decodes a body and hashes the inlined blocks.
    #[must_use]
    pub fn new(body: &Bytes) -> Self {
        let requests = batch::decode(body);
        let verified = Block::verify_many(requests.iter().flatten().filter_map(inlined_in).collect());
        let inlined_count = verified.len();
        let inlined = verified.into_iter().flatten().map(VouchedBlock::from).collect();
        Self { requests, inlined, inlined_count }
    }

    /// Decodes an entry body without rehashing its inlined blocks, which a leader has already verified. `None` if the
    /// body's digest isn't `digest`.
    fn vouched(digest: BodyDigest, body: &Bytes) -> Option<Self> {
        let requests = batch::decode(body);
        let inlined = requests.iter().flatten().filter_map(inlined_in);
        let inlined: Vec<_> = inlined.map(|(name, bytes)| VouchedBlock::under_other_checksum(name, bytes)).collect();
        // Check the body's digest only after the inlined blocks' checksums were computed above: a match then proves
        // that the checksums were computed from intact bytes.
        (BodyDigest::of(body) == digest).then_some(Self { requests, inlined_count: inlined.len(), inlined })
    }

    /// Decodes a body that inlines exactly the `hashed` blocks, in their order; `None` for any other body.
    fn of_hashed(body: &Bytes, hashed: &[Block]) -> Option<Self> {
        let requests = batch::decode(body);
        let mut hashed = hashed.iter();
        let vouch = |(name, bytes): (Multihash, Bytes)| {
            hashed.next().filter(|block| *block.multihash() == name)?.with_copy(bytes).map(VouchedBlock::from)
        };
        let inlined: Vec<_> = requests.iter().flatten().filter_map(inlined_in).map(vouch).collect::<Option<_>>()?;
        hashed.next().is_none().then_some(Self { requests, inlined_count: inlined.len(), inlined })
    }

    /// Decodes the body of `entry`.
    ///
    /// Blank and membership entries decode to an empty command list.
    #[must_use]
    pub fn of(entry: &Entry) -> Self {
        match entry.head.kind {
            EntryKind::Command => Self::new(&entry.body),
            EntryKind::Blank | EntryKind::Membership(_) => Self::nothing(),
        }
    }

    const fn nothing() -> Self {
        Self { requests: Ok(Vec::new()), inlined: Vec::new(), inlined_count: 0 }
    }

    /// The commands; `None` if the body is not a valid batch, which stops the node when the entry is applied.
    #[must_use]
    pub fn requests(&self) -> Option<&[Request]> {
        self.requests.as_deref().ok()
    }

    /// Returns the inlined blocks, except those whose bytes were found not to match their multihash.
    #[must_use]
    pub fn inlined(&self) -> &[VouchedBlock] {
        &self.inlined
    }

    /// Whether the body has any inlined blocks.
    #[must_use]
    pub(crate) const fn has_inlined(&self) -> bool {
        self.inlined_count > 0
    }

    /// Whether all inlined blocks have the right hash, as verified here or by the leader that sent the body.
    #[must_use]
    pub(crate) const fn is_true(&self) -> bool {
        self.inlined.len() == self.inlined_count
    }

    /// Returns the blocks of all put commands in the body, inlined or not.
    pub fn named(&self) -> impl Iterator<Item = BlockDescriptor> + '_ {
        self.puts().map(|(named, _)| named)
    }

    /// Returns the blocks of the put commands whose bytes are not inlined in the body.
    pub fn beside(&self) -> impl Iterator<Item = BlockDescriptor> + '_ {
        self.puts().filter(|(_, rides)| !rides).map(|(named, _)| named)
    }

    fn puts(&self) -> impl Iterator<Item = (BlockDescriptor, bool)> + '_ {
        self.requests.iter().flatten().filter_map(|request| match &request.command {
            AnyCommand::Basic(Command::Put { multihash, length, inline }) => {
                Some((BlockDescriptor { name: *multihash, length: *length }, inline.is_some()))
            }
            _ => None,
        })
    }
}

impl DecodedEntryCache {
    /// Decodes and caches a body, hashing its inlined blocks. Used before a proposal, or if the leader's verification
    /// can't be relied on.
    pub fn decode(&self, body: &Bytes) -> Arc<DecodedEntryBody> {
        self.keep(BodyDigest::of(body), body)
    }

    /// As [`decode`](Self::decode), but hashes nothing if the body inlines exactly the `hashed` blocks, in their order.
    pub fn decode_own(&self, body: &Bytes, hashed: &[Block]) -> Arc<DecodedEntryBody> {
        // Compute the body's digest before comparing its inlined blocks with `hashed`: if they still match afterwards,
        // the digest was computed from the verified bytes.
        let digest = BodyDigest::of(body);
        match DecodedEntryBody::of_hashed(body, hashed) {
            Some(decoded) => self.add(digest, decoded, body),
            None => self.keep(digest, body),
        }
    }

    /// Decodes the body of an entry from a leader, without hashing the inlined blocks. Ignores a body that doesn't
    /// match the digest in `head`.
    pub fn receive(&self, head: &EntryMetadata, body: &Bytes) {
        let is_known = self.kept().bodies.contains_key(&head.body_digest);
        if head.kind == EntryKind::Command
            && !is_known
            && let Some(decoded) = DecodedEntryBody::vouched(head.body_digest, body)
        {
            self.add(head.body_digest, decoded, body);
        }
    }

    /// Returns the decoded body of `entry`, and keeps it in the cache for later use.
    ///
    /// The entry's body must match the digest in its header.
    #[must_use]
    pub fn of(&self, entry: &Entry) -> Arc<DecodedEntryBody> {
        match entry.head.kind {
            EntryKind::Command => self.keep(entry.head.body_digest, &entry.body),
            EntryKind::Blank | EntryKind::Membership(_) => Arc::new(DecodedEntryBody::nothing()),
        }
    }

    /// Removes and returns the decoded body of an entry that is being applied.
    #[must_use]
    pub fn take(&self, entry: &Entry) -> Arc<DecodedEntryBody> {
        let kept = self.kept().remove(&entry.head.body_digest);
        kept.unwrap_or_else(|| Arc::new(DecodedEntryBody::of(entry)))
    }

    fn keep(&self, digest: BodyDigest, body: &Bytes) -> Arc<DecodedEntryBody> {
        if let Some((decoded, _)) = self.kept().bodies.get(&digest) {
            return Arc::clone(decoded);
        }
        // Decode without holding the lock. Two threads may decode the same body, which is harmless.
        self.add(digest, DecodedEntryBody::new(body), body)
    }

    fn add(&self, digest: BodyDigest, decoded: DecodedEntryBody, body: &Bytes) -> Arc<DecodedEntryBody> {
        let decoded = Arc::new(decoded);
        let commands = decoded.requests().map_or(0, <[Request]>::len);
        self.kept().add(digest, Arc::clone(&decoded), body.len() + commands * size_of::<Request>());
        decoded
    }

    fn kept(&self) -> MutexGuard<'_, DecodedEntryCacheState> {
        // This mutex needs no poisoning: the cache's fields are updated together, in statements that can't panic.
        self.kept.lock()
    }
}

impl DecodedEntryCacheState {
    fn add(&mut self, digest: BodyDigest, decoded: Arc<DecodedEntryBody>, bytes: usize) {
        if self.bodies.insert(digest, (decoded, bytes)).is_some() {
            return;
        }
        self.order.push_back(digest);
        self.bytes += bytes;
        while self.bytes > KEPT_BYTES_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.remove(&oldest);
        }
    }

    fn remove(&mut self, digest: &BodyDigest) -> Option<Arc<DecodedEntryBody>> {
        let (decoded, bytes) = self.bodies.remove(digest)?;
        self.bytes -= bytes;
        // Drop the digests of removed bodies from the front of the queue. That keeps the queue short, because entries
        // are applied roughly in arrival order.
        while self.order.front().is_some_and(|oldest| !self.bodies.contains_key(oldest)) {
            self.order.pop_front();
        }
        Some(decoded)
    }
}

/// Returns the multihash and bytes of the block that a command inlines, if any.
fn inlined_in(request: &Request) -> Option<(Multihash, Bytes)> {
    match &request.command {
        AnyCommand::Basic(Command::Put { multihash, inline: Some(bytes), .. }) => Some((*multihash, bytes.clone())),
        _ => None,
    }
}

/// The maximum total size of the cached bodies, in bytes: several times the volume in flight between a leader and its
/// followers.
const KEPT_BYTES_MAX: usize = 32 << 20;

#[cfg(test)]
mod tests;
