//! The watchdog of a pin's fetch: pins the blocks that have arrived, reports a stall, and ends a fetch that must not
//! continue.

use core::time::Duration;

use blockraft_catalog::PinRoot;
use blockraft_node_core::member::consistency::Consistency;
use futures::TryFutureExt;
use tokio::time::{Instant, sleep};

use crate::pins::pin_requests::PinState;
use crate::swarm::fetch::{FetchOutcome, RunningFetch, usual};
use crate::swarm::fetch_records::{FetchNotes, FetchTextNoteKind, UnfinishedFetch};

impl RunningFetch<'_> {
    /// Runs alongside the DAG traversal: periodically pins the blocks that have arrived, reports a stall, and ends the
    /// fetch if it times out or its root is on a denylist.
    pub(super) async fn watch(&self) -> FetchOutcome {
        let mut held = None;
        let mut reported = None;
        loop {
            sleep(WATCH_PERIOD).await;
            match self.follow_job().and_then(|()| self.move_pin(&mut held)).await {
                Ok(()) => {}
                // The pin is complete, but leave it to the DAG traversal to end the fetch, so that its last blocks are
                // still added to the counters.
                Err(FetchOutcome::Complete) => continue,
                Err(end) => return end,
            }
            if let Err(end) = self.check_allowed(&self.root) {
                return end;
            }
            let (still, obstacle) = self.stall();
            if still >= self.config.fetch_timeout {
                let first = || self.progress.lock().missing.first().map(|dag_node| PinRoot::any(*dag_node).cid());
                let absent =
                    self.source.sought().or_else(first).map(|cid| format!("nobody sent block {}", usual(&cid)));
                let cause = obstacle.or(absent).unwrap_or_else(|| "blocks are missing".to_owned());
                return FetchOutcome::Failed(format!(
                    "no progress for {} s: {cause}",
                    self.config.fetch_timeout.as_secs()
                ));
            }
            if let Some(account) = self.account.as_ref().filter(|_| still >= STUCK_AFTER) {
                account.give_back_unused().await;
            }
            let lines = match obstacle {
                _ if still < STUCK_AFTER => Vec::new(),
                Some(obstacle) => vec![format!("the cluster: {obstacle}")],
                None => self.asked(),
            };
            self.report(&lines, &mut reported).await;
        }
    }

    /// Ends the fetch if another member has taken over the job. If the fetch was requested again, restarts its timeout.
    async fn follow_job(&self) -> Result<(), FetchOutcome> {
        let Ok(job) = UnfinishedFetch::read(self.node, self.pin, Consistency::Local).await else { return Ok(()) };
        let job = job.filter(|job| job.node == self.node.shared.identity.node).ok_or(FetchOutcome::Interrupted)?;
        if core::mem::replace(&mut *self.job.lock(), job.clone()) != job {
            self.moved();
        }
        Ok(())
    }

    /// Advances the pin if it can make progress. `held` is the number of blocks that were pinned at the previous call.
    async fn move_pin(&self, held: &mut Option<u64>) -> Result<(), FetchOutcome> {
        let pins = self.node.pin_set();
        let has_stored = core::mem::take(&mut self.progress.lock().has_stored);
        match pins.state(self.pin).await {
            Ok(PinState::Complete) => return Err(FetchOutcome::Complete),
            Ok(PinState::Gone) => return Err(FetchOutcome::Gone),
            Ok(PinState::Lacks(missing)) if !has_stored => self.progress.lock().missing = missing,
            Ok(_) => drop(self.advance().await?),
            Err(_) => {}
        }
        let pin = pins.get(self.pin, Consistency::Local).await.ok().flatten();
        if let Some(blocks) = pin.and_then(|pin| pin.progress).map(|progress| progress.blocks)
            && held.replace(blocks).is_some_and(|before| before != blocks)
        {
            self.moved();
        }
        Ok(())
    }

    /// Passes newly added origins to the block source, and stores the fetch's status `lines` if they have changed.
    /// Storing them is a replicated write, so it is rate-limited.
    async fn report(&self, lines: &[String], reported: &mut Option<Instant>) {
        let Ok(notes) = FetchNotes::read(self.node, self.pin, Consistency::Local).await else { return };
        self.source.add_origins(&notes.origins());
        if !notes.has_lines(FetchTextNoteKind::Asked, lines)
            && reported.is_none_or(|then| then.elapsed() >= REPORT_PAUSE)
        {
            *reported = Some(Instant::now());
            let _next_report_follows = notes.set_lines(self.node, FetchTextNoteKind::Asked, lines).await;
        }
    }

    /// Returns the time since the fetch last made progress, and any recent cluster failure. Marks the fetch as stuck
    /// after [`STUCK_AFTER`].
    fn stall(&self) -> (Duration, Option<String>) {
        let mut progress = self.progress.lock();
        let still = progress.at.elapsed();
        self.set_stuck(&mut progress, still >= STUCK_AFTER);
        let recent = progress.obstacle.clone().filter(|(at, _)| at.elapsed() < 2 * self.node.shared.request_timeout);
        (still, recent.map(|(_, obstacle)| obstacle))
    }
}

const WATCH_PERIOD: Duration = Duration::from_secs(1);

const STUCK_AFTER: Duration = Duration::from_secs(2);

const REPORT_PAUSE: Duration = Duration::from_secs(5);
