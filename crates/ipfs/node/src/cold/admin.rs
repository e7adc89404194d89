//! An operator's requests about the bucket.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::cold::{ColdChange, ColdCommand, Pack, Phase, Stamp, Tier};
use blockraft_catalog::{Label, RowError};
use blockraft_input::shell::ShellCommand;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::tiering::{ColdError, ColdPolicy, Folder, Rows};
use blockraft_protocol::client::{BucketOperation, BucketStatus};
use blockraft_types::NodeId;
use futures::future::{BoxFuture, join};
use thiserror::Error;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::cold::bucket::BucketOpener;
use crate::cold::host::commit;
use crate::node::Node;
use crate::runtime::random;

/// Why a request about the bucket failed. Every request may be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BucketError {
    /// The request needs an attached bucket.
    #[error("the cluster has no bucket, or is detaching it: run `blockraft bucket attach`")]
    NotAttached,
    /// A cluster has one bucket.
    #[error("the cluster uses {address}: detach that bucket first, or see `blockraft bucket move --help`")]
    OtherBucket {
        /// The bucket in use.
        address: String,
    },
    /// The address is longer than 255 bytes.
    #[error("the address of a bucket has at most 255 bytes: choose a shorter prefix")]
    LongAddress,
    /// A member can't use the bucket. The bucket isn't attached.
    #[error("node {node} can't use the bucket: {trouble}")]
    Unusable {
        /// The member.
        node: NodeId,
        /// Its failure.
        trouble: String,
    },
    /// A member is down or behind. The bucket isn't attached.
    #[error("node {node} hasn't tried the bucket: every member must be up and connected")]
    Silent {
        /// The member.
        node: NodeId,
    },
    /// A detachment would fill the local room of a member.
    #[error("node {node} lacks the space for all {bytes} bytes of blocks: remove or raise `local_bytes` on every node")]
    NoRoom {
        /// The member.
        node: NodeId,
        /// The bytes of all blocks.
        bytes: u64,
    },
    /// A purge has to remove objects from before a forced recovery or a takeover.
    #[error("the bucket has objects from before a forced recovery or a takeover: run `blockraft bucket adopt` first")]
    AwaitsAdoption,
    /// Another request has changed the bucket meanwhile.
    #[error("another request changed the bucket meanwhile: look at `blockraft bucket status`")]
    Outdated,
    /// No quorum answered. The request may have taken effect.
    #[error("{what}")]
    Unavailable {
        /// The failure.
        what: String,
    },
    /// A move has begun, and hasn't ended.
    #[error(
        "a move is under way, and uploads pause: repeat `blockraft bucket move` once all members are up and have checked \
         the copy, or cancel it with `{}`",
        ShellCommand::new("blockraft bucket attach").operand(address)
    )]
    Moving {
        /// The bucket in use.
        address: String,
    },
    /// An adoption would remove a state with writes that this cluster never had.
    #[error(
        "nothing was changed, because the old cluster saved a later state, which an adoption removes. First copy what you \
         need with `{}` and --root CID or --data NEW. Then add --discard-later-state",
        ShellCommand::new("blockraft backup restore").operand(folder).option("--id", id)
    )]
    LaterState {
        /// The cluster's prefix.
        folder: String,
        /// The newest such checkpoint or restore point.
        id: String,
    },
    /// The destination of a move lacks the cluster's marker, or can't be read.
    #[error(
        "nothing was changed, because {address} has no usable copy ({trouble}): check the address, and copy the cluster's \
         prefix there. If the members can't reach that server yet, add --pause-first"
    )]
    NoCopy {
        /// The destination.
        address: String,
        /// The failure.
        trouble: String,
    },
    /// A member of the old cluster has responded to the check before an adoption.
    #[error(
        "nothing was changed, because members of the old cluster are running, and would lose blocks. If this is a \
         rehearsal, stop it. Otherwise stop them permanently, and try again"
    )]
    OldClusterRuns,
}

impl Node {
    /// Lets the node open the cluster's bucket. Call this method right after each start: until then, reads of evicted
    /// blocks fail.
    pub fn set_bucket_opener(&self, opener: Arc<dyn BucketOpener>) {
        self.shared.reader.bucket.set_opener(opener);
    }

    /// Sets when blocks are packed and evicted, and how long packs and checkpoints stay.
    ///
    /// `local_bytes` only steers evictions. For a hard bound, the block store has to refuse puts.
    pub fn set_cold_policy(&self, policy: ColdPolicy) {
        *self.shared.reader.bucket.policy.lock() = policy;
    }

    /// Carries out a request about the bucket, for administrators only. An attachment takes up to three times as long
    /// as other requests. After a forced recovery, an adoption listens for running old members for 450
    /// [beats](ColdPolicy::beat), which is 45 seconds by default.
    ///
    /// # Errors
    /// See [`BucketError`].
    pub async fn bucket(&self, operation: BucketOperation) -> Result<BucketStatus, BucketError> {
        let found = self.shared.reader.look_up(Consistency::Linearizable, |rows| rows.tier()).await;
        let tier = found.map_err(unavailable)?.value.filter(|tier| tier.phase != Phase::Detached);
        let attached = tier.as_ref().filter(|tier| tier.phase == Phase::Attached).ok_or(BucketError::NotAttached);
        let (id, change) = match (operation, &tier) {
            (BucketOperation::Status, _) | (BucketOperation::Detach, None) => return Ok(self.bucket_status()),
            (BucketOperation::Attach(address), _) => {
                return self.attach(address, tier.filter(Tier::is_in_use)).await.map(|()| self.bucket_status());
            }
            (BucketOperation::Detach, Some(tier)) if tier.is_in_use() => {
                let state = self.shared.rows.state();
                if !self.shared.reader.bucket.policy.lock().has_room_for(&state) {
                    return Err(BucketError::NoRoom { node: self.shared.identity.node, bytes: state.bytes });
                }
                (tier.id, ColdChange::BeginDetach)
            }
            (BucketOperation::Detach, Some(tier)) => (tier.id, ColdChange::Detach(tier.since)),
            (BucketOperation::Move(address), _) => {
                return self.move_to(address, attached?, Loss::Refused).await.map(|()| self.bucket_status());
            }
            (BucketOperation::MoveIfFound(address), _) => {
                let tier = attached?;
                self.find_copy(&address, tier).await?;
                return self.move_to(address, tier, Loss::Refused).await.map(|()| self.bucket_status());
            }
            (BucketOperation::MoveAcceptingLoss(address), _) => {
                let tier = tier.as_ref().filter(|tier| tier.is_in_use()).ok_or(BucketError::NotAttached)?;
                return self.move_to(address, tier, Loss::Accepted).await.map(|()| self.bucket_status());
            }
            (_, Some(tier)) if tier.is_moving() => {
                return Err(BucketError::Moving { address: tier.address.to_string() });
            }
            (BucketOperation::Checkpoint, _) => (attached?.id, ColdChange::WantCheckpoint),
            (BucketOperation::Purge, Some(tier)) if !tier.former.is_empty() => return Err(BucketError::AwaitsAdoption),
            (BucketOperation::Purge, _) => (attached?.id, ColdChange::WantPurge),
            (BucketOperation::AdoptIfNewest, _) => {
                let tier = attached?;
                self.refuse_later_state(tier).await?;
                self.refuse_running_members(tier).await?;
                // Members that stopped during the wait may have saved a final state.
                self.refuse_later_state(tier).await?;
                (tier.id, ColdChange::Adopt)
            }
            (BucketOperation::Adopt, _) => {
                let tier = attached?;
                self.refuse_running_members(tier).await?;
                (tier.id, ColdChange::Adopt)
            }
            (operation, _) => return Err(unavailable(format!("this node doesn't know the request {operation:?}"))),
        };
        self.change_bucket(id, change).await?;
        if tier.as_ref().is_some_and(Tier::is_moving) {
            self.update_move_notice().await;
        }
        Ok(self.bucket_status())
    }

    fn refuse_later_state<'a>(&'a self, tier: &'a Tier) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            if tier.former.is_empty() {
                return Ok(());
            }
            let later = async { self.shared.reader.bucket.folder(tier).await?.later_state(tier).await };
            match later.await {
                Ok(None) => Ok(()),
                Ok(Some(id)) => Err(BucketError::LaterState { folder: self.bucket_status().folder, id }),
                Err(error) => {
                    Err(BucketError::Unusable { node: self.shared.identity.node, trouble: error.to_string() })
                }
            }
        })
    }

    /// A request that repeats a cancelled one continues its wait, so a client with a short timeout gets through too.
    fn refuse_running_members<'a>(&'a self, tier: &'a Tier) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            if tier.former.is_empty() {
                return Ok(());
            }
            let bucket = &self.shared.reader.bucket;
            let beat = bucket.policy.lock().beat;
            let node = self.shared.identity.node;
            let is_answered = async {
                let folder = bucket.folder(tier).await?;
                if folder.was_taken_over_in(tier.epoch) {
                    return Ok(false);
                }
                let mut called_at = bucket.called_at.lock().await;
                let since = match *called_at {
                    Some(since) if folder.has_call_of(tier.epoch, node).await? => since,
                    Some(_) | None => {
                        *called_at = None;
                        folder.call_other_epochs(tier.epoch, node).await?;
                        *called_at.insert(Instant::now())
                    }
                };
                while since.elapsed() < beat * CALL_BEATS {
                    sleep(beat * CALL_CHECK_BEATS).await;
                    if !folder.has_call_of(tier.epoch, node).await? {
                        return Ok(true);
                    }
                }
                folder.end_call().await.map(|()| false)
            };
            match is_answered.await {
                Ok(false) => Ok(()),
                Ok(true) => Err(BucketError::OldClusterRuns),
                Err(error) => Err(BucketError::Unusable { node, trouble: ColdError::to_string(&error) }),
            }
        })
    }

    fn attach(&self, address: String, in_use: Option<Tier>) -> BoxFuture<'_, Result<(), BucketError>> {
        Box::pin(async move {
            let label = Label::new(address.as_str()).map_err(|_| BucketError::LongAddress)?;
            if let Some(tier) = in_use.as_ref().filter(|tier| tier.address != label) {
                return Err(BucketError::OtherBucket { address: tier.address.to_string() });
            }
            if let Some(node) = self.disconnected_member().filter(|_| in_use.is_none()) {
                return Err(BucketError::Silent { node });
            }
            let (id, node) = (in_use.as_ref().map_or_else(random, |tier| tier.id), self.shared.identity.node);
            let live = self.shared.reader.read_aside(some_live_packs).await.map_err(unavailable)?;
            let mut marked = in_use.clone().unwrap_or_default();
            (marked.id, marked.address) = (id, label.clone());
            let created = self.shared.reader.bucket.mark_folder(&marked, &live).await;
            let folder = created.map_err(|error| BucketError::Unusable { node, trouble: error.to_string() })?;
            if let Some(tier) = in_use {
                self.change_bucket(id, ColdChange::Attach(tier.since)).await?;
                if tier.is_moving() {
                    self.update_move_notice().await;
                }
                return Ok(());
            }
            let since = self.change_bucket(id, ColdChange::Propose(label)).await?;
            if let Err(error) = self.await_reports(since).await {
                if self.change_bucket(id, ColdChange::Detach(since)).await.is_ok() {
                    folder.abandon().await;
                }
                return Err(error);
            }
            self.change_bucket(id, ColdChange::Attach(since)).await?;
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

    /// Fails unless the cluster's marker is at `address`. Changes nothing.
    fn find_copy<'a>(&'a self, address: &'a str, tier: &'a Tier) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            let mut moved = tier.clone();
            moved.address = Label::new(address).map_err(|_| BucketError::LongAddress)?;
            if moved.address == tier.address {
                return Ok(());
            }
            let check =
                async { self.shared.reader.bucket.unchecked(&moved, Arc::default()).await?.check_marker().await };
            let trouble = match timeout(self.shared.request_timeout / 2, check).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(ColdError::Unmarked { key })) => format!("{key} is missing"),
                Ok(Err(ColdError::TakenOver { .. })) => "another cluster holds the copy".to_owned(),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "the request timed out".to_owned(),
            };
            Err(BucketError::NoCopy { address: address.to_owned(), trouble })
        })
    }

    fn move_to<'a>(&'a self, address: String, tier: &'a Tier, loss: Loss) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            let label = |text: String| Label::new(text).map_err(|_| BucketError::LongAddress);
            let (address, moving) = (label(address)?, BucketError::Moving { address: tier.address.to_string() });
            let (accepts_loss, deadline) = (loss == Loss::Accepted, Instant::now() + 2 * self.shared.request_timeout);
            if address == tier.address && !accepts_loss {
                return if tier.is_moving() { Err(moving) } else { Ok(()) };
            }
            // The check of a large copy outlasts a request, so a repetition waits for the same answers.
            let is_same = |it: Tier| it.address == address && accepts_loss == (Folder::lossy_move_id(it.id) == it.id);
            let since = if tier.moved().is_some_and(is_same) && tier.reports.iter().all(|report| report.is_ready) {
                tier.since
            } else {
                let id = if accepts_loss { self.prepare_lossy_move(tier, &address).await? } else { random() >> 1 };
                let (folder, address) = (label(self.shared.reader.bucket.folder_name(tier))?, address.clone());
                self.change_bucket(tier.id, ColdChange::BeginMove { folder, id, address }).await?
            };
            // By the end of the move, the members' credentials may fit only the new server.
            let (reported, ()) = join(self.await_reports(since), self.update_move_notice()).await;
            reported.map_err(|error| if matches!(error, BucketError::Silent { .. }) { moving } else { error })?;
            self.change_bucket(tier.id, ColdChange::EndMove(since)).await?;
            info!(%address, accepts_loss, "moved_bucket");
            self.update_move_notice().await;
            // The response counts the missing packs, once the leader has listed the new bucket.
            let is_in_doubt = || self.shared.rows.tier().is_ok_and(|it| it.value.is_some_and(|it| it.is_in_doubt));
            while accepts_loss && is_in_doubt() && Instant::now() < deadline {
                sleep(REPORTS_PAUSE).await;
            }
            Ok(())
        })
    }

    /// Marks the destination, which may be empty, and cancels a detachment. Returns the id for the move.
    async fn prepare_lossy_move(&self, tier: &Tier, address: &Label) -> Result<u64, BucketError> {
        let (mut moved, node) = (tier.clone(), self.shared.identity.node);
        moved.address.clone_from(address);
        let marked = self.shared.reader.bucket.mark_folder(&moved, &[]).await;
        marked.map_err(|error| BucketError::Unusable { node, trouble: error.to_string() })?;
        if tier.phase == Phase::Detaching {
            self.change_bucket(tier.id, ColdChange::Attach(tier.since)).await?;
        }
        Ok(Folder::lossy_move_id(random()))
    }

    /// Notes in the current prefix whether the cluster is leaving it. That bucket may be lost, so a failure stops nothing.
    fn update_move_notice(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let update = async {
                let tier = self.shared.rows.tier()?.value.ok_or(ColdError::Outdated)?;
                self.shared.reader.bucket.folder(&tier).await?.update_move_notice(&tier).await
            };
            let updated = timeout(self.shared.request_timeout / 2, update).await;
            if let Err(error) = updated.map_err(unavailable).and_then(|updated| updated.map_err(unavailable)) {
                warn!(%error, "move_notice_failed");
            }
        })
    }

    /// Waits until every member has used the bucket that the command `since` proposed.
    async fn await_reports(&self, since: Stamp) -> Result<(), BucketError> {
        let deadline = Instant::now() + 2 * self.shared.request_timeout;
        loop {
            let tier = self.shared.rows.tier().map_err(unavailable)?.value;
            let tier = tier.filter(|tier| tier.since == since).ok_or(BucketError::Outdated)?;
            for report in tier.reports.iter().filter(|report| !report.is_ready) {
                if let Some(trouble) = &report.trouble {
                    return Err(BucketError::Unusable { node: report.node, trouble: trouble.to_string() });
                }
            }
            let silent = self.memberships().borrow().membership.members().find(|(node, _)| !tier.is_ready(*node));
            match silent {
                None => return Ok(()),
                Some((node, _)) if deadline <= Instant::now() => return Err(BucketError::Silent { node }),
                Some(_) => sleep(REPORTS_PAUSE).await,
            }
        }
    }

    async fn change_bucket(&self, tier: u64, change: ColdChange) -> Result<Stamp, BucketError> {
        let committed = commit(&self.shared.writer, &self.shared.reader, ColdCommand { tier, change }).await;
        committed.map_err(unavailable)?.ok_or(BucketError::Outdated)
    }
}

/// Whether a move may leave objects behind in a bucket that can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loss {
    Refused,
    Accepted,
}

/// A few packs with live blocks; none only if there are none.
fn some_live_packs(rows: &Rows) -> Result<Vec<Pack>, RowError> {
    let mut after = Stamp::ZERO;
    loop {
        let page = rows.packs(after, usize::MAX)?;
        let live: Vec<Pack> = page.iter().rev().filter(|pack| 0 < pack.live.blocks).take(8).copied().collect();
        match page.last() {
            Some(last) if live.is_empty() => after = last.id,
            _ => return Ok(live),
        }
    }
}

fn unavailable(error: impl ToString) -> BucketError {
    BucketError::Unavailable { what: error.to_string() }
}

const REPORTS_PAUSE: Duration = Duration::from_millis(20);

/// Members look for a call every 300 beats.
const CALL_BEATS: u32 = 450;
const CALL_CHECK_BEATS: u32 = 10;
