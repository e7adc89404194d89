//! A cache of decoded entry bodies, shared by the gate, the data plane and the catalog.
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
    /// The inlined blocks, except those that were found to have another hash.
    inlined: Vec<VouchedBlock>,
    /// The number of all inlined blocks.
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
    /// The oldest digests first. Some of the bodies are already removed.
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

    /// Decodes a body whose inlined blocks a leader has hashed; `None` unless the body has `digest`.
    fn vouched(digest: BodyDigest, body: &Bytes) -> Option<Self> {
        let requests = batch::decode(body);
        let inlined = requests.iter().flatten().filter_map(inlined_in);
        let inlined: Vec<_> = inlined.map(|(name, bytes)| VouchedBlock::under_other_checksum(name, bytes)).collect();
        // The digest is checked last, so that it also vouches for the checksums.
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
    /// Raft's own entries have no commands.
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

    /// The inlined blocks, except those that were found to have another hash.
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

    /// All blocks named by puts, inlined or not.
    pub fn named(&self) -> impl Iterator<Item = BlockDescriptor> + '_ {
        self.puts().map(|(named, _)| named)
    }

    /// The blocks named by puts without inlined bytes.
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
    /// Decodes a body and hashes its inlined blocks: before a proposal, or if the leader's hash can't be trusted.
    pub fn decode(&self, body: &Bytes) -> Arc<DecodedEntryBody> {
        self.keep(BodyDigest::of(body), body)
    }

    /// As [`decode`](Self::decode), but hashes nothing if the body inlines exactly the `hashed` blocks, in their order.
    pub fn decode_own(&self, body: &Bytes, hashed: &[Block]) -> Arc<DecodedEntryBody> {
        // The digest comes first: if the blocks match afterwards, it is the digest of the hashed bytes.
        let digest = BodyDigest::of(body);
        match DecodedEntryBody::of_hashed(body, hashed) {
            Some(decoded) => self.add(digest, decoded, body),
            None => self.keep(digest, body),
        }
    }

    /// Decodes the body of an entry from a leader, without hashing the inlined blocks. Ignores a body that doesn't
    /// match its head.
    pub fn receive(&self, head: &EntryMetadata, body: &Bytes) {
        let is_known = self.kept().bodies.contains_key(&head.body_digest);
        if head.kind == EntryKind::Command
            && !is_known
            && let Some(decoded) = DecodedEntryBody::vouched(head.body_digest, body)
        {
            self.add(head.body_digest, decoded, body);
        }
    }

    /// Returns the decoded body of an entry that will be needed again.
    ///
    /// The body must match the head of the entry.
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
        // The lock is released meanwhile. If two threads decode the same body, both results are right.
        self.add(digest, DecodedEntryBody::new(body), body)
    }

    fn add(&self, digest: BodyDigest, decoded: DecodedEntryBody, body: &Bytes) -> Arc<DecodedEntryBody> {
        let decoded = Arc::new(decoded);
        let commands = decoded.requests().map_or(0, <[Request]>::len);
        self.kept().add(digest, Arc::clone(&decoded), body.len() + commands * size_of::<Request>());
        decoded
    }

    fn kept(&self) -> MutexGuard<'_, DecodedEntryCacheState> {
        // The fields change together, in statements that can't panic.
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
        // Entries are applied roughly in the order of their arrival.
        while self.order.front().is_some_and(|oldest| !self.bodies.contains_key(oldest)) {
            self.order.pop_front();
        }
        Some(decoded)
    }
}

/// The name and bytes of the block that a command inlines.
fn inlined_in(request: &Request) -> Option<(Multihash, Bytes)> {
    match &request.command {
        AnyCommand::Basic(Command::Put { multihash, inline: Some(bytes), .. }) => Some((*multihash, bytes.clone())),
        _ => None,
    }
}

/// The most bytes of cached bodies: several times the volume in flight between a leader and its followers.
const KEPT_BYTES_MAX: usize = 32 << 20;

#[cfg(test)]
mod tests;
