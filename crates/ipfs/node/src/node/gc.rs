//! Garbage collection, and the imports that protect blocks from it.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_catalog::{
    BlockRowPage, BytesOutsideQuota, CatalogReader, ClusterVersion, Command, DagCommand, DagOutcome, EndImportOutcome,
    ImportHolder, KeepImportOutcome, Names, Owner, RequestCommand, ValueAtLogPosition,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::OpenImport;
use blockraft_protocol::client::dag::GcPageResult;
use blockraft_types::{ImportId, LogIndex, RequestId};
use futures::future::BoxFuture;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::gc::continuous::UnpinnedBlockSummary;
use crate::gc::import::{Import, ImportError};
use crate::gc::policy::GcPolicy;
use crate::gc::sweep::{GcPage, GcPageError};
use crate::node::Node;
use crate::node::blocks::foreign_outcome;
use crate::read::read_error::ReadError;
use crate::read_response::{ReadResponse, Written};
use crate::request_record::{RequestLog, RequestRecord};
use crate::runtime;
use crate::write::writer::CommandWriter;

impl Node {
    /// Counts the blocks that [`collect`](Self::collect) would delete on the same page.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn collectable(&self, after: Option<Multihash>, limit: usize) -> Result<GcPage, ReadError> {
        let page = self.shared.reader.collectable(after, limit, Consistency::Linearizable).await?.value;
        let bytes = page.rows.iter().map(|(_, row)| u64::from(row.length)).sum();
        Ok(GcPage { blocks: page.rows.len() as u64, bytes, next: page.next })
    }

    /// Garbage collects the unpinned blocks on one page of the block listing: at most `limit` records, starting after
    /// `after`.
    ///
    /// Writes continue meanwhile. **Every block that isn't pinned is deleted**, even a block put a moment ago. Blocks
    /// that were put or found during an [import](Self::open_import) that is still open are kept. Nothing is deleted
    /// while an import from before the cluster's first GC is open, or while a large pin is acquiring its blocks. The
    /// blocks of a small incomplete pin are kept, and so is the current content of every reference.
    ///
    /// # Errors
    /// See [`GcPageError`].
    pub async fn collect(&self, after: Option<Multihash>, limit: usize) -> Result<GcPage, GcPageError> {
        self.collect_page(after, self.page_to_collect(after, limit).await?).await
    }

    /// Collects a page like [`collect`](Self::collect). Also counts the spared blocks, and returns the multihashes of
    /// the removed ones.
    ///
    /// # Errors
    /// See [`GcPageError`].
    pub async fn sweep(
        &self,
        after: Option<Multihash>,
        limit: usize,
    ) -> Result<ReadResponse<(GcPageResult, Vec<Multihash>)>, GcPageError> {
        self.sweep_page(after, self.page_to_collect(after, limit).await?).await
    }

    async fn sweep_page(
        &self,
        after: Option<Multihash>,
        page: ValueAtLogPosition<BlockRowPage>,
    ) -> Result<ReadResponse<(GcPageResult, Vec<Multihash>)>, GcPageError> {
        let unpinned = page.value.rows.clone();
        let mut sweep = GcPageResult::default();
        let mut removed = Vec::new();
        let collected = self.collect_page(after, page).await?;
        sweep.next = collected.next;
        // If the GC command reports fewer deleted blocks than it listed, look up which ones remain. Either some were
        // spared, or the command was repeated after a leader change, so its count is too low.
        let is_complete = collected.blocks == unpinned.len() as u64;
        let names = if is_complete { Vec::new() } else { unpinned.iter().map(|(name, _)| *name).collect() };
        let look = move |rows: &CatalogReader<_>| rows.visible_many(&names);
        let left = self.shared.reader.look_up(Consistency::Linearizable, look).await;
        let ReadResponse { value: left, position } =
            left.map_err(|_| WriteError::Unknown { reason: "counting the collected blocks failed" })?;
        let mut left = left.into_iter();
        for (name, row) in unpinned {
            if left.next().flatten().is_some() {
                sweep.spared_blocks += 1;
                sweep.spared_bytes += u64::from(row.length);
            } else {
                sweep.blocks += 1;
                sweep.bytes += u64::from(row.length);
                removed.push(name);
            }
        }
        Ok(ReadResponse { value: (sweep, removed), position })
    }

    /// Reads a page of unpinned blocks for GC. Before the first page, it advances the release of removed pins, since an
    /// unpin that a failover interrupted returns while its pin still protects blocks.
    async fn page_to_collect(
        &self,
        after: Option<Multihash>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<BlockRowPage>, ReadError> {
        if after.is_none() {
            let pins = self.shared.reader.releasing_pins().await?;
            self.give_back(pins.value, pins.position).await;
        }
        self.shared.reader.collectable(after, limit, Consistency::Linearizable).await
    }

    fn collect_page(
        &self,
        after: Option<Multihash>,
        ValueAtLogPosition { position, value: page }: ValueAtLogPosition<BlockRowPage>,
    ) -> BoxFuture<'_, Result<GcPage, GcPageError>> {
        Box::pin(async move {
            let names: Vec<Multihash> = page.rows.iter().map(|(multihash, _)| *multihash).collect();
            if names.is_empty() && after.is_some() {
                return Ok(GcPage { next: page.next, ..GcPage::default() });
            }
            if !names.is_empty() {
                self.hold_all_references().await?;
            }
            let unneeded =
                self.shared.reader.unneeded(names.into_iter().collect()).await?.ok_or(GcPageError::Pinning)?;
            // The fallback to an empty list is never used, since a page always fits in one command. The first page
            // sends a GC command even without blocks: after a GC command, a newly opened import protects only the
            // blocks that it finds, instead of all blocks.
            let names = Names::new(Vec::from_iter(unneeded)).unwrap_or_default();
            // The `before` index spares any block that was put again after this page was read.
            let command = DagCommand::CollectOlder { names, before: position.index.next() };
            match self.dag_command(command).await?.0 {
                DagOutcome::Collected { blocks, bytes } => Ok(GcPage { blocks: blocks.into(), bytes, next: page.next }),
                DagOutcome::CollectionHeld => {
                    let is_suspect = self.shared.reader.read_aside(CatalogReader::is_suspect).await?;
                    Err(if is_suspect { GcPageError::Suspect } else { GcPageError::Held })
                }
                _ => Err(foreign_outcome().into()),
            }
        })
    }
}

impl Node {
    /// Sets whether and how fast this node garbage collects blocks while it is the leader. Use the same policy on all
    /// nodes.
    pub fn set_gc_policy(&self, policy: GcPolicy) {
        *self.shared.gc.policy.lock() = policy;
    }

    /// This node's garbage collection policy.
    #[must_use]
    pub fn gc_policy(&self) -> GcPolicy {
        *self.shared.gc.policy.lock()
    }

    /// The time since this node began to count the age of blocks. No block is known to be older.
    #[must_use]
    pub fn ages_known_for(&self) -> Duration {
        self.shared.gc.begun.elapsed()
    }

    /// Counts the unpinned blocks on one page of the block listing: at most `limit` records, starting after `after`.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn survey(&self, after: Option<Multihash>, limit: usize) -> Result<UnpinnedBlockSummary, ReadError> {
        let page = self.shared.reader.collectable(after, limit, Consistency::Linearizable).await?.value;
        let before = self.shared.gc.old_before();
        let mut survey = UnpinnedBlockSummary::default();
        survey.unpinned.next = page.next;
        for (_, row) in page.rows {
            survey.unpinned.blocks += 1;
            survey.unpinned.bytes += u64::from(row.length);
            if row.created.index < before {
                survey.old_blocks += 1;
                survey.old_bytes += u64::from(row.length);
            }
        }
        Ok(survey)
    }
}

impl Node {
    /// Returns a message that identifies the pin that caused this node's last [`GcPageError::Pinning`], and the command
    /// that ends the pause. `None` if that pin is gone, or a GC has succeeded since.
    pub async fn gc_pause(&self) -> Option<String> {
        self.shared.reader.pause_advice().await
    }
}

impl Node {
    /// Opens an import.
    ///
    /// Dropping the future may leave an unused import, which expires in time.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn open_import(&self) -> Result<Import, ImportError> {
        Ok(self.kept(self.open_import_for(ImportHolder::Client, None).await?))
    }

    /// Opens an import as the command `request_id` of a session. The caller [keeps](Self::keep_import) the import open.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn open_import_in(&self, request_id: RequestId) -> Result<ImportId, ImportError> {
        self.open_import_for(ImportHolder::Client, Some(request_id)).await
    }

    pub(crate) async fn open_import_for(
        &self,
        holder: ImportHolder,
        request_id: Option<RequestId>,
    ) -> Result<ImportId, ImportError> {
        match self.request(request_id, RequestCommand::OpenImport(holder)).await?.0 {
            DagOutcome::ImportOpened { import } => Ok(import),
            DagOutcome::ImportsFull => Err(ImportError::TooMany),
            _ => Err(foreign_outcome().into()),
        }
    }

    /// The open imports of the cluster, the oldest first.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn imports(&self) -> Result<ReadResponse<Vec<OpenImport>>, ReadError> {
        let ReadResponse { value, position } =
            self.shared.reader.look_up(Consistency::Linearizable, CatalogReader::imports).await?;
        Ok(ReadResponse { value: value.iter().map(|(id, _)| self.shared.leases.describe(id)).collect(), position })
    }

    /// Renews the lease of an import, whichever node opened the import.
    ///
    /// An [`Import`] does so by itself. This method is for servers that renew imports on behalf of their clients.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn keep_import(&self, import: ImportId) -> Result<Written, ImportError> {
        let (written, _) = self.command(Command::KeepImport { import }).await?;
        match KeepImportOutcome::try_from(written.outcome).map_err(WriteError::from)? {
            KeepImportOutcome::Kept => Ok(written),
            KeepImportOutcome::Expired => Err(ImportError::Expired),
        }
    }

    /// Ends an import, whichever node opened the import.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn end_import(&self, import: ImportId) -> Result<Written, ImportError> {
        self.end_import_once(None, import).await
    }

    /// Ends an import as the command `request_id` of a session.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn end_import_in(&self, request_id: RequestId, import: ImportId) -> Result<Written, ImportError> {
        self.end_import_once(Some(request_id), import).await
    }

    async fn end_import_once(&self, request_id: Option<RequestId>, import: ImportId) -> Result<Written, ImportError> {
        let written = self.command_once(request_id, Command::EndImport { import }).await?;
        match EndImportOutcome::try_from(written.outcome).map_err(WriteError::from)? {
            EndImportOutcome::Ended => Ok(written),
            EndImportOutcome::Expired => Err(ImportError::Expired),
        }
    }

    /// Returns a handle that keeps renewing an open import.
    pub(crate) fn kept(&self, id: ImportId) -> Import {
        let lease = self.shared.leases.of(ImportHolder::of(id));
        let keeper = runtime::spawn(keep(self.shared.writer.clone(), lease, id));
        Import { node: self.clone(), id, keeper }
    }
}

// Limits the disk space that an owner uses outside its quota, whether or not continuous GC is on.
//
// The catalog records an *origin* for each block that an owner with a quota adds, until anybody else stores the block.
// While such a block is neither pinned nor charged, it is that owner's garbage. Open imports, incomplete pins and the
// catalog alarm protect it as usual. Any client's import can therefore delay the deletion, so an owner's uploads are
// refused because of its garbage only at a much higher limit. The thresholds are not part of the replicated rules.
impl Node {
    /// Classifies how much space an owner uses outside its quota. Its garbage never counts as over the limit while the
    /// garbage of all owners together is at most `shared_bytes`.
    pub(crate) async fn waste_level(&self, owner: &Owner, shared_bytes: u64) -> Result<UnchargedBytesLevel, ReadError> {
        let (quota, waste) = self.quota_and_waste(owner).await?;
        // If the cluster has never run GC, report `High` as soon as the garbage exceeds the quota, so that the caller
        // sends the first GC command early. Only after that command does unpinning reset a block's age.
        let needs_ages = waste.garbage_bytes > quota && self.shared.reader.rows.collects_since().is_none();
        Ok(match level(quota, waste) {
            UnchargedBytesLevel::Tolerated if needs_ages => UnchargedBytesLevel::High,
            UnchargedBytesLevel::GarbageOverLimit => {
                let total = self.shared.reader.read_aside(CatalogReader::total_garbage_bytes).await?;
                if shared_bytes < total { UnchargedBytesLevel::GarbageOverLimit } else { UnchargedBytesLevel::High }
            }
            level => level,
        })
    }

    /// Deletes an owner's garbage, except for the newest blocks that fit in its quota. The owner may be about to pin
    /// those, as after a failed pin or between removing a pin and adding its successor.
    pub(crate) async fn collect_garbage_of(&self, owner: &Owner) -> Result<(), GcPageError> {
        let reader = &self.shared.reader;
        let mut after = None;
        self.collect_nothing().await?;
        // Catch up with a linearizable read first: a lagging replica would overlook incomplete pins.
        reader.look_up(Consistency::Linearizable, CatalogReader::cluster_version).await?;
        let Some(through) = self.excess_through(owner).await? else { return Ok(()) };
        loop {
            let name = owner.clone();
            let ValueAtLogPosition { position, value: BlockRowPage { mut rows, next } } =
                reader.read_aside(move |rows| rows.garbage(&name, after)).await?;
            // Leave out the blocks that open imports protect. The catalog would spare them anyway, but this saves log
            // entries.
            let imports = reader.read_aside(CatalogReader::imports).await?.value;
            let through = imports.iter().map(|(import, _)| import.opened.previous()).fold(through, Ord::min);
            rows.retain(|(_, row)| row.created.index <= through);
            if !rows.is_empty() {
                self.delete_garbage(owner, after, ValueAtLogPosition { position, value: BlockRowPage { rows, next } })
                    .await?;
                // Catch up, so that the next check of the owner's garbage sees this deletion.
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
    ) -> Result<(GcPageResult, Vec<Multihash>), GcPageError> {
        if after.is_none() {
            // Wait for the newest cluster version, because raising it converts the usage that an earlier release
            // recorded.
            self.require_version(ClusterVersion::NEWEST).await?;
            let record = self.owner(owner, Consistency::Linearizable).await?.value;
            if record.is_none_or(|record| record.usage.uploaded_blocks == 0) {
                return Ok((GcPageResult::default(), Vec::new()));
            }
            self.collect_nothing().await?;
        }
        let owner = owner.clone();
        let read = self.shared.reader.look_up(Consistency::Linearizable, move |rows| {
            rows.sole_uploads(&owner, after).map(|page| ValueAtLogPosition { position: page.position, value: page })
        });
        let page = read.await?.value;
        Ok(Box::pin(self.sweep_page(after, page)).await?.value)
    }

    /// Sends a GC command that deletes no block. After it, a put protects its block from later GC commands. The call
    /// also lets the caller fail early if GC is paused.
    async fn collect_nothing(&self) -> Result<(), GcPageError> {
        let position = self.shared.reader.read_aside(CatalogReader::cluster_version).await?.position;
        self.collect_page(None, ValueAtLogPosition { position, value: BlockRowPage { rows: Vec::new(), next: None } })
            .await
            .map(drop)
    }

    async fn delete_garbage(
        &self,
        owner: &Owner,
        after: Option<Multihash>,
        page: ValueAtLogPosition<BlockRowPage>,
    ) -> Result<(), GcPageError> {
        let record = RequestRecord::begin(RequestLog::Audit, None, || "owner/gc".to_owned());
        record.by(|| "cluster".to_owned());
        record.affects([owner]);
        let collected = self.collect_page(after, page).await;
        match &collected {
            Ok(GcPage { blocks, bytes, .. }) => {
                record.about(|| [format!("{blocks} blocks"), format!("{bytes} bytes")]);
                record.end(|| "done".to_owned());
            }
            // The GC command may or may not have been committed. Leave the audit record unfinished, so that the audit
            // log shows the outcome as unknown.
            Err(GcPageError::Write(_)) => {}
            Err(GcPageError::Held | GcPageError::Pinning | GcPageError::Suspect | GcPageError::Read(_)) => {
                record.discard();
            }
        }
        collected.map(drop)
    }

    /// Returns the log index up to which the owner's garbage has to be deleted, oldest first; `None` if nothing has to
    /// be deleted.
    async fn excess_through(&self, owner: &Owner) -> Result<Option<LogIndex>, ReadError> {
        let (quota, waste) = self.quota_and_waste(owner).await?;
        if level(quota, waste) == UnchargedBytesLevel::Tolerated {
            return Ok(None);
        }
        let budget = quota.min(quota.saturating_mul(WASTE_QUOTAS_MAX).saturating_sub(waste.requested_bytes));
        let mut kept = BTreeMap::<LogIndex, u64>::new();
        let mut kept_bytes = 0;
        let mut through = None;
        let mut after = None;
        loop {
            let owner = owner.clone();
            let page = self.shared.reader.read_aside(move |rows| rows.garbage(&owner, after)).await?.value;
            for (_, row) in page.rows.iter().filter(|(_, row)| through < Some(row.created.index)) {
                *kept.entry(row.created.index).or_default() += u64::from(row.length);
                kept_bytes += u64::from(row.length);
            }
            while (kept_bytes > budget || kept.len() > AGES_MAX)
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

    /// Reads an owner's quota, and the bytes that the owner uses outside of it. Returns `u64::MAX`, meaning no limit on
    /// garbage, as the quota if the owner has none, and also if the quota is 0 or below the usage: such an owner can
    /// add nothing, and a failed attempt must not delete its garbage.
    async fn quota_and_waste(&self, owner: &Owner) -> Result<(u64, BytesOutsideQuota), ReadError> {
        let owner = owner.clone();
        let read =
            self.shared.reader.read_aside(move |rows| Ok((rows.owner(&owner)?.value, rows.uncharged(&owner)?.value)));
        let (record, waste) = read.await?;
        let quota = record.and_then(|record| record.quota.filter(|quota| record.usage.bytes().max(1) <= *quota));
        Ok((quota.unwrap_or(u64::MAX), waste))
    }
}

/// Keeps an import open until it has ended or expired, or the node has stopped.
async fn keep(writer: CommandWriter, lease: Duration, import: ImportId) {
    let period = lease / KEPT_PER_LEASE;
    let mut pause = period;
    loop {
        sleep(pause).await;
        // Renew the import's lease without waiting in the write queue, because the lease could expire behind a backlog
        // of puts.
        let kept = writer.run_urgently(Command::KeepImport { import }).await;
        pause = match kept.and_then(|written| Ok(KeepImportOutcome::try_from(written.outcome)?)) {
            Ok(KeepImportOutcome::Kept) => period,
            Ok(KeepImportOutcome::Expired) => return warn!(%import, "import_expired"),
            Err(WriteError::Stopping) => return,
            Err(error) => {
                info!(%import, error = &error as &dyn std::error::Error, "import_not_kept");
                KEEP_IMPORT_PAUSE.min(period)
            }
        };
    }
}

/// How the [bytes that an owner uses outside its quota](blockraft_catalog::BytesOutsideQuota) compare with that quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnchargedBytesLevel {
    Tolerated,
    /// The owner may still upload, but its older garbage should be deleted.
    High,
    /// The owner may not upload until its garbage is deleted.
    GarbageOverLimit,
    /// The owner may not upload until it removes incomplete pin requests.
    RequestsOverLimit,
}

const fn level(quota: u64, waste: BytesOutsideQuota) -> UnchargedBytesLevel {
    let waste_max = quota.saturating_mul(WASTE_QUOTAS_MAX);
    if waste.requested_bytes > waste_max {
        UnchargedBytesLevel::RequestsOverLimit
    } else if quota.saturating_mul(DELAYED_QUOTAS_MAX) < waste.garbage_bytes {
        UnchargedBytesLevel::GarbageOverLimit
    } else if quota.saturating_mul(GARBAGE_QUOTAS_MAX) < waste.garbage_bytes
        || waste.garbage_bytes.saturating_add(waste.requested_bytes) > waste_max
    {
        UnchargedBytesLevel::High
    } else {
        UnchargedBytesLevel::Tolerated
    }
}

/// How many times an open import is renewed per lease period. This leaves time for an election or two before the import
/// expires.
const KEPT_PER_LEASE: u32 = 4;

/// The pause before a failed renewal of an import is retried.
const KEEP_IMPORT_PAUSE: Duration = Duration::from_secs(1);

/// How much garbage an owner may have before some is deleted, in multiples of its quota. A deletion scans all of the
/// garbage, so it should free a large part.
const GARBAGE_QUOTAS_MAX: u64 = 2;

/// The maximum number of distinct log entries whose garbage a deletion spares. The deletion tracks each of them in
/// memory.
const AGES_MAX: usize = 1 << 16;

/// The maximum size of an owner's incomplete pin requests, in multiples of its quota; beyond it, the owner may not
/// upload. Garbage is deleted so that requests and garbage together stay below this limit.
pub(crate) const WASTE_QUOTAS_MAX: u64 = 4;

/// How much garbage an owner may have and still upload, in multiples of its quota, while open imports or pins delay the
/// deletion.
pub(crate) const DELAYED_QUOTAS_MAX: u64 = 16;

/// While the garbage of all owners together is within this size, no upload is refused because of garbage. Otherwise
/// owners with small quotas would reach their limit too soon.
pub(crate) const SHARED_GARBAGE_BYTES: u64 = 4 << 30;
