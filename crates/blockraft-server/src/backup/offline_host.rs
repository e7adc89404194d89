//! Implements `TieringHost` for the catalog of a restore, so that packs can be uploaded without a running node. A
//! command is applied at once, as the next entry of a log that is never written.

use core::time::Duration;
use std::fs::File;
use std::io::Write;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use blockraft_catalog::tiering::{BucketTier, CommandPosition, TieringChange, TieringCommand};
use blockraft_catalog::{
    AnyCommand, AnyOutcome, BatchBuilder, BatchLimits, Catalog, DagCommand, DagOutcome, Request, Table,
};
use blockraft_node_core::tiering::{BucketPrefix, TieringCatalog, TieringError, TieringHost, TieringPolicy, pack_key};
use blockraft_types::{BodyDigest, Entry, EntryKind, EntryMetadata, Position};
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

pub(super) type RestoredCatalog = Catalog<Arc<dyn Table>>;

pub(super) struct OfflineTieringHost {
    catalog: Mutex<RestoredCatalog>,
    rows: TieringCatalog,
    prefix: BucketPrefix,
    /// The file to which the key of each sealed pack is appended.
    journal: Option<File>,
}

impl OfflineTieringHost {
    pub(super) fn new(catalog: RestoredCatalog, prefix: BucketPrefix, journal: Option<File>) -> Self {
        Self { rows: catalog.reader(), catalog: Mutex::new(catalog), prefix, journal }
    }

    pub(super) fn apply(&self, command: AnyCommand) -> Result<Option<AnyOutcome>, anyhow::Error> {
        let mut batch = BatchBuilder::new(BatchLimits::default());
        batch.push(Request { request_id: None, command })?;
        let body = batch.finish();
        let mut catalog = self.catalog.lock();
        let state = catalog.state();
        let position = Position { index: state.position.index.next(), ..state.position };
        let length = u32::try_from(body.len())?;
        let head = EntryMetadata::chained(state.chain, position, EntryKind::Command, length, BodyDigest::of(&body));
        let applied = catalog.apply(&[Entry { head, body }], |_| None)?;
        Ok(applied.into_iter().flat_map(|applied| applied.outcomes).next())
    }
}

#[async_trait]
impl TieringHost for OfflineTieringHost {
    fn rows(&self) -> &TieringCatalog {
        &self.rows
    }

    fn policy(&self) -> TieringPolicy {
        TieringPolicy::default()
    }

    fn now(&self) -> Duration {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    fn random(&self) -> u32 {
        rand::random()
    }

    async fn run_offloaded(&self, work: Box<dyn FnOnce() + Send>) {
        // Ignore the join error: the caller notices by itself if `work` didn't finish.
        drop(spawn_blocking(work).await);
    }

    async fn commit(&self, command: TieringCommand) -> Result<Option<CommandPosition>, TieringError> {
        if let (TieringChange::Seal(id), Some(mut journal)) = (&command.change, self.journal.as_ref())
            && let Some(pack) = self.rows.pack(*id)?.value
        {
            let noted = journal.write_all(format!("{}\n", pack_key(&pack)).as_bytes());
            noted.map_err(|error| TieringError::Local(format!("recording a stored pack: {error}")))?;
        }
        match self.apply(DagCommand::Cold(command).into()) {
            Ok(Some(AnyOutcome::Dag(DagOutcome::ColdDone { stamp }))) => Ok(Some(stamp)),
            Ok(_) => Ok(None),
            Err(error) => Err(TieringError::Local(format!("writing the catalog: {error:#}"))),
        }
    }

    async fn prefix(&self, _: &BucketTier) -> Result<BucketPrefix, TieringError> {
        Ok(self.prefix.clone())
    }
}
