//! The manifest of a backup: a line of JSON, and a line with the multihash of the first line.

use std::collections::BTreeMap;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_input::{date, text};
use blockraft_types::Position;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::packs::chunk;
use crate::packs::layout::{MANIFESTS, POINTS, PackFormatError};

/// Describes one saved state of a cluster in a repository: a backup, checkpoint or restore point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BackupManifest {
    /// The backup's id: a UTC time followed by random digits, such as `20261229T031500Z-4f0a9c1e`.
    pub id: String,
    /// The id of the cluster.
    pub cluster: String,
    /// Distinguishes clusters that were bootstrapped with the same cluster id, each on empty volumes. Absent in
    /// checkpoints and in the backups of release 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub formation: Option<u64>,
    /// The clusters from which this one was restored, directly or in several steps, each with the position of the
    /// restored state. Checkpoints have none, and releases up to 0.5.0 neither write nor read them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ancestors: BTreeMap<String, Position>,
    /// When the saved state was captured, in seconds since 1970.
    pub time: u64,
    /// The last log entry that the backed-up state includes.
    pub position: Position,
    /// The number of blocks in the backed-up state.
    pub blocks: u64,
    /// The total length of the blocks.
    pub bytes: u64,
    /// Length and digest of each chunk of the catalog, or of its newest increment.
    pub chunks: Vec<(u64, String)>,
    /// Whether this is a checkpoint: a state that a cluster saved in its own bucket prefix, next to the packs that it
    /// uses.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_checkpoint: bool,
    /// How many of the blocks weren't stored, since the cluster had lost them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lost_blocks: u64,
    /// Length and digest of the object with the peer and IPNS keys. Only an encrypted backup can have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub swarm_keys: Option<(u64, String)>,
    /// The peer and IPNS keys that the backup lacks, each with the reason. Releases up to 0.7.0 list them only in an
    /// encrypted backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_keys: Vec<String>,
    /// The progress of rechecking the packs, as of this backup. Checkpoints have none, and releases up to 0.7.0 neither
    /// write nor read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recheck: Option<PackRecheckProgress>,
    /// The full catalog dump and the earlier increments that `chunks` builds on, oldest first. Empty if `chunks` is a
    /// full dump.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    below: Vec<DumpLayer>,
    format: u32,
}

/// The progress of rechecking the stored packs. Each backup continues where the previous one stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PackRecheckProgress {
    /// A sequence number: one more than that of the previous backup, independent of any clock.
    pub number: u64,
    /// When the backup began, in seconds since 1970.
    pub time: u64,
    /// The first 32 bits of the id of the pack at which the next backup resumes rechecking.
    pub next: u32,
}

impl PackRecheckProgress {
    /// Creates a progress record.
    #[must_use]
    pub const fn new(number: u64, time: u64, next: u32) -> Self {
        Self { number, time, next }
    }
}

/// One layer of a saved catalog: a full dump, or an increment on top of one. The fields are those of the
/// [`BackupManifest`] that stored the chunks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DumpLayer {
    /// The backup id that appears in the object keys of this layer's chunks.
    pub id: String,
    /// When the layer's state was captured, in seconds since 1970.
    pub time: u64,
    /// The last log entry that this layer's catalog state includes.
    pub position: Position,
    /// Length and digest of each chunk.
    pub chunks: Vec<(u64, String)>,
}

impl BackupManifest {
    /// Creates a manifest with no catalog chunks yet, for a state with the given block count and total size.
    #[must_use]
    pub const fn new(id: String, cluster: String, time: u64, position: Position, (blocks, bytes): (u64, u64)) -> Self {
        Self {
            id,
            cluster,
            formation: None,
            ancestors: BTreeMap::new(),
            time,
            position,
            blocks,
            bytes,
            chunks: Vec::new(),
            is_checkpoint: false,
            lost_blocks: 0,
            swarm_keys: None,
            missing_keys: Vec::new(),
            recheck: None,
            below: Vec::new(),
            format: FORMAT,
        }
    }

    /// Marks this manifest's catalog chunks as an increment on top of the catalog of `parent`.
    pub fn build_on(&mut self, parent: &Self) {
        self.below = parent.layers();
        self.format = LAYERED_FORMAT;
    }

    /// The parts of the catalog: a dump, and then the increments over it, oldest first.
    #[must_use]
    pub fn layers(&self) -> Vec<DumpLayer> {
        let own =
            DumpLayer { id: self.id.clone(), time: self.time, position: self.position, chunks: self.chunks.clone() };
        self.below.iter().cloned().chain([own]).collect()
    }

    /// Key, length and digest of every catalog chunk that this state needs, in all layers.
    pub fn needed_chunks(&self) -> impl Iterator<Item = (String, u64, &str)> {
        let layers = self.below.iter().map(|layer| (&layer.id, &layer.chunks)).chain([(&self.id, &self.chunks)]);
        layers.flat_map(|(id, chunks)| {
            (0..).zip(chunks).map(move |(number, (length, digest))| (chunk::key(id, number), *length, digest.as_str()))
        })
    }

    /// The key of the first needed chunk that is missing from `listing`, or has another length there.
    ///
    /// `listing` maps [full keys](chunk::listed_key) to lengths. Take it after reading the manifest, which is written last.
    #[must_use]
    pub fn missing_chunk(&self, listing: &BTreeMap<String, u64>) -> Option<String> {
        self.needed_chunks().find(|(key, length, _)| listing.get(key) != Some(length)).map(|(key, ..)| key)
    }

    /// Returns the time of the full catalog dump on which this state is based, in seconds since 1970.
    #[must_use]
    pub fn base(&self) -> u64 {
        self.below.first().map_or(self.time, |dump| dump.time)
    }

    /// The bytes of the manifest.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let line = serde_json::to_string(self).expect("JSON can serialize numbers and strings");
        format!("{line}\n{}\n", digest(line.as_bytes())).into()
    }

    /// Reads the manifest of the backup `id`.
    ///
    /// # Errors
    /// See [`PackFormatError`].
    pub fn decode(id: &str, bytes: &[u8]) -> Result<Self, PackFormatError> {
        #[derive(Deserialize)]
        struct FormatHeader {
            format: u32,
        }
        let text = text::decode(bytes).map_err(|_| PackFormatError::Damaged)?;
        let mut lines = text.lines();
        let line = lines
            .next()
            .filter(|line| lines.next() == Some(&digest(line.as_bytes())))
            .ok_or(PackFormatError::Damaged)?;
        if serde_json::from_str(line).is_ok_and(|FormatHeader { format }| format > LAYERED_FORMAT) {
            return Err(PackFormatError::Newer);
        }
        serde_json::from_str(line).ok().filter(|backup: &Self| backup.id == id).ok_or(PackFormatError::Damaged)
    }
}

/// Builds a backup id from `time`, in seconds since 1970, followed by `digits` in hexadecimal.
#[must_use]
pub fn id(time: u64, digits: u32) -> String {
    let time = date::rfc3339(i128::from(time) * 1_000_000_000).or_else(|| date::rfc3339(0)).unwrap_or_default();
    format!("{}-{digits:08x}", time.replace(['-', ':'], ""))
}

/// Returns `name` if it has the form of a backup id.
pub fn parse_id(name: &str) -> Option<String> {
    (name.replace(|letter: char| letter.is_ascii_hexdigit(), "0") == "00000000T000000Z-00000000").then(|| name.into())
}

/// The key of the manifest.
#[must_use]
pub fn key(id: &str) -> String {
    format!("{MANIFESTS}/{id}")
}

/// The key of the manifest of a restore point.
#[must_use]
pub fn point_key(id: &str) -> String {
    format!("{POINTS}/{id}")
}

/// The digest of a chunk, as a manifest lists it.
#[must_use]
pub fn digest(bytes: &[u8]) -> String {
    Multihash::of(HashCode::Sha2_256, bytes).to_string()
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

const FORMAT: u32 = 1;

/// The format of a manifest with increments, which readers of format 1 refuse.
const LAYERED_FORMAT: u32 = 2;
