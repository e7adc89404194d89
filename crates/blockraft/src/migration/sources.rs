//! The Kubos of a move, and which of them is asked for a block.
//!
//! They are asked in turn. One that falls silent is passed over until it answers again, and one that is gone for good.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use blockraft_blocks::{Block, Cid};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;

use crate::exit::causes;
use crate::migration::rpc::{Rpc, RpcError};

#[derive(Debug)]
pub(crate) struct Sources(Vec<Arc<Source>>);

/// The search for the blocks of one pin.
#[derive(Debug)]
pub(crate) struct Search {
    on_silence: OnSilence,
    /// The source that delivered last, and is asked first.
    first: AtomicUsize,
}

/// What to do about a block that only a silent Kubo may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnSilence {
    Postpone,
    Wait,
}

/// Why a block didn't come.
#[derive(Debug)]
pub(crate) enum Miss {
    Postponed,
    /// With the answer of each Kubo.
    Refused(String),
    AllGone(String),
}

#[derive(Debug)]
struct Source {
    rpc: Rpc,
    block_max: usize,
    state: Mutex<State>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Answering,
    Silent,
    Gone(String),
}

impl Search {
    /// `number` spreads the pins over the sources.
    pub(crate) const fn new(number: usize, on_silence: OnSilence) -> Self {
        Self { on_silence, first: AtomicUsize::new(number) }
    }
}

impl Sources {
    pub(crate) fn new(rpcs: &[Rpc], block_max: usize) -> Self {
        let source = |rpc: &Rpc| Arc::new(Source { rpc: rpc.clone(), block_max, state: State::Answering.into() });
        Self(rpcs.iter().map(source).collect())
    }

    pub(crate) async fn block(&self, cid: &Cid, search: &Search) -> Result<Block, Miss> {
        let (mut reasons, mut silent) = (Vec::new(), FuturesUnordered::new());
        let (count, first) = (self.0.len(), search.first.load(Ordering::Relaxed));
        for (place, source) in self.0.iter().enumerate().cycle().skip(first % count.max(1)).take(count) {
            let answer = if count == 1 { Some(source.ask(cid).await) } else { source.ask_briefly(cid).await };
            match answer {
                Some(Ok(block)) => {
                    search.first.store(place, Ordering::Relaxed);
                    return Ok(block);
                }
                Some(Err(reason)) => reasons.push(reason),
                None => silent.push(source.ask(cid)),
            }
        }
        if !silent.is_empty() && search.on_silence == OnSilence::Postpone {
            return Err(Miss::Postponed);
        }
        while let Some(answer) = silent.next().await {
            match answer {
                Ok(block) => return Ok(block),
                Err(reason) => reasons.push(reason),
            }
        }
        let are_gone = self.0.iter().all(|source| matches!(source.state(), State::Gone(_)));
        Err(if are_gone { Miss::AllGone(reasons.join("; ")) } else { Miss::Refused(reasons.join("; ")) })
    }
}

impl Source {
    fn state(&self) -> State {
        self.state.lock().clone()
    }

    /// `None` if the source is silent.
    async fn ask_briefly(self: &Arc<Self>, cid: &Cid) -> Option<Result<Block, String>> {
        if self.state() == State::Silent {
            return None;
        }
        tokio::select! {
            biased;
            answer = self.ask(cid) => return Some(answer),
            () = self.rpc.silence(SILENCE) => {}
        }
        if self.state() == State::Answering {
            *self.state.lock() = State::Silent;
            // One request stays, to learn whether the source comes back.
            let (source, cid) = (Arc::clone(self), cid.clone());
            tokio::spawn(async move { drop(source.ask(&cid).await) });
        }
        None
    }

    async fn ask(&self, cid: &Cid) -> Result<Block, String> {
        if let State::Gone(reason) = self.state() {
            return Err(reason);
        }
        let heard = self.rpc.heard();
        let answer = match self.rpc.block(cid, self.block_max).await {
            // The server may have closed an idle connection just then.
            Err(RpcError::Unreachable { .. } | RpcError::Broken(_)) => self.rpc.block(cid, self.block_max).await,
            answer => answer,
        };
        let is_gone = match &answer {
            Err(RpcError::Unreachable { source, .. }) => source.is_connect(),
            Err(RpcError::Late) => self.rpc.heard() == heard,
            _ => false,
        };
        let block = match answer {
            Ok(bytes) => Block::for_cid(cid, bytes).map_err(|error| self.rpc.blame(&error)),
            Err(error @ RpcError::Unreachable { .. }) => Err(causes(&error)),
            Err(error) => Err(self.rpc.blame(&error)),
        };
        *self.state.lock() = match &block {
            Err(reason) if is_gone => State::Gone(reason.clone()),
            _ => State::Answering,
        };
        block
    }
}

/// How long a Kubo may send nothing, on any connection, before the next one is asked.
const SILENCE: Duration = Duration::from_millis(500);
