//! The background task of a handle: it renews and closes its own leases, expires those of others, and frees garbage.
//!
//! It ignores failed requests, since each step is tried again at a later tick.

use core::convert::Infallible;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_raft::{Error, Role};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::blobs::SharedBlobState;
use crate::chunks::sha256;
use crate::command::{BlobAction, Voter};
use crate::member::ReadKind;
use crate::records::{GarbageRecord, LeaseRecord, Record};

/// The periods of one handle. They needn't agree between members.
#[derive(Clone, Copy)]
pub(crate) struct Timing {
    pub(crate) tick: Duration,
    pub(crate) renewal: Duration,
    /// How long an unused lease stays in the pool.
    pub(crate) idle: Duration,
    /// How long a call is repeated. With `idle` and a request timeout, it must stay below `expiry`.
    pub(crate) retry: Duration,
    pub(crate) expiry: Duration,
}

impl Timing {
    pub(crate) fn with_second(second: Duration) -> Self {
        Self { tick: second * 2, renewal: second * 10, idle: second * 10, retry: second * 30, expiry: second * 60 }
    }
}

/// Runs until the member stops or the last handle is dropped. A task that outlived the handles would keep the member running.
pub(crate) async fn run(shared: Arc<SharedBlobState>, handles_dropped: oneshot::Receiver<Infallible>) {
    tokio::select! {
        biased;
        _ = shared.member.stopped() => return,
        _ = handles_dropped => {}
        _ = async { tokio::join!(maintain_leases(&shared), watch_leases(&shared), sweep(&shared)) } => {}
    }
    shared.leases.lock().close_idle(Duration::ZERO);
    let _else_they_expire = timeout(shared.timing.tick, maintain(&shared, Vec::new())).await;
}

async fn maintain_leases(shared: &SharedBlobState) {
    let mut renewed = Instant::now();
    loop {
        let _tick_or_drop = timeout(shared.timing.tick, shared.lease_dropped.notified()).await;
        shared.leases.lock().close_idle(shared.timing.idle);
        let now = Instant::now();
        let is_due = now - renewed >= shared.timing.renewal;
        let renew = if is_due { shared.leases.lock().transfers.iter().copied().collect() } else { Vec::new() };
        if maintain(shared, renew).await.is_ok() && is_due {
            renewed = now;
        }
    }
}

async fn maintain(shared: &SharedBlobState, renew: Vec<u64>) -> Result<(), Error> {
    let close = Vec::from_iter(shared.leases.lock().closing.iter().copied());
    let mut renew_parts = renew.chunks(MAINTAINED_LEASES_MAX);
    let mut close_parts = close.chunks(MAINTAINED_LEASES_MAX);
    loop {
        let renew = renew_parts.next().unwrap_or_default();
        let close = close_parts.next().unwrap_or_default();
        if renew.is_empty() && close.is_empty() {
            return Ok(());
        }
        shared.member.execute(BlobAction::Maintain { renew: renew.to_vec(), close: close.to_vec() }, &[]).await?;
        for id in close {
            shared.leases.lock().closing.remove(id);
        }
    }
}

async fn watch_leases(shared: &SharedBlobState) {
    let mut seen = BTreeMap::new();
    loop {
        sleep(shared.timing.tick).await;
        // Start over after a failure: while there was no majority, nobody could renew a lease.
        seen = suspect_unchanged(shared, seen).await.unwrap_or_default();
    }
}

/// When this member first saw each lease with its current number of renewals.
type SeenLeases = BTreeMap<(u64, u64), Instant>;

async fn suspect_unchanged(shared: &SharedBlobState, earlier: SeenLeases) -> Result<SeenLeases, Error> {
    if !has_any::<LeaseRecord>(shared).await? {
        return Ok(SeenLeases::new());
    }
    let leases =
        shared.member.read(ReadKind::Scan, |view| Vec::from_iter(LeaseRecord::numbered(&view.state()))).await?;
    let now = Instant::now();
    let mut seen = SeenLeases::new();
    let mut overdue = Vec::new();
    for (id, lease) in leases {
        let since = earlier.get(&(id, lease.renewals)).copied().unwrap_or(now);
        seen.insert((id, lease.renewals), since);
        if now - since >= shared.timing.expiry {
            overdue.push((id, lease));
        }
    }
    if !overdue.is_empty()
        && let Some(voter) = own_place(shared).await?
    {
        overdue.retain(|(_, lease)| lease.voters != voter.fingerprint || lease.suspects & voter.bit() == 0);
        for part in overdue.chunks(SUSPECTED_LEASES_MAX) {
            let leases = part.iter().map(|(id, lease)| (*id, lease.renewals)).collect();
            shared.member.execute(BlobAction::Suspect { voter, leases }, &[]).await?;
        }
    }
    Ok(seen)
}

/// `None` for a learner. Only the first 64 voters take part, since a lease has one bit for each.
async fn own_place(shared: &SharedBlobState) -> Result<Option<Voter>, Error> {
    let voters = Vec::from_iter(shared.member.members().await?.voters.into_keys().take(u64::BITS as usize));
    let digest = sha256(&Vec::from_iter(voters.iter().flat_map(|voter| voter.0.to_le_bytes())));
    let fingerprint = u64::from_le_bytes(core::array::from_fn(|index| digest[index]));
    let position = voters.binary_search(&shared.member.stats().node_id).ok();
    Ok(position.map(|position| Voter { position: position as u8, count: voters.len() as u8, fingerprint }))
}

async fn sweep(shared: &SharedBlobState) {
    loop {
        sleep(shared.timing.tick).await;
        while shared.member.stats().state == Role::Leader
            && has_any::<GarbageRecord>(shared).await.unwrap_or(false)
            && shared.member.execute(BlobAction::Sweep, &[]).await.is_ok()
        {}
    }
}

async fn has_any<R: Record + 'static>(shared: &SharedBlobState) -> Result<bool, Error> {
    shared.member.read(ReadKind::Local, |view| R::numbered(&view.state()).next().is_some()).await
}

/// How many leases one command renews, and how many it closes. This limits its size and the time to apply it.
const MAINTAINED_LEASES_MAX: usize = 4096;
const SUSPECTED_LEASES_MAX: usize = 256;
