//! Limits the disk space that an owner uses outside its quota, whether or not continuous GC is on.
//!
//! The catalog records an *origin* for each block that an owner with a quota adds, until anybody else stores the block.
//! While such a block is neither pinned nor charged, it is that owner's garbage. Open imports, incomplete pins and the
//! catalog alarm protect it as usual. Any client's import can therefore delay the deletion, so an owner is refused for its
//! garbage only at a much higher limit. The thresholds are not part of the replicated rules.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_catalog::ClusterVersion;
use blockraft_catalog::{AsOf, CatalogReader, Owner, RowPage, Waste};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::graph::Sweep;
use blockraft_types::LogIndex;

use crate::gc::sweep::{CollectError, Collected};
use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::request_record::{Log, RequestRecord};

/// How an owner's [waste](blockraft_catalog::Waste) compares with its quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WasteLevel {
    Tolerated,
    /// The older garbage should be deleted.
    High,
    /// The owner may not upload until its garbage is deleted.
    GarbageOverLimit,
    /// The owner may not upload until it removes incomplete pin requests.
    RequestsOverLimit,
}

impl Node {
    /// No garbage is over the limit while all owners together have at most `shared_bytes`.
    pub(crate) async fn waste_level(&self, owner: &Owner, shared_bytes: u64) -> Result<WasteLevel, ReadError> {
        let (quota, waste) = self.quota_and_waste(owner).await?;
        // Unpinning resets a block's age only after the cluster's first GC command, so that command comes early.
        let needs_ages = quota < waste.garbage_bytes && self.shared.reader.rows.collects_since().is_none();
        Ok(match level(quota, waste) {
            WasteLevel::Tolerated if needs_ages => WasteLevel::High,
            WasteLevel::GarbageOverLimit => {
                let total = self.shared.reader.read_aside(CatalogReader::total_garbage_bytes).await?;
                if shared_bytes < total { WasteLevel::GarbageOverLimit } else { WasteLevel::High }
            }
            level => level,
        })
    }

    /// Deletes an owner's garbage, except for the newest blocks that fit in its quota. The owner may be about to pin
    /// those, as after a failed pin or between removing a pin and adding its successor.
    pub(crate) async fn collect_garbage_of(&self, owner: &Owner) -> Result<(), CollectError> {
        let (reader, mut after) = (&self.shared.reader, None);
        self.collect_nothing().await?;
        // A lagging replica would overlook incomplete pins.
        reader.look_up(Consistency::Linearizable, CatalogReader::cluster_version).await?;
        let Some(through) = self.excess_through(owner).await? else { return Ok(()) };
        loop {
            let name = owner.clone();
            let AsOf { position, value: RowPage { mut rows, next } } =
                reader.read_aside(move |rows| rows.garbage(&name, after)).await?;
            // The catalog would spare the blocks of imports too. Leaving them out saves log entries.
            let imports = reader.read_aside(CatalogReader::imports).await?.value;
            let through = imports.iter().map(|(import, _)| import.opened.previous()).fold(through, Ord::min);
            rows.retain(|(_, row)| row.created.index <= through);
            if !rows.is_empty() {
                self.delete_garbage(owner, after, AsOf { position, value: RowPage { rows, next } }).await?;
                // The next check has to see the deletion.
                reader.look_up(Consistency::Linearizable, CatalogReader::cluster_version).await?;
            }
            after = next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Like [`sweep`](Self::sweep), but deletes only the owner's unpinned uploads that nobody else has stored. That frees
    /// their quota.
    #[doc(hidden)]
    pub async fn sweep_uploads_of(
        &self,
        owner: &Owner,
        after: Option<Multihash>,
    ) -> Result<(Sweep, Vec<Multihash>), CollectError> {
        if after.is_none() {
            // The usage that an earlier release has recorded is converted with the cluster version.
            self.require_version(ClusterVersion::NEWEST).await?;
            let record = self.owner(owner, Consistency::Linearizable).await?.value;
            if record.is_none_or(|record| record.usage.uploaded_blocks == 0) {
                return Ok((Sweep::default(), Vec::new()));
            }
            self.collect_nothing().await?;
        }
        let owner = owner.clone();
        let read = self.shared.reader.look_up(Consistency::Linearizable, move |rows| {
            rows.sole_uploads(&owner, after).map(|page| AsOf { position: page.position, value: page })
        });
        let page = read.await?.value;
        Ok(Box::pin(self.sweep_page(after, page)).await?.value)
    }

    /// After an empty GC command, a put protects its block from later ones. It also fails early if GC is stopped.
    async fn collect_nothing(&self) -> Result<(), CollectError> {
        let position = self.shared.reader.read_aside(CatalogReader::cluster_version).await?.position;
        self.collect_page(None, AsOf { position, value: RowPage { rows: Vec::new(), next: None } }).await.map(drop)
    }

    async fn delete_garbage(
        &self,
        owner: &Owner,
        after: Option<Multihash>,
        page: AsOf<RowPage>,
    ) -> Result<(), CollectError> {
        let record = RequestRecord::begin(Log::Audit, None, || "owner/gc".to_owned());
        record.by(|| "cluster".to_owned());
        record.affects([owner]);
        let collected = self.collect_page(after, page).await;
        match &collected {
            Ok(Collected { blocks, bytes, .. }) => {
                record.about(|| [format!("{blocks} blocks"), format!("{bytes} bytes")]);
                record.end(|| "done".to_owned());
            }
            // The outcome is logged as unknown.
            Err(CollectError::Write(_)) => {}
            Err(CollectError::Held | CollectError::Pinning | CollectError::Suspect | CollectError::Read(_)) => {
                record.discard();
            }
        }
        collected.map(drop)
    }

    /// The age, as a log index, of the newest garbage that has to be deleted.
    async fn excess_through(&self, owner: &Owner) -> Result<Option<LogIndex>, ReadError> {
        let (quota, waste) = self.quota_and_waste(owner).await?;
        if level(quota, waste) == WasteLevel::Tolerated {
            return Ok(None);
        }
        let room = quota.min(quota.saturating_mul(WASTE_QUOTAS_MAX).saturating_sub(waste.requested_bytes));
        let (mut kept, mut kept_bytes, mut through, mut after) = (BTreeMap::<LogIndex, u64>::new(), 0, None, None);
        loop {
            let owner = owner.clone();
            let page = self.shared.reader.read_aside(move |rows| rows.garbage(&owner, after)).await?.value;
            for (_, row) in page.rows.iter().filter(|(_, row)| through < Some(row.created.index)) {
                *kept.entry(row.created.index).or_default() += u64::from(row.length);
                kept_bytes += u64::from(row.length);
            }
            while (room < kept_bytes || AGES_MAX < kept.len())
                && let Some((age, bytes)) = kept.pop_first()
            {
                (through, kept_bytes) = (Some(age), kept_bytes - bytes);
            }
            after = page.next;
            if after.is_none() {
                return Ok(through);
            }
        }
    }

    /// An owner without a quota gets the largest possible one. So does an owner with a quota of 0 or below its usage: it
    /// can add nothing, and must not lose its garbage by trying.
    async fn quota_and_waste(&self, owner: &Owner) -> Result<(u64, Waste), ReadError> {
        let owner = owner.clone();
        let read =
            self.shared.reader.read_aside(move |rows| Ok((rows.owner(&owner)?.value, rows.waste(&owner)?.value)));
        let (record, waste) = read.await?;
        let quota = record.and_then(|record| record.quota.filter(|quota| record.usage.bytes().max(1) <= *quota));
        Ok((quota.unwrap_or(u64::MAX), waste))
    }
}

const fn level(quota: u64, waste: Waste) -> WasteLevel {
    let waste_max = quota.saturating_mul(WASTE_QUOTAS_MAX);
    if waste_max < waste.requested_bytes {
        WasteLevel::RequestsOverLimit
    } else if quota.saturating_mul(DELAYED_QUOTAS_MAX) < waste.garbage_bytes {
        WasteLevel::GarbageOverLimit
    } else if quota.saturating_mul(GARBAGE_QUOTAS_MAX) < waste.garbage_bytes
        || waste_max < waste.garbage_bytes.saturating_add(waste.requested_bytes)
    {
        WasteLevel::High
    } else {
        WasteLevel::Tolerated
    }
}

/// The tolerated garbage, in multiples of the quota. A deletion reads all of it, so it should free a large part.
const GARBAGE_QUOTAS_MAX: u64 = 2;

/// The most log entries whose garbage is kept, which bounds the memory of a deletion.
const AGES_MAX: usize = 1 << 16;

/// The most incomplete pin requests with which an owner may upload, in multiples of its quota. Garbage is deleted so that
/// both together stay below it.
pub(crate) const WASTE_QUOTAS_MAX: u64 = 4;

/// The garbage, in multiples of the quota, with which an owner may upload while open imports or pins delay its deletion.
pub(crate) const DELAYED_QUOTAS_MAX: u64 = 16;

/// While all owners together have no more garbage, nobody is refused for it. Small quotas would be exceeded too soon.
pub(crate) const SHARED_GARBAGE_BYTES: u64 = 4 << 30;
