//! The keys and values in the replicated state.
//!
//! A key is the reserved prefix, a letter for the kind of record, and an id. A value is a format number and the postcard encoding.
//! Numbers that may rise during a delete, a renewal or an expiry have a fixed width, since a full volume refuses any growth.

use core::time::Duration;
use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_raft_blocks::State;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::chunks::Digest;
use crate::command::Outcome;
use crate::error::BlobRefusal;
use crate::info::{BlobInfo, BlobVersion};

pub(crate) trait Record: Serialize + DeserializeOwned {
    const KIND: u8;

    fn key(id: &[u8]) -> Vec<u8> {
        [PREFIX, &[Self::KIND], id].concat()
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(128);
        bytes.push(FORMAT);
        postcard::to_extend(self, &mut bytes).expect("a record has no value that postcard refuses");
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Self, BlobRefusal> {
        bytes.strip_prefix(&[FORMAT]).and_then(|rest| postcard::from_bytes_exact(rest).ok()).ok_or(BlobRefusal::Damaged)
    }

    fn load(state: &State<'_>, id: impl AsRef<[u8]>) -> Result<Option<Self>, BlobRefusal> {
        state.get(Self::key(id.as_ref())).map(|bytes| Self::decode(&bytes)).transpose()
    }

    /// The records of this kind with their ids, from the id `first` on.
    fn scan(state: &State<'_>, first: Vec<u8>) -> impl Iterator<Item = (Vec<u8>, Result<Self, BlobRefusal>)> {
        let kind = Self::key(&[]);
        let rows = state.scan_from(Self::key(&first));
        rows.map_while(move |(key, value)| Some((key.strip_prefix(kind.as_slice())?.to_vec(), Self::decode(&value))))
    }

    /// The readable records of a kind whose ids are numbers.
    fn numbered(state: &State<'_>) -> impl Iterator<Item = (u64, Self)> {
        let numbered =
            |(id, record): (Vec<u8>, Result<Self, _>)| Some((u64::from_be_bytes(id.try_into().ok()?), record.ok()?));
        Self::scan(state, Vec::new()).filter_map(numbered)
    }
}

/// A blob. The id is its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NameRecord {
    pub(crate) header: BlobHeader,
    pub(crate) data: BlobData,
}

impl NameRecord {
    pub(crate) fn find(state: &State<'_>, name: impl AsRef<[u8]>) -> Result<Self, BlobRefusal> {
        Self::load(state, name)?.ok_or(BlobRefusal::NotFound)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BlobHeader {
    pub(crate) size: u64,
    pub(crate) version: BlobVersion,
    pub(crate) modified: Timestamp,
    pub(crate) metadata: BTreeMap<String, String>,
}

impl BlobHeader {
    pub(crate) fn named(self, name: impl Into<String>) -> BlobInfo {
        let Self { size, version, modified, metadata } = self;
        BlobInfo { name: name.into(), size, version, modified: UNIX_EPOCH + Duration::from_nanos(modified.0), metadata }
    }
}

/// Nanoseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Timestamp(pub(crate) u64);

impl Timestamp {
    pub(crate) fn now() -> Self {
        Self(
            SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .map_or(0, |time| time.as_nanos().try_into().unwrap_or(u64::MAX)),
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum BlobData {
    /// At most one page. The name has a reference to each chunk.
    Chunks(Vec<Digest>),
    /// The name has a reference to this content.
    Content(u64),
}

/// The blobs whose names begin with `prefix`, from the name `first` on.
pub(crate) fn blobs_from<'s, 'a>(
    state: &'s State<'a>,
    prefix: String,
    first: &str,
) -> impl Iterator<Item = Result<BlobInfo, BlobRefusal>> + use<'s, 'a> {
    let rows = NameRecord::scan(state, first.max(prefix.as_str()).into());
    let rows = rows.take_while(move |(name, _)| name.starts_with(prefix.as_bytes()));
    rows.map(|(name, record)| Ok(record?.header.named(String::from_utf8(name).map_err(|_| BlobRefusal::Damaged)?)))
}

/// The pages of an upload. The id is that of the lease that began it.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContentRecord {
    /// The number of names and leases that refer to it. The record is removed with the last one.
    pub(crate) references: u64,
    /// The total size of the pages.
    pub(crate) size: u64,
    /// The offset at which the last page ends. It equals `size` if no page before it is missing.
    pub(crate) end: u64,
    /// A sealed content takes no more pages, and only a sealed one can get a name.
    pub(crate) seal: Option<(BlobVersion, Timestamp)>,
}

/// One page of a content, with a reference to each chunk. The id is [`page_id`].
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PageRecord {
    pub(crate) size: u64,
    pub(crate) chunks: Vec<Digest>,
}

pub(crate) fn page_id(content: u64, index: u64) -> Vec<u8> {
    [content.to_be_bytes(), index.to_be_bytes()].concat()
}

/// The number of references to a chunk besides the first. The id is its digest.
///
/// The logic's hold on the block stands for the first reference, so a chunk that isn't shared costs no record.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SharedChunkRecord(pub(crate) u64);

/// A content without references, whose pages below this index have yet to be freed. The id is the content's.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GarbageRecord(pub(crate) u64);

/// A lease. The id comes from [`LastLeaseRecord`].
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaseRecord {
    /// The number of renewals and calls.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) renewals: u64,
    /// The fingerprint of the voters that `suspects` refers to.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) voters: u64,
    /// One bit for each voter that has seen no renewal for too long.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) suspects: u64,
    /// The number of the last call.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) sequence: u64,
    /// The content to which the lease has a reference.
    pub(crate) content: Option<u64>,
    /// The outcome of the last call.
    pub(crate) outcome: Outcome,
}

/// The highest lease id so far. No id is used twice, so a closed lease stays closed. The id is empty.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastLeaseRecord(pub(crate) u64);

/// As [`BlobUsage`](crate::BlobUsage). The id is empty.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UsageRecord {
    pub(crate) blobs: u64,
    pub(crate) chunks: u64,
    pub(crate) chunk_bytes: u64,
}

impl Record for NameRecord {
    const KIND: u8 = b'n';
}

impl Record for ContentRecord {
    const KIND: u8 = b'c';
}

impl Record for PageRecord {
    const KIND: u8 = b'p';
}

impl Record for SharedChunkRecord {
    const KIND: u8 = b's';
}

impl Record for GarbageRecord {
    const KIND: u8 = b'g';
}

impl Record for LeaseRecord {
    const KIND: u8 = b'l';
}

impl Record for LastLeaseRecord {
    const KIND: u8 = b'm';
}

impl Record for UsageRecord {
    const KIND: u8 = b'u';
}

const PREFIX: &[u8] = b"\xff\xffblobs/";
const FORMAT: u8 = 1;
