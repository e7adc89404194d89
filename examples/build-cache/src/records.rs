//! The records of the replicated state, and their keys.

use blockraft_raft_blocks::{Cid, State, Transaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Identifies one upload and its result. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ObjectId(pub u64);

/// Identifies one transfer. The member that runs the transfer picks it at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LeaseId(pub u128);

/// The totals of the cache.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Usage {
    /// The size limit; 0 until the first leader has set it.
    pub limit: u64,
    /// The [cost] of all objects, including uploads and garbage.
    pub used: u64,
    /// The part of `used` that leases protect.
    pub leased: u64,
    /// A counter for object ids and for the order of uses.
    pub clock: u64,
}

/// An upload, a cache entry, or garbage.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Object {
    /// The name that it was uploaded for, such as `cas/HASH`. It has that name only while [`name_key`] refers to it.
    pub name: String,
    /// The bytes that are reserved for it. Once it is committed, that is its size.
    pub size: u64,
    /// The bytes that have arrived.
    pub received: u64,
    /// The number of chunks.
    pub chunks: u64,
    /// Whether the upload has been committed.
    pub is_committed: bool,
    /// The number of leases. An object is in the eviction queue exactly if it has none.
    pub leases: u64,
    /// Its place in the eviction queue: the clock at its last use, or [`GARBAGE`].
    pub rank: u64,
}

/// Protects an object during a transfer.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Lease {
    /// Repeats the key, for scans.
    pub id: LeaseId,
    /// The protected object.
    pub object: ObjectId,
    /// A lease expires if this count stops growing, so the state needs no time of day.
    pub renewals: u64,
}

/// What an object counts toward the limit. The surcharge limits the number of small entries.
pub const fn cost(size: u64) -> u64 {
    size.saturating_add(4096)
}

/// Whether `text` is a SHA-256 hash, as names have it.
pub fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}

/// The name of the blob whose content has this hash.
pub fn blob_name(hash: &str) -> String {
    format!("cas/{hash}")
}

/// The hash that a blob's content must have. `None` for other entries, whose content may change.
pub fn content_hash(name: &str) -> Option<&str> {
    name.strip_prefix("cas/")
}

/// The key of the [`ObjectId`] that has a name.
pub fn name_key(name: &str) -> String {
    format!("name/{name}")
}

/// The key of an [`Object`].
pub fn object_key(object: ObjectId) -> String {
    format!("object/{:016x}", object.0)
}

/// The key of a chunk's CID.
pub fn chunk_key(object: ObjectId, index: u64) -> String {
    format!("chunk/{:016x}/{index:016x}", object.0)
}

/// The key of the number of chunks that refer to a block.
pub fn references_key(cid: &Cid) -> String {
    format!("references/{cid}")
}

/// The key of a [`Lease`].
pub fn lease_key(lease: LeaseId) -> String {
    format!("lease/{:032x}", lease.0)
}

/// The key of an [`ObjectId`] in the eviction queue. Garbage comes first, then the least recently used entry.
pub fn queue_key(rank: u64, object: ObjectId) -> String {
    format!("queue/{rank:016x}/{:016x}", object.0)
}

/// Reads the totals.
pub fn usage(state: &State<'_>) -> Usage {
    get(state, USAGE_KEY).unwrap_or_default()
}

/// Reads the object that has a name.
pub fn find(state: &State<'_>, name: &str) -> Option<(ObjectId, Object)> {
    let id = get(state, name_key(name))?;
    Some((id, get(state, object_key(id))?))
}

/// Reads the CID of a chunk.
pub fn chunk(state: &State<'_>, object: ObjectId, index: u64) -> Option<Cid> {
    Cid::try_from(state.get(chunk_key(object, index))?).ok()
}

/// Reads the object that is deleted next.
pub fn first_in_queue(state: &State<'_>) -> Option<(ObjectId, Object)> {
    let id = scan(state, "queue/").next()?;
    Some((id, get(state, object_key(id))?))
}

/// Reads a record.
pub fn get<T: DeserializeOwned>(state: &State<'_>, key: impl AsRef<[u8]>) -> Option<T> {
    postcard::from_bytes(&state.get(key)?).ok()
}

/// Reads the records whose keys begin with `prefix`.
pub fn scan<T: DeserializeOwned>(state: &State<'_>, prefix: &str) -> impl Iterator<Item = T> {
    state.scan(prefix).filter_map(|(_, value)| postcard::from_bytes(&value).ok())
}

/// Writes a record.
pub fn set(transaction: &mut Transaction<'_>, key: impl AsRef<[u8]>, value: &impl Serialize) {
    transaction.insert(key, postcard::to_vec(value).expect("records have only numbers and strings"));
}

/// The key of the [`Usage`].
pub const USAGE_KEY: &str = "usage";

/// The rank of an object without a name.
pub const GARBAGE: u64 = 0;
