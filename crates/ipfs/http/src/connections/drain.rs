//! The graceful shutdown of a server: it stops listening, and lets running requests finish.
//!
//! A proxy retries an upload on another node only if it couldn't connect. So a draining server refuses connections
//! instead of responding with 503, and serves every request that arrives on a connection that it already has.

use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;
use std::{io, iter, net};

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::connections::connection_table::ConnectionHandle;

/// Drains the connections of a server. Only for `blockraft-server`.
#[derive(Clone, Debug, Default)]
pub struct ConnectionDrain {
    /// Each listener keeps a receiver until its last connection has closed.
    phase: watch::Sender<DrainPhase>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum DrainPhase {
    #[default]
    Serving,
    Draining,
    TimedOut,
}

/// A listener that closes when the drain begins. The drain lasts until this value is dropped.
pub(crate) struct DrainedListener {
    listener: Option<TcpListener>,
    /// The connections that were in the accept queue when the listener closed.
    queued: Vec<(net::TcpStream, SocketAddr)>,
    phase: watch::Receiver<DrainPhase>,
}

impl ConnectionDrain {
    /// Closes the listeners, and waits until all connections have closed. Cuts them off after `time_max`.
    pub async fn run(&self, time_max: Duration) {
        self.phase.send_replace(DrainPhase::Draining);
        if timeout(time_max, self.phase.closed()).await.is_err() {
            // Cut off the remaining connections before the node stops. Otherwise the node's errors would end a streamed
            // response in a way that many clients mistake for success.
            self.phase.send_replace(DrainPhase::TimedOut);
            let _threads_are_blocked = timeout(CUT_OFF_TIMEOUT, self.phase.closed()).await;
        }
    }

    pub(crate) fn listener(&self, listener: TcpListener) -> DrainedListener {
        DrainedListener { listener: Some(listener), queued: Vec::new(), phase: self.phase.subscribe() }
    }

    pub(crate) fn has_begun(&self) -> bool {
        *self.phase.borrow() != DrainPhase::Serving
    }

    pub(crate) async fn begun(&self) {
        let _sender_is_ours = self.phase.subscribe().wait_for(|phase| *phase != DrainPhase::Serving).await.is_ok();
    }

    pub(crate) async fn timed_out(&self) {
        let _sender_is_ours = self.phase.subscribe().wait_for(|phase| *phase == DrainPhase::TimedOut).await.is_ok();
    }

    /// Resolves when a connection has been idle for [`IDLE_GRACE`] during the drain.
    pub(crate) async fn idle(&self, handle: &ConnectionHandle) {
        self.begun().await;
        while !stays_idle(handle).await {}
    }

    /// Resolves only for a connection that has no request at the start of the drain, and gets none.
    ///
    /// Such a connection is dropped, because its client may not react to a close until its next request. Others close
    /// gracefully, so that the end of the last response arrives.
    pub(crate) async fn unused(&self, handle: &ConnectionHandle) {
        self.begun().await;
        if !stays_idle(handle).await {
            pending::<()>().await;
        }
    }
}

async fn stays_idle(handle: &ConnectionHandle) -> bool {
    let period = handle.idle_period();
    sleep(IDLE_GRACE).await;
    period.is_some() && period == handle.idle_period()
}

impl DrainedListener {
    /// The next connection; `None` after the last one.
    pub(crate) async fn accept(&mut self) -> Option<io::Result<(TcpStream, SocketAddr)>> {
        if let Some(listener) = &self.listener {
            let begun = async { self.phase.wait_for(|phase| *phase != DrainPhase::Serving).await.is_ok() };
            tokio::select! {
                biased;
                _ = begun => {}
                accepted = listener.accept() => return Some(accepted),
            }
        }
        // Accept the queued connections first: closing the listener would reset them, and their clients may have sent
        // requests already.
        if let Some(Ok(listener)) = self.listener.take().map(TcpListener::into_std) {
            self.queued = iter::from_fn(|| listener.accept().ok()).take(QUEUED_MAX).collect();
        }
        let (stream, from) = self.queued.pop()?;
        Some(stream.set_nonblocking(true).and_then(|()| TcpStream::from_std(stream)).map(|stream| (stream, from)))
    }
}

/// How long an idle connection stays open during a drain, for a request that is already on its way.
const IDLE_GRACE: Duration = Duration::from_millis(500);

/// How long the server's threads may take to drop the remaining connections.
const CUT_OFF_TIMEOUT: Duration = Duration::from_secs(1);

/// Linux's default limit for the length of an accept queue.
const QUEUED_MAX: usize = 4096;
