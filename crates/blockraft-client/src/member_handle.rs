//! A member, its connection and its health.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use blockraft_transport::PeerAddress;
use blockraft_transport_quic::KeyFingerprint;
use blockraft_transport_quic::pki::authority::CertificateValidity;
use futures::future::{BoxFuture, Shared};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::config::MemberAddress;
use crate::dial::{Dialer, MemberConnection, MemberLiveness};
use crate::unavailable::MemberFailureKind;

type SharedDial = Shared<BoxFuture<'static, Result<Arc<dyn MemberConnection>, MemberFailureKind>>>;

/// A client's view of a member.
#[derive(Debug)]
pub(crate) struct MemberHandle {
    pub(crate) member: MemberAddress,
    /// The address that last worked, and alternatives.
    endpoints: Arc<Mutex<MemberAddresses>>,
    /// When and why the last dial to this member failed; `None` if it succeeded.
    dial_failure: Arc<Mutex<Option<(Instant, MemberFailureKind)>>>,
    dialer: Arc<dyn Dialer>,
    state: Mutex<ConnectionState>,
    /// An upper estimate of the round-trip time, in microseconds: the duration of the last dial, or of a faster
    /// response since then.
    trip_micros: Arc<AtomicU64>,
    /// The start, end and result of the last liveness check. Many requests notice a silent member at once, and share a
    /// single check.
    liveness: tokio::sync::Mutex<Option<(Instant, Instant, MemberLiveness)>>,
}

#[derive(Debug)]
struct MemberAddresses {
    /// The address that last worked. It starts as the configured address, and usually never changes.
    reached: MemberAddress,
    /// The address that the cluster reports for the member. If it differs from the address that last worked
    /// (`reached`), the member has moved, or this client reaches it at a different address.
    told: Option<MemberAddress>,
}

#[derive(Debug, Default)]
struct ConnectionState {
    /// The connection, or the dial in progress.
    dialing: Option<SharedDial>,
    /// The time until which the client avoids this member after a failure, and tries other members first.
    avoided_until: Option<Instant>,
    /// When the member responded last.
    heard_at: Option<Instant>,
}

impl MemberHandle {
    pub(crate) fn new(member: MemberAddress, dialer: Arc<dyn Dialer>) -> Self {
        let endpoints = MemberAddresses { reached: member.clone(), told: None };
        Self {
            member,
            endpoints: Arc::new(Mutex::new(endpoints)),
            dial_failure: Arc::default(),
            dialer,
            state: Mutex::default(),
            trip_micros: Arc::default(),
            liveness: tokio::sync::Mutex::new(None),
        }
    }

    /// Where the member was reached last; before the first connection, where it is dialled first.
    pub(crate) fn endpoint(&self) -> MemberAddress {
        self.endpoints.lock().reached.clone()
    }

    /// Records the address that the cluster reports for this member, as an alternative to dial.
    pub(crate) fn learn(&self, address: PeerAddress) {
        self.endpoints.lock().told = Some(MemberAddress { node: self.member.node, address });
    }

    /// Whether the member has more than one possible address.
    pub(crate) fn may_have_moved(&self) -> bool {
        self.candidates().len() > 1
    }

    /// Returns the connection, and dials if necessary. After `time_limit`, the dial continues in the background, so
    /// that a distant member is reached eventually.
    pub(crate) async fn link(&self, time_limit: Duration) -> Result<Arc<dyn MemberConnection>, MemberFailureKind> {
        let dialing = self.dialing();
        match timeout(time_limit, dialing).await {
            Ok(Ok(link)) => Ok(link),
            Ok(Err(failure_kind)) => {
                self.avoid();
                Err(failure_kind)
            }
            Err(_elapsed) => {
                self.avoid();
                Err(MemberFailureKind::Connecting)
            }
        }
    }

    /// Why the last dial failed, if it ended at or after `then`. A slow dial often fails while no caller waits for it.
    pub(crate) fn dial_failure_since(&self, then: Instant) -> Option<MemberFailureKind> {
        self.dial_failure.lock().clone().and_then(|(ended, failure_kind)| (then <= ended).then_some(failure_kind))
    }

    /// Dials the member, unless it is connected or being dialled.
    pub(crate) fn dial_in_background(&self) {
        drop(self.dialing());
    }

    /// Whether a request can be sent at once, and the member isn't avoided.
    pub(crate) fn is_ready(&self) -> bool {
        !self.is_avoided() && self.open_link().is_some_and(|link| link.is_open())
    }

    /// How long a liveness check waits for a response: two round trips, since a distant member takes longer than one
    /// nearby.
    pub(crate) fn probe_timeout(&self) -> Duration {
        let trip = Duration::from_micros(self.trip_micros.load(Ordering::Relaxed));
        (2 * trip).clamp(PROBE_TIMEOUT, PROBE_TIMEOUT_MAX)
    }

    /// Lowers the estimate of the round-trip time to `time`, the duration of a request, if that is shorter.
    fn record_response_time(&self, time: Duration) {
        self.trip_micros.fetch_min(micros(time), Ordering::Relaxed);
    }

    /// Whether the client should try other members first.
    pub(crate) fn is_avoided(&self) -> bool {
        self.state.lock().avoided_until.is_some_and(|until| Instant::now() < until)
    }

    /// Makes the client prefer other members for a while.
    pub(crate) fn avoid(&self) {
        self.state.lock().avoided_until = Some(Instant::now() + AVOIDED_FOR);
    }

    /// Records that the member has responded.
    pub(crate) fn record_response(&self) {
        let mut state = self.state.lock();
        state.avoided_until = None;
        state.heard_at = Some(Instant::now());
    }

    /// Makes sure that the member is alive, with a probe if it has been silent for `silence_min`. A request sent to a
    /// dead member would be lost, and its outcome unknown.
    pub(crate) async fn prove(
        &self,
        link: &Arc<dyn MemberConnection>,
        silence_min: Duration,
    ) -> Result<(), MemberFailureKind> {
        if self.state.lock().heard_at.is_some_and(|heard| heard.elapsed() < silence_min) {
            return Ok(());
        }
        let begun = Instant::now();
        let proven = tokio::select! {
            biased;
            proven = link.prove() => proven.is_ok(),
            () = self.until_dead(&**link, silence_min, self.probe_timeout()) => false,
        };
        if !proven {
            self.forget(link);
            return Err(link.silence());
        }
        self.record_response();
        self.record_response_time(begun.elapsed());
        Ok(())
    }

    /// Drops the connection, unless it has been replaced, and makes the client prefer other members.
    pub(crate) fn forget(&self, link: &Arc<dyn MemberConnection>) {
        let mut state = self.state.lock();
        let same = state
            .dialing
            .as_ref()
            .and_then(Shared::peek)
            .is_some_and(|dialed| matches!(dialed, Ok(current) if Arc::ptr_eq(current, link)));
        if same {
            state.dialing = None;
        }
        state.avoided_until = Some(Instant::now() + AVOIDED_FOR);
    }

    /// Resolves when the member appears dead: its port is closed, or it stays silent for `silence` after an initial
    /// `wait`.
    ///
    /// The member isn't probed while bytes arrive from it, such as the start of a long response or acknowledgements of
    /// a long request: on a saturated link, it couldn't reply in time. The longer the transfer has run, the longer a
    /// silence is tolerated, because lost packets stall a link for several round trips and a new attempt would start
    /// from the beginning.
    pub(crate) async fn until_dead(&self, link: &dyn MemberConnection, wait: Duration, silence: Duration) {
        let since = Instant::now();
        sleep(wait / 2).await;
        let mut received = link.bytes_received();
        sleep(wait / 2).await;
        let mut silent_since = None;
        let mut busy = Duration::ZERO;
        loop {
            let before = core::mem::replace(&mut received, link.bytes_received());
            if before < received {
                silent_since = None;
                busy = since.elapsed();
                sleep(wait.max(LIVENESS_FRESH_FOR)).await;
                continue;
            }
            match self.liveness().await {
                (_, MemberLiveness::Gone) => return,
                (_, MemberLiveness::Alive) => {
                    silent_since = None;
                    sleep(PROBE_INTERVAL).await;
                }
                (begun, MemberLiveness::Silent) => {
                    let time_limit = silence.max((busy / 2).min(PACE_INTERVAL));
                    if silent_since.get_or_insert(begun).elapsed() >= time_limit && link.bytes_received() <= received {
                        return;
                    }
                    sleep(LIVENESS_FRESH_FOR).await;
                }
            }
        }
    }

    /// Resolves after `deadline`, once the network link to the member is idle or has had enough time for `bytes` at the
    /// minimum accepted rate.
    ///
    /// Blocks may occupy a slow link for longer than expected, and a new attempt would start from the beginning. `link`
    /// is the request's own connection, because another request may have removed that connection from this handle.
    pub(crate) async fn until_overdue(link: &dyn MemberConnection, deadline: Instant, bytes: u64) {
        let last = deadline + PACE_INTERVAL.mul_f64(bytes as f64 / PACE_BYTES as f64);
        sleep_until(deadline.checked_sub(PACE_INTERVAL).unwrap_or(deadline)).await;
        let mut moved = link.bytes_moved();
        sleep_until(deadline).await;
        loop {
            let before = core::mem::replace(&mut moved, link.bytes_moved());
            if moved.saturating_sub(before) < PACE_BYTES || last <= Instant::now() {
                return;
            }
            sleep_until(last.min(Instant::now() + PACE_INTERVAL)).await;
        }
    }

    /// The validity period of the member's certificate, if there is a connection.
    pub(crate) fn certificate_validity(&self) -> Option<CertificateValidity> {
        self.open_link()?.certificate_validity()
    }

    /// The fingerprint of the member's key, if there is a connection.
    pub(crate) fn key_fingerprint(&self) -> Option<KeyFingerprint> {
        self.open_link()?.key_fingerprint()
    }

    fn open_link(&self) -> Option<Arc<dyn MemberConnection>> {
        self.state.lock().dialing.as_ref()?.peek()?.as_ref().ok().map(Arc::clone)
    }

    /// Closes the connection, if open.
    pub(crate) async fn close(&self) {
        let dialing = self.state.lock().dialing.take();
        if let Some(Ok(link)) = dialing.as_ref().and_then(Shared::peek) {
            link.close().await;
        }
    }

    /// Whether the member is alive, and when the check began.
    async fn liveness(&self) -> (Instant, MemberLiveness) {
        let mut last = self.liveness.lock().await;
        if let Some((begun, ended, liveness)) = *last
            && ended.elapsed() < LIVENESS_FRESH_FOR
        {
            return (begun, liveness);
        }
        let begun = Instant::now();
        let liveness = self.check_liveness().await;
        if liveness == MemberLiveness::Alive {
            self.record_response_time(begun.elapsed());
        }
        *last = Some((begun, Instant::now(), liveness));
        (begun, liveness)
    }

    /// Probes over the existing connection first, at almost no cost. If no response comes soon, the probe may be stuck
    /// behind other requests, so a new connection is tried as well. The new connection comes second because a handshake
    /// costs both ends time, which an overloaded node can't spare.
    async fn check_liveness(&self) -> MemberLiveness {
        let time_limit = self.probe_timeout();
        let mut endpoint = self.endpoint();
        let link = self.open_link().filter(|link| link.is_open());
        let Some(link) = link else { return self.dialer.probe(&endpoint, time_limit).await };
        // Probe the connection's IP address instead of the host name: a DNS lookup may take longer than the whole
        // check, and occupies a thread even after the check has ended.
        if let Some(address) = link.remote_address() {
            endpoint.address = address.into();
        }
        let proven = async {
            if link.prove().await.is_err() {
                // The probe over the existing connection failed, so leave the verdict to the probe over a new
                // connection. A closed connection doesn't mean a dead member: the node may have restarted.
                pending::<()>().await;
            }
        };
        let probe = async {
            tokio::select! {
                () = sleep(time_limit / 3) => self.dialer.probe(&endpoint, time_limit - time_limit / 3).await,
                () = self.dialer.until_gone(&endpoint) => MemberLiveness::Gone,
            }
        };
        tokio::select! {
            biased;
            () = proven => MemberLiveness::Alive,
            liveness = probe => liveness,
        }
    }

    fn dialing(&self) -> SharedDial {
        let mut state = self.state.lock();
        if let Some(dialing) = &state.dialing {
            let usable = match dialing.peek() {
                None => true,
                Some(Ok(link)) => link.is_open(),
                Some(Err(_)) => false,
            };
            if usable {
                return dialing.clone();
            }
        }
        let dialer = Arc::clone(&self.dialer);
        let endpoints = Arc::clone(&self.endpoints);
        let trip_micros = Arc::clone(&self.trip_micros);
        let candidates = self.candidates();
        let dial_failure = Arc::clone(&self.dial_failure);
        let configured = self.member.clone();
        let dialing = async move {
            let begun = Instant::now();
            let dialled = dial_one_of(&*dialer, candidates, &configured).await;
            *dial_failure.lock() = dialled.as_ref().err().map(|failure_kind| (Instant::now(), failure_kind.clone()));
            let (link, endpoint) = dialled?;
            endpoints.lock().reached = endpoint;
            trip_micros.store(micros(begun.elapsed()), Ordering::Relaxed);
            Ok(link)
        }
        .boxed()
        .shared();
        tokio::spawn(dialing.clone());
        state.dialing = Some(dialing.clone());
        dialing
    }

    /// The addresses to dial: first the one that last worked, then all alternatives.
    fn candidates(&self) -> Vec<MemberAddress> {
        let endpoints = self.endpoints.lock();
        let mut candidates = vec![endpoints.reached.clone()];
        for endpoint in [Some(&self.member), endpoints.told.as_ref()].into_iter().flatten() {
            if !candidates.contains(endpoint) {
                candidates.push(endpoint.clone());
            }
        }
        candidates
    }
}

/// Dials all addresses with staggered starts, and returns the first connection, or else the last failure.
async fn dial_one_of(
    dialer: &dyn Dialer,
    endpoints: Vec<MemberAddress>,
    configured: &MemberAddress,
) -> Result<(Arc<dyn MemberConnection>, MemberAddress), MemberFailureKind> {
    let dial = |(dial_index, endpoint)| async move {
        if dial_index > 0 {
            sleep(HEAD_START * dial_index).await;
        }
        (dialer.dial(&endpoint).await, endpoint)
    };
    let mut dials: FuturesUnordered<_> = (0..).zip(endpoints).map(dial).collect();
    let mut failure = MemberFailureKind::Connecting;
    while let Some((outcome, endpoint)) = dials.next().await {
        match outcome {
            Ok(link) => return Ok((link, endpoint)),
            // If a different node responds at an address other than the configured one, don't report that as the
            // member's failure. A stopped container's IP address is reused by the next container, so it says nothing
            // about the member.
            Err(MemberFailureKind::OtherNode { .. }) if endpoint != *configured => {}
            Err(failure_kind) => failure = failure_kind,
        }
    }
    Err(failure)
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// How long the client avoids a member after that member has failed, and tries other members first.
const AVOIDED_FOR: Duration = Duration::from_secs(1);

/// The minimum timeout of a liveness check. Together with the period of silence that triggers the check, it makes the
/// client fail over from an unresponsive member after a quarter of a second.
const PROBE_TIMEOUT: Duration = Duration::from_millis(150);

/// The maximum timeout of a liveness check.
const PROBE_TIMEOUT_MAX: Duration = Duration::from_secs(2);

/// How long a dial to one of a member's addresses runs before the member's next address is dialled in parallel.
const HEAD_START: Duration = Duration::from_millis(50);

/// How long the result of a liveness check is reused.
const LIVENESS_FRESH_FOR: Duration = Duration::from_millis(50);

/// The window over which traffic is measured to decide whether a connection is still transferring data. It is long
/// because packet loss can stall a link for seconds.
const PACE_INTERVAL: Duration = Duration::from_secs(8);

/// The minimum bytes per `PACE_INTERVAL` for a connection to count as transferring data. That is several times more
/// than liveness checks need, and less than congestion control sends over a long-distance link after repeated losses.
const PACE_BYTES: u64 = 32 << 10;

/// The pause between liveness checks of a member that is alive but hasn't responded to the pending request yet.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
