//! The fetch of one pin: the state that its DAG traversal and its watchdog share.
//!
//! The pin itself serves as the replicated work list: each command that advances it reports the blocks that are still
//! missing. GC spares the blocks below a pin that is making progress, so a fetch needs no import. A block that is
//! collected before its parent is stored is fetched again.

use core::error::Error;
use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Cid;
use blockraft_catalog::{DagNodeId, MissingDagNodePart, PinId, PinRoot};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::dag::PinExtent;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::account::QuotaAccount;
use crate::charge_error::QuotaChargeError;
use crate::node::Node;
use crate::pins::dag::PinError;
use crate::pins::gradual_pins::PinProgress;
use crate::read::read_error::ReadError;
use crate::swarm::config::SwarmConfig;
use crate::swarm::fetch_records::{FetchNotes, UnfinishedFetch};
use crate::swarm::traits::{BlockSource, SwarmErrorKind};
use crate::token::{Token, TokenName};

pub(super) struct RunningFetch<'a> {
    pub(super) node: &'a Node,
    pub(super) config: &'a SwarmConfig,
    pub(super) pin: PinId,
    pub(super) root: Cid,
    /// The fetch's job record, as last read from the catalog.
    pub(super) job: Mutex<UnfinishedFetch>,
    pub(super) extent: PinExtent,
    pub(super) source: Box<dyn BlockSource>,
    pub(super) account: Option<Arc<QuotaAccount>>,
    pub(super) progress: Mutex<FetchProgress>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum FetchOutcome {
    Complete,
    /// The pin was removed.
    Gone,
    Failed(String),
    /// Another member has taken over the fetch, or this node can't work on it.
    Interrupted,
}

pub(super) struct FetchProgress {
    /// When a block was last stored, or the pin last advanced.
    pub(super) at: Instant,
    /// The time and reason of the last failed cluster read or write since `at`.
    pub(super) obstacle: Option<(Instant, String)>,
    is_stuck: bool,
    /// Whether blocks were stored since the watchdog last advanced the pin.
    pub(super) has_stored: bool,
    /// The blocks that the pin was missing when it was last checked.
    pub(super) missing: Vec<DagNodeId>,
}

impl<'a> RunningFetch<'a> {
    pub(super) async fn begin(
        node: &'a Node,
        config: &'a SwarmConfig,
        pin: PinId,
        job: &UnfinishedFetch,
    ) -> Result<Self, FetchOutcome> {
        node.until_settings_hold().await?;
        let found = node.pin_set().get(pin, Consistency::Local).await?.ok_or(FetchOutcome::Gone)?;
        let source = node.swarm().ok_or(FetchOutcome::Interrupted)?.source(&found.cid);
        source.add_origins(&FetchNotes::read(node, pin, Consistency::Local).await?.origins());
        let account = match (found.owner, &job.payer) {
            (Some(owner), _) => Some(QuotaAccount::of_owner(node, owner)),
            (None, Some((name, usage))) => {
                let ended = || failed(&QuotaChargeError::Ended);
                let name: TokenName = name.parse().map_err(|_| ended())?;
                let token = node.reference(name.token_label(), Consistency::Local).await?.value;
                let token = token.and_then(|token| Token::from_target(&token.target).ok());
                QuotaAccount::of(node, &name, &token.filter(|token| token.usage(0) == *usage).ok_or_else(ended)?)
            }
            (None, None) => None,
        };
        let progress = Mutex::new(FetchProgress {
            at: Instant::now(),
            obstacle: None,
            is_stuck: false,
            has_stored: false,
            missing: Vec::new(),
        });
        let job = Mutex::new(job.clone());
        let fetch = Self { node, config, pin, root: found.cid, job, extent: found.extent, source, account, progress };
        // Fail if the root is on a denylist. The traversal checks only absent blocks, so it would miss a root that is
        // present, and each provider search would then ask the DHT for that denied root.
        if !found.is_complete {
            fetch.check_allowed(&fetch.root)?;
        }
        Ok(fetch)
    }

    /// Advances the pin briefly. Returns the missing blocks that it is stuck on.
    pub(super) async fn advance(&self) -> Result<Vec<DagNodeId>, FetchOutcome> {
        match self.node.advance_pin(self.pin, WORK_SLICE).await {
            Ok(PinProgress::Complete { .. }) => return Err(FetchOutcome::Complete),
            Ok(PinProgress::GoesOn { .. }) => {}
            Err(PinError::Incomplete { missing, .. }) => {
                let absent = missing
                    .iter()
                    .filter(|gap| gap.lack == MissingDagNodePart::Block)
                    .map(|gap| gap.dag_node)
                    .collect();
                self.progress.lock().missing.clone_from(&absent);
                return Ok(absent);
            }
            Err(PinError::Gone { .. }) => return Err(FetchOutcome::Gone),
            Err(error @ (PinError::Write(_) | PinError::Read(_))) => self.note_cluster_failure(&error).await,
            Err(error) => return Err(failed(&error)),
        }
        Ok(Vec::new())
    }

    pub(super) fn check_allowed(&self, cid: &Cid) -> Result<(), FetchOutcome> {
        match cid.multihash() {
            Some(name) if (self.config.is_denied)(name) => {
                Err(FetchOutcome::Failed(format!("block {} is on the denylist", usual(cid))))
            }
            _ => Ok(()),
        }
    }

    /// Describes which sources were asked, and for which block if several are missing.
    pub(super) fn asked(&self) -> Vec<String> {
        let sought = self.source.sought().filter(|_| self.progress.lock().missing.len() > 1);
        sought.map(|cid| format!("for {}", usual(&cid))).into_iter().chain(self.source.asked()).collect()
    }

    pub(super) fn moved(&self) {
        let mut progress = self.progress.lock();
        progress.at = Instant::now();
        progress.obstacle = None;
    }

    /// Records a failed cluster read or write as the reason for a stall, and pauses briefly before the retry.
    pub(super) async fn note_cluster_failure(&self, error: &(dyn Error + Send + Sync + 'static)) {
        self.progress.lock().obstacle = Some((Instant::now(), SwarmErrorKind::Failed.from_error(error).message));
        sleep(WORK_SLICE).await;
    }

    pub(super) fn set_stuck(&self, progress: &mut FetchProgress, is_stuck: bool) {
        let mut counts = self.node.shared.swarm.counts.lock();
        counts.stuck = counts.stuck + u64::from(is_stuck) - u64::from(progress.is_stuck);
        progress.is_stuck = is_stuck;
    }
}

impl Drop for RunningFetch<'_> {
    fn drop(&mut self) {
        self.set_stuck(&mut self.progress.lock(), false);
    }
}

impl From<ReadError> for FetchOutcome {
    fn from(_: ReadError) -> Self {
        Self::Interrupted
    }
}

/// Converts a CID to the version in which the front ends show a missing block.
pub(super) fn usual(cid: &Cid) -> Cid {
    DagNodeId::of(cid).map_or_else(|| cid.clone(), |dag_node| PinRoot::any(dag_node).cid())
}

pub(super) fn failed(error: &(dyn Error + 'static)) -> FetchOutcome {
    FetchOutcome::Failed(SwarmErrorKind::Failed.from_error(error).message)
}

const WORK_SLICE: Duration = Duration::from_millis(500);
