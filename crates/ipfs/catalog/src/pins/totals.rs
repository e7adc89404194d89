//! Counts the records of gradual pins and references, so that a snapshot can be checked for completeness.

use blockraft_table::table::View;
use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};

use crate::commands::cluster_version::ClusterVersion;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{DecodeRecordError, LoadError, decode, decode_as, encode, encode_as};

/// The number of catalog records of each kind. Stored once the catalog has applied its first command for gradual pins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordCounts {
    pub(crate) pins: u64,
    pub(crate) roots: u64,
    pub(crate) frontiers: u64,
    pub(crate) holds: u64,
    pub(crate) references: u64,
    #[serde(skip)]
    shares: u64,
    #[serde(skip)]
    referrers: u64,
    #[serde(skip)]
    ledger: u64,
}

/// The stored record with the catalog's record counts and cluster version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TotalsRecord {
    pub(crate) totals: RecordCounts,
    /// The index of the log entry with the cluster's first [`CollectOlder`](crate::DagCommand::CollectOlder) command,
    /// if there has been one.
    pub(crate) collects_since: Option<LogIndex>,
    pub(crate) version: ClusterVersion,
}

impl TotalsRecord {
    /// Encodes the record. The bytes are part of the digest that members compare, so a given state must always be
    /// encoded in the same record version, in every release.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let RecordCounts { shares, referrers, ledger, .. } = self.totals;
        match self.collects_since {
            // From `ClusterVersion::Upkeep` on, the record's version byte is the cluster version.
            since if ledger > 0 => encode_as(self.version as u8, &(self.totals, since, shares, referrers, ledger)),
            since if self.version >= ClusterVersion::Upkeep => {
                encode_as(self.version as u8, &(self.totals, since, shares, referrers))
            }
            since if shares > 0 => encode_as(SHARES_VERSION, &(self.totals, since, shares, referrers)),
            since if self.version == ClusterVersion::Requests => encode_as(REQUESTS_VERSION, &(self.totals, since)),
            None => encode(&self.totals),
            Some(since) => encode_as(COLLECTS_VERSION, &(self.totals, since)),
        }
    }

    pub(crate) fn decode(record: &[u8]) -> Result<Self, DecodeRecordError> {
        if let Some(first @ SHARES_VERSION..) = record.first().copied() {
            let (format, version) = match first {
                SHARES_VERSION => (SHARES_VERSION, ClusterVersion::Requests),
                _ if first == ClusterVersion::Upkeep as u8 => (first, ClusterVersion::Upkeep),
                _ if first == ClusterVersion::Hosting as u8 => (first, ClusterVersion::Hosting),
                _ => (ClusterVersion::Denylists as u8, ClusterVersion::Denylists),
            };
            let ((totals, collects_since, shares, referrers), ledger) = match decode_as(format, record) {
                Err(DecodeRecordError::Trailing { .. }) if format != SHARES_VERSION => decode_as(format, record)?,
                without_ledger => (without_ledger?, 0),
            };
            return Ok(Self { totals: RecordCounts { shares, referrers, ledger, ..totals }, collects_since, version });
        }
        if record.first() == Some(&REQUESTS_VERSION) {
            let (totals, collects_since) = decode_as(REQUESTS_VERSION, record)?;
            return Ok(Self { totals, collects_since, version: ClusterVersion::Requests });
        }
        if record.first() == Some(&COLLECTS_VERSION) {
            let (totals, since) = decode_as(COLLECTS_VERSION, record)?;
            return Ok(Self { totals, collects_since: Some(since), version: ClusterVersion::Initial });
        }
        Ok(Self { totals: decode(record)?, collects_since: None, version: ClusterVersion::Initial })
    }

    /// Reads the totals record from `view`, if it exists.
    pub(crate) fn load(view: &dyn View, keys: KeySpace) -> Result<Option<Self>, LoadError> {
        let record = view.get(&keys.totals()).map_err(LoadError::Table)?;
        record.map(|record| Self::decode(&record)).transpose().map_err(LoadError::Record)
    }
}

/// The cluster version in `view`.
pub(crate) fn version_in(view: &dyn View, keys: KeySpace) -> Result<ClusterVersion, ReadRowError> {
    match TotalsRecord::load(view, keys) {
        Ok(record) => Ok(record.unwrap_or_default().version),
        Err(LoadError::Table(source)) => Err(ReadRowError::Table { source }),
        Err(LoadError::Record(source)) => Err(ReadRowError::Pin { source }),
    }
}

impl RecordCounts {
    /// The number of records of all kinds.
    pub(crate) fn sum(&self) -> u64 {
        let Self { pins, roots, frontiers, holds, references, shares, referrers, ledger } = *self;
        [pins, roots, frontiers, holds, references, shares, referrers, ledger].into_iter().fold(0, u64::saturating_add)
    }

    /// The counter for one kind of record; `None` for a kind that isn't counted.
    pub(crate) const fn of(&mut self, kind: RecordKind) -> Option<&mut u64> {
        match kind {
            RecordKind::Pins => Some(&mut self.pins),
            RecordKind::Roots => Some(&mut self.roots),
            RecordKind::Frontiers => Some(&mut self.frontiers),
            RecordKind::Holds => Some(&mut self.holds),
            RecordKind::References => Some(&mut self.references),
            RecordKind::Shares => Some(&mut self.shares),
            RecordKind::Referrers => Some(&mut self.referrers),
            RecordKind::Ledger => Some(&mut self.ledger),
            RecordKind::Rows
            | RecordKind::BlockRefs
            | RecordKind::Links
            | RecordKind::Sessions
            | RecordKind::Imports
            | RecordKind::Totals => None,
            RecordKind::Tier | RecordKind::Packs | RecordKind::Locations | RecordKind::Contents => None,
        }
    }
}

/// The record format version for a catalog that has applied a [`CollectOlder`](crate::DagCommand::CollectOlder).
const COLLECTS_VERSION: u8 = 2;
/// The record format version for a catalog that has applied a `RequestCommand`.
const REQUESTS_VERSION: u8 = 3;
/// The record format version for a catalog in which pins share their per-DAG-node records.
const SHARES_VERSION: u8 = 4;
