//! The Kubo nodes of a migration, and the choice of which to ask for a block.
//!
//! They are asked one after another, the fastest first. An unresponsive one is skipped until it responds again.
//!
//! A Kubo that is down, rejects the credentials or doesn't serve the RPC API isn't used again. Pins that only an
//! unresponsive Kubo can complete are tried last, except in a dry run, and fail after two minutes without a response.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use blockraft_blocks::{Block, Cid};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::exit::causes;
use crate::migration::rpc::{KuboRpc, RpcError};

#[cfg(test)]
mod tests;

#[derive(Debug)]
pub(crate) struct KuboSources {
    all: Vec<Arc<KuboSource>>,
    changes: watch::Sender<()>,
}

/// The state of the search for one pin's blocks across the Kubo nodes.
#[derive(Debug)]
pub(crate) struct BlockSearch {
    on_silence: UnresponsiveKuboPolicy,
    /// The indexes of the Kubo nodes that failed to return the last block requested from them for this pin.
    lacking: Mutex<BTreeSet<usize>>,
}

/// What to do about a block that only an unresponsive Kubo may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnresponsiveKuboPolicy {
    Postpone,
    Wait,
}

/// Why a block couldn't be fetched.
#[derive(Debug)]
pub(crate) enum FetchFailure {
    Postponed,
    /// No Kubo returned the block. Holds each Kubo's reason.
    Refused(Vec<String>),
    AllGone(String),
}

#[derive(Debug)]
struct KuboSource {
    rpc: KuboRpc,
    block_max: usize,
    state: Mutex<KuboSourceState>,
    changes: watch::Sender<()>,
    /// How long the last successful block request to this Kubo took.
    pace: Mutex<Duration>,
    /// Counts the requests in flight: each one holds a clone of this `Arc`.
    requests: Arc<()>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum KuboSourceState {
    Responding,
    Silent,
    Gone(String),
}

impl BlockSearch {
    pub(crate) const fn new(on_silence: UnresponsiveKuboPolicy) -> Self {
        Self { on_silence, lacking: Mutex::new(BTreeSet::new()) }
    }
}

impl KuboSources {
    pub(crate) fn new(rpcs: &[KuboRpc], block_max: usize) -> Self {
        let changes = watch::Sender::new(());
        let source = |rpc: &KuboRpc| KuboSource {
            rpc: rpc.clone(),
            block_max,
            state: KuboSourceState::Responding.into(),
            changes: changes.clone(),
            pace: SILENCE.into(),
            requests: Arc::new(()),
        };
        Self { all: rpcs.iter().map(source).map(Arc::new).collect(), changes }
    }

    /// Returns a receiver that is notified when an unresponsive Kubo node responds again, or when the migration stops
    /// using a Kubo node for good.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(crate) async fn block(&self, cid: &Cid, search: &BlockSearch) -> Result<Block, FetchFailure> {
        let mut reasons = Vec::new();
        let mut silent = FuturesUnordered::new();
        for (index, source) in self.order(search) {
            let response =
                if self.all.len() == 1 { Some(source.ask(cid).await) } else { source.ask_briefly(cid).await };
            match response {
                Some(Ok(block)) => {
                    search.lacking.lock().remove(&index);
                    return Ok(block);
                }
                Some(Err(reason)) => {
                    search.lacking.lock().insert(index);
                    reasons.push(reason);
                }
                None => silent.push(source.ask(cid)),
            }
        }
        if !silent.is_empty() && search.on_silence == UnresponsiveKuboPolicy::Postpone {
            return Err(FetchFailure::Postponed);
        }
        while let Some(response) = silent.next().await {
            match response {
                Ok(block) => return Ok(block),
                Err(reason) => reasons.push(reason),
            }
        }
        let are_gone = self.all.iter().all(|source| matches!(source.state(), KuboSourceState::Gone(_)));
        Err(if are_gone { FetchFailure::AllGone(reasons.join("; ")) } else { FetchFailure::Refused(reasons) })
    }

    /// Returns the Kubo nodes with their indexes, in the order in which to ask them: by the estimated time to fetch one
    /// more block, but last those that failed to return the previous block of `search`.
    fn order(&self, search: &BlockSearch) -> Vec<(usize, &Arc<KuboSource>)> {
        let mut order: Vec<_> = self.all.iter().enumerate().collect();
        order.sort_by_cached_key(|(index, source)| {
            let wait = source.pace.lock().as_nanos() * Arc::strong_count(&source.requests) as u128;
            (search.lacking.lock().contains(index), wait)
        });
        order
    }
}

impl KuboSource {
    fn state(&self) -> KuboSourceState {
        self.state.lock().clone()
    }

    /// Requests a block from this Kubo. Returns `None` instead of waiting if the Kubo is unresponsive.
    async fn ask_briefly(self: &Arc<Self>, cid: &Cid) -> Option<Result<Block, String>> {
        if self.state() == KuboSourceState::Silent {
            return None;
        }
        tokio::select! {
            biased;
            response = self.ask(cid) => return Some(response),
            () = self.rpc.silence(SILENCE) => {}
        }
        if self.state() == KuboSourceState::Responding {
            *self.state.lock() = KuboSourceState::Silent;
            // Repeat the block request in the background, to detect when this Kubo responds again.
            let source = Arc::clone(self);
            let cid = cid.clone();
            tokio::spawn(async move { drop(source.ask(&cid).await) });
        }
        None
    }

    async fn ask(&self, cid: &Cid) -> Result<Block, String> {
        if let KuboSourceState::Gone(reason) = self.state() {
            return Err(reason);
        }
        let heard = self.rpc.heard();
        let start = Instant::now();
        let _under_way = Arc::clone(&self.requests);
        let response = match self.rpc.block(cid, self.block_max).await {
            // Retry once: the server may have closed an idle connection just as the request was sent.
            Err(RpcError::Unreachable { .. } | RpcError::Broken(_)) => self.rpc.block(cid, self.block_max).await,
            response => response,
        };
        let (is_gone, needs_check) = match &response {
            Err(RpcError::Unreachable { source, .. }) if source.is_connect() => (true, false),
            Err(RpcError::Late) => (self.rpc.heard() == heard, false),
            // Status 500 means that Kubo ran the command, so only this block failed, not the server.
            Err(RpcError::Refused { status: 500, .. }) => (false, false),
            _ => (false, true),
        };
        let block = response.map_err(|error| self.rpc.blame(&error)).and_then(|bytes| {
            Block::for_cid(cid, bytes).map_err(|error| format!("{}: {}", self.rpc.address, causes(&error)))
        });
        if block.is_ok() {
            *self.pace.lock() = start.elapsed();
        }
        // Check whether the server can supply any block: a wrong port, wrong credentials or a tunnel to a stopped Kubo
        // would fail every block in the same way.
        let outage = if block.is_err() && needs_check { self.rpc.outage().await } else { None };
        let (state, block) = match (outage.map(|error| self.rpc.blame(&error)), block) {
            (Some(reason), _) => (KuboSourceState::Gone(reason.clone()), Err(reason)),
            (None, Err(reason)) if is_gone => (KuboSourceState::Gone(reason.clone()), Err(reason)),
            (None, block) => (KuboSourceState::Responding, block),
        };
        if core::mem::replace(&mut *self.state.lock(), state.clone()) != state {
            self.changes.send_replace(());
        }
        block
    }
}

/// How long a Kubo may send nothing, on any connection, before the next one is asked.
const SILENCE: Duration = Duration::from_millis(500);
