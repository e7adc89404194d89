//! Tiered storage: an operator's requests about the bucket, its status, and reads of cold blocks.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::tiering::{
    BucketTier, CommandPosition, PackRecord, RestorePointHistoryChange, TierPhase, TieringChange, TieringCommand,
};
use blockraft_catalog::{Label, ReadRowError};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::tiering::{BucketPrefix, TieringCatalog, TieringError, TieringPolicy};
use blockraft_protocol::client::{BucketOperation, BucketPhase, BucketStatus, MemberBucketStatus};
use blockraft_types::NodeId;
use futures::future::{BoxFuture, join};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::node::Node;
use crate::runtime;
use crate::runtime::random;
use crate::tiering::admin::BucketError;
use crate::tiering::bucket::BucketOpener;
use crate::tiering::host::commit;
use crate::tiering::stop_notice::record_stop;

impl Node {
    /// Lets the node open the cluster's bucket. Call this method right after each start: until then, reads of evicted
    /// blocks fail.
    pub fn set_bucket_opener(&self, opener: Arc<dyn BucketOpener>) {
        self.shared.reader.bucket.set_opener(opener);
    }

    /// Sets when blocks are packed and evicted, and how long packs and checkpoints are kept.
    ///
    /// `local_bytes` only steers evictions. For a hard limit, the block store has to refuse puts.
    pub fn set_cold_policy(&self, policy: TieringPolicy) {
        *self.shared.reader.bucket.policy.lock() = policy;
    }

    /// Executes an administrator's request about the bucket. Attaching a bucket takes up to three times as long as
    /// other requests. After a forced recovery, adopting the bucket first waits 450 [beats](TieringPolicy::beat), 45
    /// seconds by default, to detect members of the old cluster that are still running.
    ///
    /// # Errors
    /// See [`BucketError`].
    pub async fn bucket(&self, operation: BucketOperation) -> Result<BucketStatus, BucketError> {
        let found = self.shared.reader.look_up(Consistency::Linearizable, |rows| rows.tier()).await;
        let tier = found.map_err(unavailable)?.value.filter(|tier| tier.phase != TierPhase::Detached);
        let attached = tier.as_ref().filter(|tier| tier.phase == TierPhase::Attached).ok_or(BucketError::NotAttached);
        let (id, change) = match (operation, &tier) {
            (BucketOperation::Status, _) | (BucketOperation::Detach, None) => return Ok(self.bucket_status()),
            (BucketOperation::Attach(address), _) => {
                return self.attach(address, tier.filter(BucketTier::is_in_use)).await.map(|()| self.bucket_status());
            }
            (BucketOperation::Detach, Some(tier)) if tier.is_in_use() => {
                let state = self.shared.rows.state();
                if !self.shared.reader.bucket.policy.lock().has_space_for(&state) {
                    return Err(BucketError::NoSpace { node: self.shared.identity.node, bytes: state.bytes });
                }
                (tier.id, TieringChange::BeginDetach)
            }
            (BucketOperation::Detach, Some(tier)) => (tier.id, TieringChange::Detach(tier.since)),
            (BucketOperation::Move(address), _) => {
                return self
                    .move_to(address, attached?, ObjectLossPolicy::Refused)
                    .await
                    .map(|()| self.bucket_status());
            }
            (BucketOperation::MoveIfFound(address), _) => {
                let tier = attached?;
                self.find_copy(&address, tier).await?;
                return self.move_to(address, tier, ObjectLossPolicy::Refused).await.map(|()| self.bucket_status());
            }
            (BucketOperation::MoveAcceptingLoss(address), _) => {
                let tier = tier.as_ref().filter(|tier| tier.is_in_use()).ok_or(BucketError::NotAttached)?;
                return self.move_to(address, tier, ObjectLossPolicy::Accepted).await.map(|()| self.bucket_status());
            }
            (_, Some(tier)) if tier.is_moving() => {
                return Err(BucketError::Moving { address: tier.address.to_string() });
            }
            (BucketOperation::Checkpoint, _) => (attached?.id, TieringChange::WantCheckpoint),
            (BucketOperation::Purge, Some(tier)) if !tier.former.is_empty() => return Err(BucketError::AwaitsAdoption),
            (BucketOperation::Purge, _) => (attached?.id, TieringChange::WantPurge),
            (BucketOperation::AdoptIfNewest, _) => {
                let tier = attached?;
                self.refuse_later_state(tier).await?;
                self.refuse_running_members(tier).await?;
                // Check again: old members that stopped during the wait may have saved a final state to the bucket.
                self.refuse_later_state(tier).await?;
                (tier.id, TieringChange::Adopt)
            }
            (BucketOperation::Adopt, _) => {
                let tier = attached?;
                self.refuse_running_members(tier).await?;
                (tier.id, TieringChange::Adopt)
            }
            (operation, _) => return Err(unavailable(format!("this node doesn't know the request {operation:?}"))),
        };
        self.change_bucket(id, change).await?;
        if tier.as_ref().is_some_and(BucketTier::is_moving) {
            self.update_move_notice().await;
        }
        Ok(self.bucket_status())
    }

    fn refuse_later_state<'a>(&'a self, tier: &'a BucketTier) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            if tier.former.is_empty() {
                return Ok(());
            }
            let later = async { self.shared.reader.bucket.prefix(tier).await?.later_state(tier).await };
            match later.await {
                Ok(None) => Ok(()),
                Ok(Some(id)) => Err(BucketError::LaterState { prefix: self.bucket_status().folder, id }),
                Err(error) => {
                    Err(BucketError::Unusable { node: self.shared.identity.node, failure: error.to_string() })
                }
            }
        })
    }

    /// Fails if members of the old cluster are still running, which it detects by writing a probe object to the bucket
    /// and waiting for a member to delete it. A retry of a cancelled request continues the earlier wait, so a client
    /// with a short timeout succeeds too.
    fn refuse_running_members<'a>(&'a self, tier: &'a BucketTier) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            if tier.former.is_empty() {
                return Ok(());
            }
            let bucket = &self.shared.reader.bucket;
            let beat = bucket.policy.lock().beat;
            let node = self.shared.identity.node;
            let has_response = async {
                let prefix = bucket.prefix(tier).await?;
                if prefix.was_taken_over_in(tier.epoch) {
                    return Ok(false);
                }
                let mut called_at = bucket.called_at.lock().await;
                let since = match *called_at {
                    Some(since) if prefix.has_call_of(tier.epoch, node).await? => since,
                    Some(_) | None => {
                        *called_at = None;
                        prefix.call_other_epochs(tier.epoch, node).await?;
                        *called_at.insert(Instant::now())
                    }
                };
                while since.elapsed() < beat * CALL_BEATS {
                    sleep(beat * CALL_CHECK_BEATS).await;
                    if !prefix.has_call_of(tier.epoch, node).await? {
                        return Ok(true);
                    }
                }
                prefix.end_call().await.map(|()| false)
            };
            match has_response.await {
                Ok(false) => Ok(()),
                Ok(true) => Err(BucketError::OldClusterRuns),
                Err(error) => Err(BucketError::Unusable { node, failure: TieringError::to_string(&error) }),
            }
        })
    }

    fn attach(&self, address: String, in_use: Option<BucketTier>) -> BoxFuture<'_, Result<(), BucketError>> {
        Box::pin(async move {
            let label = Label::new(address.as_str()).map_err(|_| BucketError::LongAddress)?;
            if let Some(tier) = in_use.as_ref().filter(|tier| tier.address != label) {
                return Err(BucketError::OtherBucket { address: tier.address.to_string() });
            }
            if let Some(node) = self.disconnected_member().filter(|_| in_use.is_none()) {
                return Err(BucketError::Silent { node });
            }
            let id = in_use.as_ref().map_or_else(random, |tier| tier.id);
            let node = self.shared.identity.node;
            let live = self.shared.reader.read_aside(some_live_packs).await.map_err(unavailable)?;
            let mut marked = in_use.clone().unwrap_or_default();
            marked.id = id;
            marked.address = label.clone();
            let created = self.shared.reader.bucket.mark_prefix(&marked, &live).await;
            let prefix = created.map_err(|error| BucketError::Unusable { node, failure: error.to_string() })?;
            if let Some(tier) = in_use {
                self.change_bucket(id, TieringChange::Attach(tier.since)).await?;
                if tier.is_moving() {
                    self.update_move_notice().await;
                }
                return Ok(());
            }
            let since = self.change_bucket(id, TieringChange::Propose(label)).await?;
            if let Err(error) = self.await_reports(since).await {
                if self.change_bucket(id, TieringChange::Detach(since)).await.is_ok() {
                    prefix.abandon().await;
                }
                return Err(error);
            }
            self.change_bucket(id, TieringChange::Attach(since)).await?;
            info!(address, "attached_bucket");
            Ok(())
        })
    }

    fn disconnected_member(&self) -> Option<NodeId> {
        let peers = self.shared.transport.peers();
        let is_connected = |node: NodeId| peers.iter().any(|peer| peer.node == node && peer.connected.is_some());
        let membership = self.memberships().borrow().membership.clone();
        let mut members = membership.members().map(|(node, _)| node);
        members.find(|node| *node != self.shared.identity.node && !is_connected(*node))
    }

    /// Checks that the bucket at `address` contains this cluster's marker object. Changes nothing.
    fn find_copy<'a>(&'a self, address: &'a str, tier: &'a BucketTier) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            let mut moved = tier.clone();
            moved.address = Label::new(address).map_err(|_| BucketError::LongAddress)?;
            if moved.address == tier.address {
                return Ok(());
            }
            let check =
                async { self.shared.reader.bucket.unchecked(&moved, Arc::default()).await?.check_marker().await };
            let failure = match timeout(self.shared.request_timeout / 2, check).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(TieringError::Unmarked { key })) => format!("{key} is missing"),
                Ok(Err(TieringError::TakenOver { .. })) => "another cluster owns the copied bucket prefix".to_owned(),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "the request timed out".to_owned(),
            };
            Err(BucketError::NoCopy { address: address.to_owned(), failure })
        })
    }

    fn move_to<'a>(
        &'a self,
        address: String,
        tier: &'a BucketTier,
        loss: ObjectLossPolicy,
    ) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            let label = |text: String| Label::new(text).map_err(|_| BucketError::LongAddress);
            let address = label(address)?;
            let moving = BucketError::Moving { address: tier.address.to_string() };
            let accepts_loss = loss == ObjectLossPolicy::Accepted;
            let deadline = Instant::now() + 2 * self.shared.request_timeout;
            if address == tier.address && !accepts_loss {
                return if tier.is_moving() { Err(moving) } else { Ok(()) };
            }
            // If the same move is already in progress, keep waiting for it instead of restarting it: the members may
            // need longer than the request timeout to check a large copy.
            let is_same =
                |it: BucketTier| it.address == address && accepts_loss == (BucketPrefix::lossy_move_id(it.id) == it.id);
            let since = if tier.moved().is_some_and(is_same) && tier.reports.iter().all(|report| report.is_ready) {
                tier.since
            } else {
                let id = if accepts_loss { self.prepare_lossy_move(tier, &address).await? } else { random() >> 1 };
                let prefix = label(self.shared.reader.bucket.prefix_name(tier))?;
                let address = address.clone();
                self.change_bucket(tier.id, TieringChange::BeginMove { folder: prefix, id, address }).await?
            };
            // Write the move notice to the old bucket now: by the end of the move, the members' credentials may be
            // valid only for the new server.
            let (reported, ()) = join(self.await_reports(since), self.update_move_notice()).await;
            reported.map_err(|error| if matches!(error, BucketError::Silent { .. }) { moving } else { error })?;
            self.change_bucket(tier.id, TieringChange::EndMove(since)).await?;
            info!(%address, accepts_loss, "moved_bucket");
            self.update_move_notice().await;
            // After a lossy move, wait until the leader has listed the new bucket, so that the response includes the
            // number of missing packs.
            let is_in_doubt = || self.shared.rows.tier().is_ok_and(|it| it.value.is_some_and(|it| it.is_in_doubt));
            while accepts_loss && is_in_doubt() && Instant::now() < deadline {
                sleep(REPORTS_PAUSE).await;
            }
            Ok(())
        })
    }

    /// Writes the cluster's marker to the destination, which may be empty, and cancels a detachment in progress.
    /// Returns the id for the move.
    async fn prepare_lossy_move(&self, tier: &BucketTier, address: &Label) -> Result<u64, BucketError> {
        let mut moved = tier.clone();
        let node = self.shared.identity.node;
        moved.address.clone_from(address);
        let marked = self.shared.reader.bucket.mark_prefix(&moved, &[]).await;
        marked.map_err(|error| BucketError::Unusable { node, failure: error.to_string() })?;
        if tier.phase == TierPhase::Detaching {
            self.change_bucket(tier.id, TieringChange::Attach(tier.since)).await?;
        }
        Ok(BucketPrefix::lossy_move_id(random()))
    }

    /// Records in the current bucket prefix whether the cluster is moving to another bucket. The current bucket may be
    /// lost, so a failure is only logged.
    fn update_move_notice(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let update = async {
                let tier = self.shared.rows.tier()?.value.ok_or(TieringError::Outdated)?;
                self.shared.reader.bucket.prefix(&tier).await?.update_move_notice(&tier).await
            };
            let updated = timeout(self.shared.request_timeout / 2, update).await;
            if let Err(error) = updated.map_err(unavailable).and_then(|updated| updated.map_err(unavailable)) {
                warn!(%error, "move_notice_failed");
            }
        })
    }

    /// Waits until every member has reported that it can use the bucket proposed by the command at `since`.
    async fn await_reports(&self, since: CommandPosition) -> Result<(), BucketError> {
        let deadline = Instant::now() + 2 * self.shared.request_timeout;
        loop {
            let tier = self.shared.rows.tier().map_err(unavailable)?.value;
            let tier = tier.filter(|tier| tier.since == since).ok_or(BucketError::Outdated)?;
            for report in tier.reports.iter().filter(|report| !report.is_ready) {
                if let Some(failure) = &report.trouble {
                    return Err(BucketError::Unusable { node: report.node, failure: failure.to_string() });
                }
            }
            let silent = self.memberships().borrow().membership.members().find(|(node, _)| !tier.is_ready(*node));
            match silent {
                None => return Ok(()),
                Some((node, _)) if Instant::now() >= deadline => return Err(BucketError::Silent { node }),
                Some(_) => sleep(REPORTS_PAUSE).await,
            }
        }
    }

    async fn change_bucket(&self, tier: u64, change: TieringChange) -> Result<CommandPosition, BucketError> {
        let committed = commit(&self.shared.writer, &self.shared.reader, TieringCommand { tier, change }).await;
        committed.map_err(unavailable)?.ok_or(BucketError::Outdated)
    }
}

// The status of the bucket, as one node sees it.
impl Node {
    /// The status of the bucket according to this node's catalog, without a read index and without a request to the
    /// bucket.
    #[must_use]
    pub fn bucket_status(&self) -> BucketStatus {
        let (bucket, mut status) = (&self.shared.reader.bucket, BucketStatus::default());
        status.local_bytes_max = bucket.policy.lock().local_bytes;
        status.traffic = *bucket.traffic.lock();
        status.traffic.reads = self.gets();
        status.traffic.evicted_bytes = bucket.gauge.evicted_bytes();
        let Some(tier) = self.shared.rows.tier().ok().and_then(|tier| tier.value) else { return status };
        status.folder = format!("{}/{}", tier.address.as_str().trim_end_matches('/'), bucket.prefix_name(&tier));
        status.phase = match tier.phase {
            TierPhase::Probing => BucketPhase::Probing,
            TierPhase::Attached => BucketPhase::Attached,
            TierPhase::Detaching => BucketPhase::Detaching,
            TierPhase::Detached => return status,
        };
        status.local_bytes = status.local_bytes_max.map(|_| bucket.gauge.local_bytes());
        status.paces_puts = self.shared.reader.paces_puts();
        status.scrub_period = bucket.policy.lock().scrub_interval.map(|period| period.as_secs());
        if tier.phase == TierPhase::Attached {
            let lacking_bytes = bucket.gauge.current_lacking_bytes(&self.shared.rows);
            status.lacking_bytes = lacking_bytes.map(|bytes| bytes.min(tier.packed.bytes));
            let scrubs = status.scrub_period.is_some() && self.current_leader() == Some(self.shared.identity.node);
            let oldest = bucket.gauge.oldest_check().filter(|_| scrubs);
            status.scrub_age = oldest.map(|time| self.shared.reader.clock.now().as_secs().saturating_sub(time));
        }
        let member = |(node, _)| {
            let failure = tier.report_of(node).and_then(|report| report.trouble.clone());
            MemberBucketStatus::new(node, tier.is_ready(node), failure.map(String::from))
        };
        status.members = self.memberships().borrow().membership.members().map(member).collect();
        // Compute the backlog from the catalog's totals, so that it includes blocks from before the attachment that
        // aren't queued for upload yet.
        let all = self.shared.rows.state();
        status.backlog_blocks = all.blocks.saturating_sub(tier.packed.blocks);
        status.backlog_bytes = all.bytes.saturating_sub(tier.packed.bytes);
        describe_packs(&mut status, &tier);
        status
    }
}

// Support for front ends that serve cold blocks: read-ahead, and whether another node would serve them better.
//
// The gateway and the RPC read files in groups of 16 blocks. After the first group, they read ahead by up to 64 blocks
// of the requested range. Read-ahead ends with the request, and is suspended while GETs are queued or slow.
//
// A read waits as long as data arrives. A native client waits beyond its timeout, up to an hour per request, while its
// node receives 64 KiB about every 20 s. If a GET fails, or no data arrives for about 10 s, the node asks the other
// members for a copy, and then fails the read. Later reads fail within a second, until the bucket responds again.
//
// A node without `local_bytes` that can't open the bucket stays ready until a cold read fails.
impl Node {
    /// Announces blocks that the caller will read soon. Those without a local copy are fetched from the bucket, if
    /// there is spare bandwidth and memory. Dropping the result ends the requests and frees the bytes.
    #[must_use]
    pub fn read_ahead(&self, multihashes: &[Multihash]) -> Option<Box<dyn Send>> {
        if self.shared.reader.bucket.traffic.lock().cold_reads == 0 {
            return None;
        }
        let reader = self.shared.reader.clone();
        let names = multihashes.to_vec();
        // The task's result keeps the fetched blocks in memory until the caller drops the returned handle.
        let task = runtime::spawn(async move {
            let has_copies = reader.blocks.has_many(&names).await.ok()?;
            let mut cold = Vec::new();
            for (name, has_copy) in names.iter().zip(has_copies) {
                if !has_copy && let Some(at) = reader.rows.located(name).ok()? {
                    cold.push((at.pack, u64::from(at.offset)..u64::from(at.offset) + u64::from(at.length)));
                }
            }
            let tier = if cold.is_empty() { None } else { reader.rows.tier().ok()?.value }?;
            reader.cache.read_ahead(&reader.bucket.prefix(&tier).await.ok()?, cold)
        });
        Some(Box::new(task.abort_on_drop()))
    }

    /// Whether another cluster has taken over the bucket, or the bucket holds a newer history than this cluster's. The
    /// node then refuses writes. The cluster records this finding, so it holds on every member and after restarts, until a
    /// check of the bucket refutes it. Right after a start, this waits up to three seconds for the bucket to respond.
    pub async fn is_replaced(&self) -> bool {
        self.shared.writer.fence.is_replaced().await
    }

    /// Whether this node needs the bucket for reads and can't open it, while at least half of the voters report no
    /// bucket problem.
    ///
    /// False once an outage has reached all members: no other node would serve more.
    #[must_use]
    pub fn lacks_bucket_alone(&self) -> bool {
        if self.shared.reader.bucket.failure().is_none() {
            return false;
        }
        let status = self.bucket_status();
        let membership = self.memberships().borrow().membership.clone();
        let needs_it = status.cold_blocks > 0 && (status.local_bytes_max.is_some() || status.traffic.failed_reads > 0);
        // Require this node's own bucket problem to be recorded in the cluster's status. Otherwise, in a general outage
        // that no member has reported yet, each could conclude that it is the only one affected.
        let has_reported = status.members.iter().any(|it| it.node == self.shared.identity.node && it.trouble.is_some());
        let voters = status.members.iter().filter(|member| membership.is_voter(member.node));
        let healthy = voters.clone().filter(|member| member.trouble.is_none()).count();
        needs_it && has_reported && voters.count() <= 2 * healthy
    }
}

// The restore point that a node requests before a clean shutdown.
//
// If stopping this member will break the quorum, the other members acknowledge no more writes, so the restore point
// contains all writes. Saving it fails if the bucket is down, the backlog is too large, a move has paused uploads, or
// the quorum broke early. The writes are then still on the members' disks.
impl Node {
    /// Waits up to `time_limit` until the cluster's bucket has all writes, and returns whether it does. True without a
    /// bucket.
    ///
    /// Call this method only before [`finish`](Self::finish): the node may refuse writes afterwards. So do all members,
    /// for a while, if stopping this node breaks the quorum.
    pub async fn save_to_bucket(&self, time_limit: Duration) -> bool {
        // From here on, a background task that exits must not stop the node: tasks exit when their writes are refused,
        // and Raft has to outlive them.
        self.shared.tasks.allow_ends();
        if self.attached_tier().is_none() {
            return true;
        }
        if self.superseded_by().is_some() {
            return false;
        }
        // Cap the timeouts so that their sum fits in the time limit. Without a quorum, all of them elapse in full: one
        // for the stop notice and three for reads.
        let notice_timeout = self.adaptive_timeout(NOTICE_TIMEOUT, 1).min(NOTICE_TIMEOUT.max(time_limit / 3));
        let quorum_timeout = self.adaptive_timeout(QUORUM_TIMEOUT, 1).min(QUORUM_TIMEOUT.max(time_limit / 6));
        let saving = async {
            if self.is_replaced().await {
                return false;
            }
            // The node still accepts writes during the first restore point, which may have a long queue to pack. Leave
            // most of the time for a second restore point that covers those writes.
            drop(timeout(time_limit / 5, self.await_point(quorum_timeout)).await);
            self.shared.writer.close_admission();
            record_stop(&self.shared.writer, &self.shared.reader, notice_timeout).await;
            self.await_point(quorum_timeout).await;
            // Wait for a restore point that includes the writes that were in flight.
            self.await_point(quorum_timeout).await;
            true
        };
        let is_saved = timeout(time_limit, saving).await.unwrap_or(false);
        if !is_saved {
            warn!(advice = RESTORE_POINT_ADVICE, "stopping_with_unsaved_writes");
        }
        is_saved
    }

    /// Requests a restore point, and waits until the bucket has the cluster's current state.
    async fn await_point(&self, quorum_timeout: Duration) {
        let reader = &self.shared.reader;
        let writer = &self.shared.writer;
        // Try to catch up with the leader, but ignore a failure: the last members of a stopping cluster have no quorum,
        // and rely on their own catalogs.
        drop(timeout(quorum_timeout, reader.look_up(Consistency::Linearizable, |rows| rows.tier())).await);
        let Some(BucketTier { id, changed, .. }) = self.attached_tier() else { return };
        let saved = async {
            while self.attached_tier().is_some_and(|tier| tier.saved() <= changed) {
                sleep(RESTORE_POINT_PAUSE).await;
            }
        };
        let ask = async {
            for change in [RestorePointHistoryChange::Keep, RestorePointHistoryChange::Want] {
                let command = TieringCommand { tier: id, change: TieringChange::History(change) };
                while commit(writer, reader, command.clone()).await.is_err() {
                    sleep(RESTORE_POINT_PAUSE).await;
                }
            }
            core::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = saved => {}
            () = ask => {}
        }
    }

    fn attached_tier(&self) -> Option<BucketTier> {
        self.shared.rows.tier().ok()?.value.filter(|tier| tier.phase == TierPhase::Attached)
    }
}

/// Whether a move may leave objects behind in a bucket that can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ObjectLossPolicy {
    Refused,
    Accepted,
}

/// Returns up to eight packs that contain live blocks. The result is empty only if there is no such pack.
fn some_live_packs(rows: &TieringCatalog) -> Result<Vec<PackRecord>, ReadRowError> {
    let mut after = CommandPosition::ZERO;
    loop {
        let page = rows.packs(after, usize::MAX)?;
        let live: Vec<PackRecord> = page.iter().rev().filter(|pack| pack.live.blocks > 0).take(8).copied().collect();
        match page.last() {
            Some(last) if live.is_empty() => after = last.id,
            _ => return Ok(live),
        }
    }
}

fn unavailable(error: impl ToString) -> BucketError {
    BucketError::Unavailable { what: error.to_string() }
}

fn describe_packs(status: &mut BucketStatus, tier: &BucketTier) {
    status.cold_blocks = tier.packed.blocks;
    status.cold_bytes = tier.packed.bytes;
    status.packs = tier.packs;
    status.pack_bytes = tier.pack_bytes;
    status.damaged_packs = tier.damaged_packs;
    let newest = tier.published().next_back();
    status.checkpoints = tier.published().count() as u64;
    status.last_checkpoint = newest.map(|checkpoint| checkpoint.time);
    status.last_point = tier.history.map(|history| history.newest.time).filter(|time| *time > 0);
    status.has_changed = newest.is_none_or(|checkpoint| checkpoint.begun < tier.changed);
    status.checkpoint_wanted = tier.checkpoint_wanted.0;
    status.checkpoint_done = newest.map_or(0, |it| it.begun.0);
    status.purge_wanted = tier.purge_wanted.0;
    status.purge_done = tier.purged.0;
    status.awaits_adoption = !tier.former.is_empty();
}

const REPORTS_PAUSE: Duration = Duration::from_millis(20);

/// How many beats (100 ms each by default) a bucket adoption waits for members of the old cluster to show that they are
/// running, by deleting its probe object. Running members look for that object every 300 beats.
const CALL_BEATS: u32 = 450;
const CALL_CHECK_BEATS: u32 = 10;

const RESTORE_POINT_ADVICE: &str =
    "the bucket may lack the last writes: keep the data directories until `blockraft bucket checkpoint` has succeeded";

/// The timeout for committing this node's stop notice. It elapses if the node is a voter whose peers have crashed.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(3);

const QUORUM_TIMEOUT: Duration = Duration::from_millis(300);

const RESTORE_POINT_PAUSE: Duration = Duration::from_millis(20);
