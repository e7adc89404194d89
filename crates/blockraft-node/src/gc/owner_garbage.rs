//! Limits the disk space that an owner uses outside its quota, whether or not continuous GC is on.

use blockraft_catalog::{AsOf, CatalogReader, Owner, RowPage};
use blockraft_member::consistency::Consistency;

use crate::gc::sweep::CollectError;
use crate::node::Node;
use crate::read::read_error::ReadError;

/// How an owner's [waste](blockraft_catalog::Waste) compares with its quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WasteLevel {
    Tolerated,
    /// The garbage exceeds the quota, and should be deleted.
    High,
    /// The owner may not upload.
    OverLimit,
}

impl Node {
    pub(crate) async fn waste_level(&self, owner: &Owner) -> Result<WasteLevel, ReadError> {
        let owner = owner.clone();
        let read =
            self.shared.reader.read_aside(move |rows| Ok((rows.owner(&owner)?.value, rows.waste(&owner)?.value)));
        let (record, waste) = read.await?;
        let total = waste.garbage_bytes.saturating_add(waste.requested_bytes);
        Ok(match record.and_then(|record| record.quota) {
            Some(quota) if quota.saturating_mul(WASTE_QUOTAS_MAX) < total => WasteLevel::OverLimit,
            Some(quota) if quota < waste.garbage_bytes => WasteLevel::High,
            _ => WasteLevel::Tolerated,
        })
    }

    /// Deletes an owner's garbage until the rest is tolerated, or is protected from GC.
    pub(crate) async fn collect_garbage_of(&self, owner: &Owner) -> Result<(), CollectError> {
        let (reader, mut after) = (&self.shared.reader, None);
        while self.waste_level(owner).await? != WasteLevel::Tolerated {
            let owner = owner.clone();
            let AsOf { position, value: RowPage { mut rows, next } } =
                reader.read_aside(move |rows| rows.garbage(&owner, after)).await?;
            // A block that is put after this read must stay, but puts renew blocks only since the cluster's first GC
            // command. So that command is empty.
            if reader.rows.collects_since().is_none_or(|since| position.index < since) {
                self.collect_page(None, AsOf { position, value: RowPage { rows: Vec::new(), next } }).await?;
                return Ok(());
            }
            // The catalog would spare these blocks too. Leaving them out saves log entries.
            let imports = reader.read_aside(CatalogReader::imports).await?.value;
            let oldest = imports.iter().map(|(import, _)| import.opened).min();
            rows.retain(|(_, row)| oldest.is_none_or(|oldest| row.created.index < oldest));
            if !rows.is_empty() {
                self.collect_page(after, AsOf { position, value: RowPage { rows, next } }).await?;
                // The next check has to see the deletion.
                reader.look_up(Consistency::Linearizable, CatalogReader::cluster_version).await?;
            }
            after = next;
            if after.is_none() {
                break;
            }
        }
        Ok(())
    }
}

/// The most garbage and incomplete pin requests with which an owner may upload, in multiples of its quota.
pub(crate) const WASTE_QUOTAS_MAX: u64 = 4;
