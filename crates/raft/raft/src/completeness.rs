//! The rules that keep a copy of every block on a majority of the voters, although snapshots omit the blocks.
//!
//! A learner is promoted only once it is complete, which means that it has all blocks. A member is demoted or removed
//! only once a majority of the remaining voters is complete. A report counts only if it responds to a query of the same
//! call, and comes from a member that has applied all entries committed before it.
//!
//! The calling member checks the rules, and the leader makes the change only if the voters are still the checked ones.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_transport::Peer;
use blockraft_types::{BootNonce, LogIndex, NodeId};
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::error::{Error, ErrorKind, failed};
use crate::external::report::{BlockReport, StoreCondition, StoreReport};
use crate::message::{BlockStatus, Message};
use crate::node::RaftNode;
use crate::running_member::RunningMember;
use crate::storage::files::with_files;

/// The members that must have all blocks before a membership change.
#[derive(Default)]
pub(crate) struct RequiredMembers {
    /// The learners to be promoted. Each of them must have all blocks.
    pub(crate) promoted: BTreeSet<NodeId>,
    /// A majority of these voters must have all blocks, unless the set is empty.
    pub(crate) voters: BTreeSet<NodeId>,
}

/// Why a member isn't known to have all blocks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IncompleteMemberReason {
    Unreachable,
    Silent,
    Behind(LogIndex),
    Incomplete(BlockReport),
}

impl<A: App> RunningMember<A> {
    /// Waits until the members required by `holders` have all blocks. Fails if none of them makes progress for the
    /// request timeout. The caller must have refreshed the membership.
    pub(crate) async fn until_complete(&self, holders: &RequiredMembers) -> Result<(), Error> {
        let Some(store) = &self.store else { return Ok(()) };
        store.recheck_lost();
        let first_token = self.health.block_queries.fetch_add(1, Ordering::Relaxed) + 1;
        let goal = self.committed();
        let mut earlier = BTreeMap::new();
        let mut progressed = Instant::now();
        let mut pause = PAUSE_MIN;
        let all = &holders.promoted | &holders.voters;
        loop {
            let shortfall = |id: &NodeId| Some((*id, self.shortfall(*id, first_token, goal)?));
            let lacking: BTreeMap<NodeId, IncompleteMemberReason> = all.iter().filter_map(shortfall).collect();
            let complete = holders.voters.iter().filter(|id| !lacking.contains_key(id)).count();
            let has_majority = holders.voters.is_empty() || holders.voters.len() / 2 < complete;
            if has_majority && holders.promoted.iter().all(|id| !lacking.contains_key(id)) {
                return Ok(());
            }
            // Compare each incomplete member's report with its previous one to detect progress. A lagging learner that
            // is to be promoted always counts as progressing, because its applied index doesn't advance while it
            // receives a snapshot.
            let is_progress = |(id, now): (&NodeId, &IncompleteMemberReason)| match (earlier.get(id), now) {
                (_, IncompleteMemberReason::Behind(_)) if holders.promoted.contains(id) => true,
                (Some(IncompleteMemberReason::Incomplete(before)), IncompleteMemberReason::Incomplete(now)) => {
                    before.progress != now.progress
                }
                (
                    Some(IncompleteMemberReason::Behind(_)),
                    IncompleteMemberReason::Behind(_) | IncompleteMemberReason::Incomplete(_),
                ) => earlier.get(id) != Some(now),
                _ => false,
            };
            if lacking.iter().any(is_progress) {
                progressed = Instant::now();
            } else if progressed.elapsed() >= self.request_timeout {
                return Err(self.refusal(&lacking, has_majority));
            }
            let question = Message::AskBlocks { token: self.health.block_queries.load(Ordering::Relaxed) };
            all.iter()
                .filter(|id| **id != self.driver.node())
                .for_each(|id| question.send(*id, self.transport.as_ref()));
            earlier = lacking;
            sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    fn shortfall(&self, id: NodeId, first_token: u64, goal: LogIndex) -> Option<IncompleteMemberReason> {
        let status = if id == self.driver.node() {
            self.store_status().0
        } else {
            let process =
                self.transport.peers().into_iter().find(|link| link.node == id).and_then(|link| link.connected);
            let Some(process) = process.filter(|_| self.is_connected(id)) else {
                return Some(IncompleteMemberReason::Unreachable);
            };
            match self.health.table.lock().block_responses.get(&id) {
                Some((from, token, status)) if *from == process && first_token <= *token => *status,
                _ => return Some(IncompleteMemberReason::Silent),
            }
        };
        if status.applied < goal {
            return Some(IncompleteMemberReason::Behind(status.applied));
        }
        status.report.filter(|report| !report.health.is_complete()).map(IncompleteMemberReason::Incomplete)
    }

    /// Returns this member's applied index with its store's report. The index is read first, so that the report covers
    /// at least the entries up to that index.
    fn store_status(&self) -> (BlockStatus, Option<StoreReport>) {
        let applied = self.driver.applied_index();
        let report = self.store.as_ref().map(|store| store.report());
        (BlockStatus { applied, report: report.as_ref().map(StoreReport::blocks) }, report)
    }

    /// Builds the messages that report the state of this member's block store. `in_reply_to` identifies the peer's query
    /// that they respond to, and is `None` for the periodic report.
    pub(crate) fn store_messages(&self, in_reply_to: Option<(BootNonce, u64)>) -> Vec<Message> {
        let (status, report) = self.store_status();
        let full_store = self.store.as_ref().filter(|_| report.as_ref().is_some_and(|report| report.health.is_full));
        let volume = full_store.map(|store| Message::Volume { is_full: store.is_volume_full() });
        let condition = report.map(|report| Message::Store(report.condition()));
        condition.into_iter().chain(volume).chain([Message::Blocks { status, answers: in_reply_to }]).collect()
    }

    /// Sends the state of this member's block store to `requester`. A new query also makes the store search for its
    /// lost blocks again, since a peer may have them by now.
    pub(crate) fn respond_to_block_query(&self, requester: Peer, token: u64) {
        let earlier = self.health.table.lock().block_requesters.insert(requester.node, (requester, token));
        if let Some(store) = self.store.as_ref().filter(|_| earlier != Some((requester, token))) {
            store.recheck_lost();
        }
        for message in self.store_messages(Some((requester.boot, token))) {
            message.send(requester.node, self.transport.as_ref());
        }
    }

    pub(crate) fn take_store_condition(&self, from: Peer, condition: StoreCondition) {
        self.health.table.lock().store_conditions.insert(from.node, (from, condition));
    }

    /// Returns the block store condition that peer `id` last reported, if the process that reported it is still
    /// connected.
    pub(crate) fn store_condition(&self, id: NodeId) -> Option<StoreCondition> {
        let process = self.transport.peers().into_iter().find(|link| link.node == id)?.connected?;
        let table = self.health.table.lock();
        table.store_conditions.get(&id).filter(|(from, _)| *from == process).map(|(_, condition)| condition.clone())
    }

    /// Records the state of a peer's block store, from a periodic report or from the response to one of this process's
    /// queries.
    pub(crate) fn take_block_status(&self, from: Peer, status: BlockStatus, in_reply_to: Option<(BootNonce, u64)>) {
        let mut table = self.health.table.lock();
        let Some((requester, token)) = in_reply_to else {
            table.blocks.extend(status.report.map(|report| (from.node, (from, report.health))));
            return;
        };
        let is_newest = table.block_responses.get(&from.node).is_none_or(|(_, earlier, _)| *earlier <= token);
        if is_newest && requester == self.boot {
            table.block_responses.insert(from.node, (from, token, status));
        }
    }

    fn refusal(&self, lacking: &BTreeMap<NodeId, IncompleteMemberReason>, has_majority: bool) -> Error {
        let own = self.store.as_ref().map(|store| store.report().condition());
        let condition = |id: NodeId| if id == self.driver.node() { own.clone() } else { self.store_condition(id) };
        let describe = |(id, shortfall): (&NodeId, &IncompleteMemberReason)| match shortfall {
            IncompleteMemberReason::Unreachable => format!("member {id} is unreachable"),
            IncompleteMemberReason::Silent => format!("member {id} doesn't respond"),
            IncompleteMemberReason::Behind(_) => format!("member {id} hasn't caught up"),
            IncompleteMemberReason::Incomplete(BlockReport { health, progress }) => {
                let report = StoreReport::of_peer(*health, *progress, condition(*id));
                let state = match health.missing {
                    None => "is checking its store".to_owned(),
                    Some(missing) if health.is_full => format!("lacks {missing} blocks, and its store is full"),
                    Some(missing) => format!("lacks {missing} blocks"),
                };
                format!("member {id} {state}{}", report.error_suffix())
            }
        };
        let membership = self.membership();
        let mut members = membership.members().map(|(id, _)| id);
        let mount = members.find(|id| condition(*id).is_some_and(|it| !it.is_recognised)).map(|id| {
            format!(
                ". The block store of member {id} isn't the one that it had before: is its volume mounted? If that store is \
                 gone for good, call `accept_store` on member {id}"
            )
        });
        let rule = if has_majority { "a new voter" } else { "a majority of the voters" };
        let shortfalls = lacking.iter().map(describe).collect::<Vec<_>>().join(", ");
        ErrorKind::Unavailable.saying(format_args!(
            "{rule} must have all blocks, but {shortfalls}: repeat the call once that is fixed; if a member is gone for \
             good, `force_remove_member` gives up the blocks that only it has{}",
            mount.unwrap_or_default()
        ))
    }
}

impl<A: App> RaftNode<A> {
    /// Waits until a majority of the voters [has all blocks](crate::BlockHealth::is_complete) that were listed before the call.
    /// Without a block store, it returns at once.
    ///
    /// # Errors
    /// [`ErrorKind::Unavailable`] with the reason, if those members make no progress for the request timeout.
    pub async fn until_blocks_are_replicated(&self) -> Result<(), Error> {
        let running = self.with_fresh_membership().await?;
        let voters = running.membership().voters.into_keys().collect();
        self.until_stopped(running.until_complete(&RequiredMembers { voters, ..RequiredMembers::default() })).await
    }

    /// Accepts this member's block store in place of the one that it had before. **Blocks that only the earlier store
    /// had are lost.**
    ///
    /// A member recognises its store at each start. If the store was replaced or emptied, the member refills it from the others,
    /// and then accepts it by itself. But if it lacks blocks that no member has, its volume may just not be mounted. Puts,
    /// backups, promotions and removals then fail, until the member is restarted with its volume, or this is called. For a
    /// recognised store, and without a block store, the call does nothing.
    ///
    /// # Errors
    /// As [`read`](Self::read), or [`ErrorKind::Failed`] if the store or the member's directory can't be written.
    pub async fn accept_store(&self) -> Result<(), Error> {
        let running = self.in_time(self.caught_up()).await?;
        let Some(store) = running.store.clone() else { return Ok(()) };
        // Wait until the store has been checked for missing blocks before saving the state. Once the store is accepted,
        // a restart trusts it to have every block that the saved state doesn't list as missing.
        let is_checked = |_: &A| {
            let report = store.report();
            (report.is_recognised || report.health.missing.is_some()).then_some(report.is_recognised)
        };
        if self.wait_for(is_checked).await? {
            return Ok(());
        }
        self.snapshot().await?;
        let Some(flusher) = running.machine.flusher.upgrade() else { return Err(self.stopped().await) };
        with_files(&flusher.files, move |_| store.accept()).await.map_err(failed("accepting the block store"))
    }
}

/// The initial pause between two queries about the peers' blocks. It doubles up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(50);
