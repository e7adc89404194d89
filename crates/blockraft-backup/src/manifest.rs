//! The manifest of a backup: a line of JSON, and a line with the multihash of the first line.

use std::cmp::Ordering;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_types::Position;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::error::BackupError;
use crate::layout::MANIFESTS;

/// One state of a cluster in a repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Backup {
    /// The time in UTC and random digits, such as `20261229T031500Z-4f0a9c1e`.
    pub id: String,
    /// The id of the cluster.
    pub cluster: String,
    /// The time of the state, in seconds since 1970.
    pub time: u64,
    /// The last log entry that the state reflects.
    pub position: Position,
    /// The number of blocks.
    pub blocks: u64,
    /// The total length of the blocks.
    pub bytes: u64,
    /// Length and digest of each chunk of the catalog.
    pub(crate) chunks: Vec<(u64, String)>,
    pub(crate) format: u32,
}

impl Backup {
    pub(crate) fn encode(&self) -> Bytes {
        let line = serde_json::to_string(self).expect("JSON takes numbers and texts");
        format!("{line}\n{}\n", digest(line.as_bytes())).into()
    }

    pub(crate) fn decode(id: &str, bytes: &[u8]) -> Result<Self, BackupError> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
        }
        let damaged = || BackupError::Damaged { id: id.to_owned(), key: key(id) };
        let mut lines = str::from_utf8(bytes).unwrap_or_default().trim_start_matches('\u{feff}').lines();
        let line = lines.next().filter(|line| lines.next() == Some(&digest(line.as_bytes()))).ok_or_else(damaged)?;
        if serde_json::from_str(line).is_ok_and(|Versioned { format }| FORMAT < format) {
            return Err(BackupError::Newer { key: key(id) });
        }
        serde_json::from_str(line).ok().filter(|backup: &Self| backup.id == id).ok_or_else(damaged)
    }
}

pub(crate) fn new_id(time: u64) -> String {
    let time = OffsetDateTime::from_unix_timestamp(time.cast_signed()).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    format!("{}-{:08x}", time.format(&Rfc3339).unwrap_or_default().replace(['-', ':'], ""), rand::random::<u32>())
}

/// `Some` for a name with the form of an id.
pub(crate) fn parse_id(name: &str) -> Option<String> {
    (name.replace(|letter: char| letter.is_ascii_hexdigit(), "0") == "00000000T000000Z-00000000").then(|| name.into())
}

pub(crate) fn key(id: &str) -> String {
    format!("{MANIFESTS}/{id}")
}

pub(crate) fn digest(bytes: &[u8]) -> String {
    Multihash::of(HashCode::Sha2_256, bytes).to_string()
}

/// The two orders of a cluster's backups. They differ after a wrong clock, or after a start from an old data directory.
pub(crate) const ORDERS: [fn(&Backup, &Backup) -> Ordering; 2] = [
    |one, other| (one.time, one.position).cmp(&(other.time, other.position)),
    |one, other| (one.position, one.time).cmp(&(other.position, other.time)),
];

pub(crate) const FORMAT: u32 = 1;
