//! The leases of one handle, and the calls that it repeats under them.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_raft::{Error, ErrorKind};
use blockraft_raft_blocks::HashedBlock;
use tokio::time::{Instant, sleep};

use crate::blobs::Blobs;
use crate::command::{BlobAction, CallId, LeasePurpose, NameChange, Outcome};
use crate::error::BlobError;

/// An open lease. Dropping it returns a lease for calls to the pool, and has the background task close any other.
#[derive(Debug)]
pub(crate) struct Lease {
    pub(crate) blobs: Blobs,
    pub(crate) id: u64,
    sequence: u64,
    is_reusable: bool,
}

impl Lease {
    pub(crate) async fn open(blobs: &Blobs, purpose: LeasePurpose) -> Result<Self, BlobError> {
        let Outcome::Opened(id) = blobs.prepare(BlobAction::Open(purpose), &[]).await? else {
            return Err(BlobError::Damaged);
        };
        let is_reusable = purpose == LeasePurpose::Calls;
        if !is_reusable {
            blobs.shared.leases.lock().transfers.insert(id);
        }
        Ok(Self { blobs: blobs.clone(), id, sequence: 0, is_reusable })
    }

    /// Once this call is applied, no earlier call of the lease takes effect any more.
    pub(crate) fn begin(&mut self, change: NameChange) -> Call {
        self.sequence += 1;
        Call::new(BlobAction::Change { call: Some(CallId { lease: self.id, sequence: self.sequence }), change })
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut leases = self.blobs.shared.leases.lock();
        if self.is_reusable {
            leases.idle.push(IdleLease { id: self.id, sequence: self.sequence, since: Instant::now() });
        } else {
            leases.transfers.remove(&self.id);
            leases.closing.insert(self.id);
            self.blobs.shared.lease_dropped.notify_one();
        }
    }
}

#[derive(Default)]
pub(crate) struct LeasePool {
    /// In the order of their last use. Calls take the last one, so that surplus leases grow old.
    idle: Vec<IdleLease>,
    /// The leases to renew. Those for calls need no renewal, since each call counts as one.
    pub(crate) transfers: BTreeSet<u64>,
    pub(crate) closing: BTreeSet<u64>,
}

struct IdleLease {
    id: u64,
    sequence: u64,
    since: Instant,
}

impl LeasePool {
    pub(crate) fn close_idle(&mut self, idle_time: Duration) {
        let old = self.idle.partition_point(|lease| lease.since.elapsed() >= idle_time);
        self.closing.extend(self.idle.drain(..old).map(|lease| lease.id));
    }
}

/// A command with its repetitions.
#[derive(Debug)]
pub(crate) struct Call {
    action: BlobAction,
    /// Whether any attempt has had an unknown outcome, or was dropped.
    pub(crate) may_have_run: bool,
}

impl Call {
    const fn new(action: BlobAction) -> Self {
        Self { action, may_have_run: false }
    }

    /// Sends the command until it has an outcome, for a limited time. [`Outcome::Forgotten`] means that it had no effect.
    pub(crate) async fn send(&mut self, blobs: &Blobs, chunks: &[HashedBlock]) -> Result<Outcome, Error> {
        let timing = blobs.shared.timing;
        let is_repeatable = !matches!(self.action, BlobAction::Change { call: None, .. });
        let start = Instant::now();
        let mut pause = timing.tick / 64;
        loop {
            let may_have_run = core::mem::replace(&mut self.may_have_run, true);
            let error = match blobs.shared.member.execute(self.action.clone(), chunks).await {
                Ok(Outcome::Forgotten) if may_have_run => return Err(unknown("its lease no longer has its outcome")),
                Ok(Outcome::Forgotten) => {
                    self.may_have_run = false;
                    return Ok(Outcome::Forgotten);
                }
                Ok(outcome) => return Ok(outcome),
                Err(error) => error,
            };
            let is_unknown = error.kind() == ErrorKind::Unknown;
            self.may_have_run = may_have_run || is_unknown;
            let may_succeed = error.kind() == ErrorKind::Unavailable || (is_unknown && is_repeatable);
            if !may_succeed || start.elapsed() >= timing.retry {
                return Err(if may_have_run && !is_unknown { unknown(error) } else { error });
            }
            sleep(pause).await;
            pause = (pause * 2).min(timing.tick / 2);
        }
    }
}

fn unknown(cause: impl core::fmt::Display) -> Error {
    ErrorKind::Unknown.saying(format_args!("the call may have taken effect, but {cause}"))
}

impl Blobs {
    /// Applies `change` once.
    pub(crate) async fn change(&self, change: NameChange, chunks: &[HashedBlock]) -> Result<Outcome, BlobError> {
        match self.change_under_lease(&change, chunks).await {
            // Only the lease may lack space, and a delete must work on a full volume.
            Err(error) if error.raft_kind() == Some(ErrorKind::StorageFull) && chunks.is_empty() => {
                Ok(Call::new(BlobAction::Change { call: None, change }).send(self, &[]).await?)
            }
            result => result,
        }
    }

    async fn change_under_lease(&self, change: &NameChange, chunks: &[HashedBlock]) -> Result<Outcome, BlobError> {
        let mut idle = self.shared.leases.lock().idle.pop();
        for _ in 0..LEASES_PER_CALL_MAX {
            let mut lease = match idle.take() {
                Some(IdleLease { id, sequence, .. }) => Lease { blobs: self.clone(), id, sequence, is_reusable: true },
                None => Lease::open(self, LeasePurpose::Calls).await?,
            };
            match lease.begin(change.clone()).send(self, chunks).await? {
                Outcome::Forgotten => lease.is_reusable = false,
                outcome => return Ok(outcome),
            }
        }
        Err(ErrorKind::Unavailable.saying("new leases expire at once: check the clocks of the members").into())
    }

    /// Applies an action that changes no name, at least once. Its failure is never an unknown outcome of the call.
    pub(crate) async fn prepare(&self, action: BlobAction, chunks: &[HashedBlock]) -> Result<Outcome, BlobError> {
        match Call::new(action).send(self, chunks).await {
            Ok(Outcome::Refused(refusal)) => Err(refusal.about("")),
            Ok(outcome) => Ok(outcome),
            Err(error) if error.kind() == ErrorKind::Unknown => {
                let text = format!("no name has changed, because a step of the call got no reply: {error}");
                Err(ErrorKind::Unavailable.saying(text).into())
            }
            Err(error) => Err(error.into()),
        }
    }
}

const LEASES_PER_CALL_MAX: usize = 3;
