//! A requested scrub checks that each pack exists in the bucket, and marks missing packs as damaged. Their blocks then
//! need local copies.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_catalog::tiering::{CommandPosition, PackRecord, TieringChange, TieringCommand};
use blockraft_node_core::tiering::{PackSource, TieringError, pack_key};
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;
use tokio::time::timeout_at;
use tracing::warn;

use crate::read::read_error::ReadError;
use crate::read::reader::BlockReader;
use crate::tiering::host::commit;
use crate::write::writer::CommandWriter;

#[derive(Debug, Default)]
pub(crate) struct PackCheck {
    /// The packs that have been checked since the latest pass began.
    asked: Mutex<BTreeSet<CommandPosition>>,
    failure: Mutex<Option<ReadError>>,
}

impl PackCheck {
    pub(crate) fn begin_pass(&self) {
        self.asked.lock().clear();
    }

    /// Checks that the packs that contain the given blocks exist in the bucket. Returns false after a
    /// [failure](Self::failure) of the bucket.
    pub(crate) async fn check(
        &self,
        reader: &BlockReader,
        writer: &CommandWriter,
        names: Vec<Multihash>,
    ) -> Result<bool, ReadError> {
        let packs = reader.read_aside(move |rows| {
            let mut packs = BTreeMap::new();
            if rows.tier()?.value.is_some_and(|tier| tier.is_in_use()) {
                for name in names {
                    packs.extend(rows.located(&name)?.map(|at| (at.pack.id, (name, at.pack))));
                }
            }
            Ok(packs)
        });
        let mut packs = packs.await?;
        packs.retain(|id, (_, pack)| !pack.is_damaged && !self.asked.lock().contains(id));
        let ask = |(name, pack): (Multihash, PackRecord)| async move {
            (name, pack.id, timeout_at(reader.deadline(), mark_if_missing(reader, writer, pack)).await)
        };
        let mut responses = stream::iter(packs.into_values()).map(ask).buffer_unordered(REQUESTS_MAX);
        while let Some((multihash, id, response)) = responses.next().await {
            let what = match response {
                Ok(Ok(())) => {
                    let mut asked = self.asked.lock();
                    if asked.len() < REMEMBERED_MAX {
                        asked.insert(id);
                    }
                    continue;
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no answer in time; see `blockraft bucket status`".to_owned(),
            };
            *self.failure.lock() = Some(ReadError::Bucket { multihash, what });
            return Ok(false);
        }
        Ok(true)
    }

    /// The latest failure of the bucket.
    pub(crate) fn failure(&self) -> ReadError {
        let forgotten =
            || ReadError::Storage { what: "the bucket failed during the scrub pass; scrub again".to_owned() };
        self.failure.lock().clone().unwrap_or_else(forgotten)
    }
}

async fn mark_if_missing(reader: &BlockReader, writer: &CommandWriter, pack: PackRecord) -> Result<(), TieringError> {
    let tier = reader.rows.tier()?.value.ok_or(TieringError::Outdated)?;
    if reader.bucket.prefix(&tier).await?.has(&pack).await? {
        return Ok(());
    }
    // Catch up with the log before marking the pack as damaged: its blocks may have moved to another pack, and it may
    // have been deleted legitimately.
    reader.catch_up().await?;
    if reader.rows.pack(pack.id)?.value.is_some_and(|now| now.live.blocks > 0 && !now.is_damaged) {
        warn!(key = format!("{}/{}", reader.bucket.prefix_name(&tier), pack_key(&pack)), "pack_missing");
        commit(writer, reader, TieringCommand { tier: tier.id, change: TieringChange::MarkDamaged(pack.id) }).await?;
    }
    Ok(())
}

const REQUESTS_MAX: usize = 32;

/// The maximum number of packs that are remembered as checked. Further packs are checked again in every step that
/// includes one of their blocks.
const REMEMBERED_MAX: usize = 4 << 20;
