//! The rules that keep a copy of every block on a majority of the voters, although snapshots omit the blocks.
//!
//! A learner is promoted only once it is complete. A member is demoted or removed only once a majority of the remaining voters
//! is. Only reports count that answer a question of the same call, from members that have applied all entries committed before it.
//!
//! The calling member checks the rules, and the leader makes the change only if the voters are still the checked ones.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_transport::Peer;
use blockraft_types::{BootNonce, LogIndex, NodeId};
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::block_hooks::{BlockAddition, BlockReport};
use crate::error::{Error, ErrorKind};
use crate::message::{BlockStatus, Message};
use crate::running::Running;

/// The members that must be complete.
#[derive(Default)]
pub(crate) struct Holders {
    /// Each of these.
    pub(crate) promoted: BTreeSet<NodeId>,
    /// A majority of these, unless there are none.
    pub(crate) voters: BTreeSet<NodeId>,
}

/// Why a member doesn't count as complete.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shortfall {
    Unreachable,
    Silent,
    Behind(LogIndex),
    Incomplete(BlockReport),
}

impl<A: App> Running<A> {
    /// Waits until `holders` are complete, for as long as one of them makes progress. The membership must be fresh.
    pub(crate) async fn until_complete(&self, holders: &Holders) -> Result<(), Error> {
        let Some(report) = &self.block_report else { return Ok(()) };
        report(true);
        let first_token = self.health.block_questions.fetch_add(1, Ordering::Relaxed) + 1;
        let (goal, mut earlier, mut progressed) = (self.committed(), BTreeMap::new(), Instant::now());
        let (mut pause, all) = (PAUSE_MIN, &holders.promoted | &holders.voters);
        loop {
            let shortfall = |id: &NodeId| Some((*id, self.shortfall(*id, first_token, goal)?));
            let lacking: BTreeMap<NodeId, Shortfall> = all.iter().filter_map(shortfall).collect();
            let complete = holders.voters.iter().filter(|id| !lacking.contains_key(id)).count();
            let has_majority = holders.voters.is_empty() || holders.voters.len() / 2 < complete;
            if has_majority && holders.promoted.iter().all(|id| !lacking.contains_key(id)) {
                return Ok(());
            }
            // A learner that receives a snapshot applies nothing meanwhile.
            let is_progress = |(id, now): (&NodeId, &Shortfall)| match (earlier.get(id), now) {
                (_, Shortfall::Behind(_)) if holders.promoted.contains(id) => true,
                (Some(Shortfall::Incomplete(before)), Shortfall::Incomplete(now)) => before.progress != now.progress,
                (Some(Shortfall::Behind(_)), Shortfall::Behind(_) | Shortfall::Incomplete(_)) => {
                    earlier.get(id) != Some(now)
                }
                _ => false,
            };
            if lacking.iter().any(is_progress) {
                progressed = Instant::now();
            } else if self.request_timeout <= progressed.elapsed() {
                return Err(refusal(&lacking, has_majority));
            }
            let question = Message::AskBlocks { token: self.health.block_questions.load(Ordering::Relaxed) };
            all.iter()
                .filter(|id| **id != self.driver.node())
                .for_each(|id| question.send(*id, self.transport.as_ref()));
            earlier = lacking;
            sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    fn shortfall(&self, id: NodeId, first_token: u64, goal: LogIndex) -> Option<Shortfall> {
        let status = if id == self.driver.node() {
            self.block_status()
        } else {
            let process =
                self.transport.peers().into_iter().find(|link| link.node == id).and_then(|link| link.connected);
            let Some(process) = process.filter(|_| self.is_connected(id)) else { return Some(Shortfall::Unreachable) };
            // Earlier releases don't report, and their snapshots have all blocks.
            if self.transport.wire_version(id) < BLOCKS_SINCE {
                return None;
            }
            match self.health.table.lock().block_answers.get(&id) {
                Some((from, token, status)) if *from == process && first_token <= *token => *status,
                _ => return Some(Shortfall::Silent),
            }
        };
        if status.applied < goal {
            return Some(Shortfall::Behind(status.applied));
        }
        status.report.filter(|report| !report.health.is_complete()).map(Shortfall::Incomplete)
    }

    /// The index is read first, so that the report covers at least the entries up to there.
    pub(crate) fn block_status(&self) -> BlockStatus {
        let applied = self.driver.applied_index();
        BlockStatus { applied, report: self.block_report.as_ref().map(|report| report(false)) }
    }

    /// A block that was lost may have been found since, so a new question makes this member ask for it again.
    pub(crate) fn answer_block_question(&self, asker: Peer, token: u64) {
        let earlier = self.health.table.lock().block_askers.insert(asker.node, (asker, token));
        if let Some(report) = self.block_report.as_ref().filter(|_| earlier != Some((asker, token))) {
            report(true);
        }
        let answer = Message::Blocks { status: self.block_status(), answers: Some((asker.boot, token)) };
        answer.send(asker.node, self.transport.as_ref());
    }

    /// Keeps a peer's regular report, or its answer to a question of this process.
    pub(crate) fn take_block_status(&self, from: Peer, status: BlockStatus, answers: Option<(BootNonce, u64)>) {
        let mut table = self.health.table.lock();
        let Some((asker, token)) = answers else {
            table.blocks.extend(status.report.map(|report| (from.node, (from, report.health))));
            return;
        };
        let is_newest = table.block_answers.get(&from.node).is_none_or(|(_, earlier, _)| *earlier <= token);
        if is_newest && asker == self.boot {
            table.block_answers.insert(from.node, (from, token, status));
        }
    }

    /// Whether a connected member runs a release that doesn't keep these rules.
    pub(crate) fn has_earlier_release(&self) -> bool {
        self.peers().iter().any(|peer| peer.connected && self.transport.wire_version(peer.id) < BLOCKS_SINCE)
    }

    /// Refuses a command that a voter has no space for, or that a member may be unable to read.
    pub(crate) fn admit_blocks(&self, addition: BlockAddition) -> Result<(), Error> {
        let is_unknown = |id| self.transport.wire_version(id) < BLOCKS_SINCE;
        if addition == BlockAddition::Adoption
            && let Some(peer) = self.peers().iter().find(|peer| !peer.connected || is_unknown(peer.id))
        {
            return Err(if peer.connected { ErrorKind::Unsupported } else { ErrorKind::Unavailable }.saying(
                format_args!(
                    "adopting blocks needs all members up, with blockraft 0.6 or later: check member {}",
                    peer.id
                ),
            ));
        }
        let own = self.block_report.as_ref().filter(|report| report(false).health.is_full).map(|_| self.driver.node());
        let is_any_full = self.health.table.lock().blocks.values().any(|(_, health)| health.is_full);
        let peers = if is_any_full { self.peers() } else { Vec::new() };
        let full =
            peers.iter().find(|peer| peer.is_voter && peer.connected && peer.blocks.is_some_and(|it| it.is_full));
        own.or_else(|| full.map(|peer| peer.id)).map_or(Ok(()), |id| {
            Err(ErrorKind::StorageFull.saying(format_args!(
                "the block store of member {id} is full: delete blocks, or give the store more space"
            )))
        })
    }
}

fn refusal(lacking: &BTreeMap<NodeId, Shortfall>, has_majority: bool) -> Error {
    let describe = |(id, shortfall): (&NodeId, &Shortfall)| match shortfall {
        Shortfall::Unreachable => format!("member {id} is unreachable"),
        Shortfall::Silent => format!("member {id} doesn't respond"),
        Shortfall::Behind(_) => format!("member {id} hasn't caught up"),
        Shortfall::Incomplete(BlockReport { health, .. }) => match health.missing {
            None => format!("member {id} is checking its store"),
            Some(missing) if health.is_full => format!("member {id} lacks {missing} blocks, and its store is full"),
            Some(missing) => format!("member {id} lacks {missing} blocks"),
        },
    };
    let rule = if has_majority { "a new voter" } else { "a majority of the voters" };
    ErrorKind::Unavailable.saying(format_args!(
        "{rule} must have all blocks, but {}: repeat the call once that is fixed; if a member is gone for good, \
         `force_remove_member` gives up the blocks that only it has",
        lacking.iter().map(describe).collect::<Vec<_>>().join(", ")
    ))
}

/// The wire version that introduced block reports, list snapshots and adoption.
pub(crate) const BLOCKS_SINCE: u16 = 4;

/// The pause between two questions doubles between these limits.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);
