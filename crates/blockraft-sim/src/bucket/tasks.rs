//! The futures of one life of a node, polled in place of a runtime.

use core::sync::atomic::{AtomicBool, Ordering};
use core::task::{Context, Poll, Waker};
use std::sync::Arc;
use std::task::Wake;

use blockraft_blocks::Multihash;
use blockraft_cold::{Chores, Gauge};
use futures::future::{AbortHandle, BoxFuture, abortable};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};

use crate::bucket::call::Call;
use crate::bucket::host::SimHost;
use crate::bucket::operation::Operation;

/// Production's chores, cold reads and an operator's requests.
#[derive(Debug)]
pub(crate) struct Tasks {
    pub(crate) host: Arc<SimHost>,
    pub(crate) gauge: Arc<Gauge>,
    chores: Arc<Chores>,
    futures: FuturesUnordered<BoxFuture<'static, ()>>,
    woken: Arc<Woken>,
    serving: Option<AbortHandle>,
    leading: Option<AbortHandle>,
}

/// The chores that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Duty {
    None,
    Member,
    Leader,
}

#[derive(Debug, Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Tasks {
    pub(crate) fn new(host: SimHost) -> Self {
        let (host, gauge) = (Arc::new(host), Arc::<Gauge>::default());
        let chores = Arc::new(Chores::new(Arc::<SimHost>::clone(&host), Arc::clone(&gauge)));
        let (futures, woken) = (FuturesUnordered::new(), Arc::default());
        Self { host, gauge, chores, futures, woken, serving: None, leading: None }
    }

    /// Begins and drops chores.
    pub(crate) fn take_on(&mut self, duty: Duty) {
        self.serving.take_if(|_| duty < Duty::Member).iter().for_each(AbortHandle::abort);
        self.leading.take_if(|_| duty < Duty::Leader).iter().for_each(AbortHandle::abort);
        if Duty::Member <= duty && self.serving.is_none() {
            let chores = Arc::clone(&self.chores);
            self.serving = Some(self.spawn(async move { chores.serve().await }));
        }
        if Duty::Leader <= duty && self.leading.is_none() {
            let chores = Arc::clone(&self.chores);
            self.leading = Some(self.spawn(async move { chores.lead().await }));
        }
    }

    /// Reads a block from its pack, for a client's request.
    pub(crate) fn read(&self, request: u64, name: Multihash) {
        let (host, gauge) = (Arc::clone(&self.host), Arc::clone(&self.gauge));
        self.spawn(async move {
            let read = blockraft_cold::read(&*host, &host.rows, &gauge, name).await;
            host.line.tell(Call::Read(request, read));
        });
    }

    /// The operator learns the result from the state of the cluster.
    pub(crate) fn operate(&self, operation: Operation) {
        let host = Arc::clone(&self.host);
        self.spawn(async move { drop(operation.perform(&host).await) });
    }

    pub(crate) fn is_woken(&self) -> bool {
        self.woken.0.load(Ordering::Relaxed)
    }

    /// Polls until all futures wait, and returns their new calls.
    pub(crate) fn poll(&mut self) -> Vec<Call> {
        let waker = Waker::from(Arc::clone(&self.woken));
        while self.woken.0.swap(false, Ordering::Relaxed) {
            while self.futures.poll_next_unpin(&mut Context::from_waker(&waker)) == Poll::Ready(Some(())) {}
        }
        self.host.line.take()
    }

    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        let (future, handle) = abortable(future);
        self.futures.push(future.map(drop).boxed());
        self.woken.0.store(true, Ordering::Relaxed);
        handle
    }
}
