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

use crate::bucket::host::SimHost;
use crate::bucket::operation::Operation;
use crate::call::Call;
use crate::upkeep::host::KeeperHost;
use crate::upkeep::plan::Upkeep;
use crate::upkeep::{collector, settings, tenant, user};

/// Production's chores, cold reads, and the requests of users and of an operator.
#[derive(Debug)]
pub(crate) struct Tasks {
    pub(crate) host: Arc<SimHost>,
    pub(crate) gauge: Arc<Gauge>,
    chores: Arc<Chores>,
    futures: FuturesUnordered<BoxFuture<'static, ()>>,
    woken: Arc<Woken>,
    pub(crate) keeper: Option<KeeperHost>,
    running: [Option<AbortHandle>; Duty::ALL.len()],
}

/// Work that a node does for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Duty {
    ServeBucket,
    LeadBucket,
    KeepPins,
    Collect,
    RaiseVersion,
    ServeUsers,
    ServeOwners,
    ChangeSetting,
    ReportClock,
    ExpirePins,
}

impl Duty {
    const ALL: [Self; 10] = [
        Self::ServeBucket,
        Self::LeadBucket,
        Self::KeepPins,
        Self::Collect,
        Self::RaiseVersion,
        Self::ServeUsers,
        Self::ServeOwners,
        Self::ChangeSetting,
        Self::ReportClock,
        Self::ExpirePins,
    ];
}

#[derive(Debug, Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Tasks {
    pub(crate) fn new(host: SimHost, upkeep: Option<&Upkeep>) -> Self {
        let (host, gauge) = (Arc::new(host), Arc::<Gauge>::default());
        let chores = Arc::new(Chores::new(Arc::<SimHost>::clone(&host), Arc::clone(&gauge)));
        let (futures, woken) = (FuturesUnordered::new(), Arc::default());
        let keeper = upkeep.map(|it| KeeperHost::new(Arc::clone(&host), it));
        Self { host, gauge, chores, futures, woken, keeper, running: Default::default() }
    }

    /// Begins and drops work.
    pub(crate) fn take_on(&mut self, is_due: impl Fn(Duty) -> bool) {
        for duty in Duty::ALL {
            if !is_due(duty) {
                self.running[duty as usize].take().iter().for_each(AbortHandle::abort);
            } else if self.running[duty as usize].is_none() {
                self.running[duty as usize] = self.begin(duty);
            }
        }
    }

    fn begin(&self, duty: Duty) -> Option<AbortHandle> {
        let (chores, keeper) = (Arc::clone(&self.chores), self.keeper.clone());
        Some(match duty {
            Duty::ServeBucket => self.spawn(async move { chores.serve().await }),
            Duty::LeadBucket => self.spawn(async move { chores.lead().await }),
            Duty::KeepPins => self.spawn(blockraft_keeper::lead(Arc::new(keeper?))),
            Duty::Collect => self.spawn(collector::collect(keeper?)),
            Duty::RaiseVersion if keeper.as_ref()?.is_crowded => self.spawn(tenant::raise_amid_crowd(keeper?)),
            Duty::RaiseVersion => self.spawn(keeper?.raise_version()),
            Duty::ServeUsers => self.spawn(user::serve(keeper?)),
            Duty::ServeOwners => self.spawn(tenant::serve(keeper?)),
            Duty::ChangeSetting => self.spawn(settings::serve(keeper?)),
            Duty::ReportClock => self.spawn(blockraft_keeper::report_clock(Arc::new(keeper?))),
            Duty::ExpirePins => self.spawn(blockraft_keeper::expire_pins(Arc::new(keeper?))),
        })
    }

    /// Reads a block from its pack, for a client's request.
    pub(crate) fn read(&self, request: u64, name: Multihash) {
        let (host, gauge) = (Arc::clone(&self.host), Arc::clone(&self.gauge));
        self.spawn(async move {
            let read = blockraft_cold::read(&*host, &host.rows, &gauge, name).await;
            if let Ok(Some(block)) = &read {
                gauge.note_read(&name, host.rows.state().position.index);
                gauge.offer(block);
            }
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
