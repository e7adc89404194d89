//! The expiry of pins: each voter reports its clock, and the leader releases the pins that are due for a majority.
//!
//! A report is valid for at most a minute, and only until the next election or membership change. A member withholds
//! its reports for an hour after its clock jumps forward by over a minute, unless the clock is corrected. It does the
//! same after starting with a pin that is over ten minutes overdue, until no such pin is left. It doesn't remember a
//! jump across a restart.

use core::ops::RangeInclusive;
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_catalog::{DagCommand, DagOutcome, LifetimeCommand, PinId, ReadRowError};
use blockraft_types::{Membership, NodeId, Position};
use futures::future::join_all;
use tracing::debug;

use crate::keeper::clock_jump::ClockJumpDetector;
use crate::keeper::host::{KeeperCatalog, PinKeeperError, PinKeeperHost, read};

/// A running member with a wall clock, which may be wrong.
#[async_trait]
pub trait PinExpiryHost: PinKeeperHost {
    /// The id of the member.
    fn id(&self) -> NodeId;

    /// The newest configuration in the member's log.
    fn membership(&self) -> Membership;

    /// Milliseconds since 1970.
    fn wall_clock(&self) -> u64;

    /// How long the member withholds its clock reports after its clock has jumped ahead.
    fn clock_jump_delay(&self) -> Duration {
        Duration::from_secs(3_600)
    }

    /// Commits the command that lets a pin expire. A host with an audit log writes its line here.
    async fn expire(&self, _pin: PinId, command: DagCommand) -> Result<DagOutcome, PinKeeperError> {
        self.commit(command).await
    }
}

/// Reports the wall clock whenever another pin has become due by that clock, or the last report is ahead of the clock.
/// Every member runs this future, which never completes.
pub async fn report_clock(host: Arc<dyn PinExpiryHost>) {
    let mut clock_jumps = ClockJumpDetector::new(host.now(), host.wall_clock(), host.clock_jump_delay());
    loop {
        host.sleep(BEAT).await;
        if let Err(error) = report(&*host, &mut clock_jumps).await {
            debug!(%error, "clock_not_reported");
        }
    }
}

pub(crate) async fn report(
    host: &dyn PinExpiryHost,
    clock_jumps: &mut ClockJumpDetector,
) -> Result<(), PinKeeperError> {
    let node = host.id();
    let time = host.wall_clock();
    clock_jumps.note(host.now(), time);
    let (reported, due) = read(host, move |rows| {
        let reported = rows.clocks()?.and_then(|clocks| clocks.of(node, rows.state().position.term));
        let due = due_pins(rows, reported.map_or(0, |time| time.saturating_add(1))..=time, 1)?;
        Ok((reported, due.first().map(|(expiry, _)| *expiry)))
    })
    .await?;
    let has_news = Some(time) < reported || due.is_some_and(|expiry| clock_jumps.allows(host.now(), expiry));
    if has_news && host.membership().is_voter(node) {
        host.commit(LifetimeCommand::ReportClock { node, time }.into()).await?;
    }
    Ok(())
}

/// Releases due pins, and discards the voters' clock reports after a minute. Never returns: drop the future when the
/// member no longer leads.
pub async fn expire_pins(host: Arc<dyn PinExpiryHost>) {
    let mut round = None;
    loop {
        let should_continue = expire(&*host, &mut round).await.inspect_err(|error| debug!(%error, "pins_not_expired"));
        host.sleep(if should_continue.unwrap_or(false) { PAGE_PAUSE } else { BEAT }).await;
    }
}

/// Expires one page of the pins that are due by a majority of the voters' clocks. If the current round of clock reports
/// is outdated, discards the reports instead. `seen` is the current round, with the time when it was first seen.
/// Returns whether more pins may be due.
pub(crate) async fn expire(
    host: &dyn PinExpiryHost,
    seen: &mut Option<(Position, Duration)>,
) -> Result<bool, PinKeeperError> {
    let Some(clocks) = read(host, KeeperCatalog::clocks).await? else { return Ok(false) };
    let round = clocks.round();
    let term = host.rows().state().position.term;
    seen.take_if(|(seen, _)| *seen != round);
    let (_, since) = *seen.get_or_insert((round, host.now()));
    if round.term < term || host.now().saturating_sub(since) >= ROUND_TIME {
        return host.commit(LifetimeCommand::ForgetClocks.into()).await.map(|_| false);
    }
    // Read the membership after the clock reports, because any later membership change invalidates those reports.
    let Membership { voters, outgoing, .. } = host.membership();
    let voters = [voters, outgoing].map(|half| Vec::from_iter(half.into_keys()));
    let Some(time) = clocks.agreed(&voters) else { return Ok(false) };
    let due = read(host, move |rows| due_pins(rows, 0..=time, PAGE)).await?;
    let command = |pin| LifetimeCommand::Expire { pin, round, voters: voters.clone() }.into();
    let outcomes = join_all(due.into_iter().map(|(_, pin)| host.expire(pin, command(pin)))).await;
    Ok(outcomes.into_iter().collect::<Result<Vec<_>, _>>()?.contains(&DagOutcome::PinReleasing))
}

/// Returns the first pins whose expiry time is within `times`, or none while expiry is paused.
///
/// The pause setting is in the same catalog as the pins, so it applies from the first moment of a restored cluster.
/// While expiry is paused, voters don't report their clocks either.
fn due_pins(rows: &KeeperCatalog, times: RangeInclusive<u64>, limit: usize) -> Result<Vec<(u64, PinId)>, ReadRowError> {
    let due = rows.expiring(times, limit)?;
    Ok(if due.is_empty() || rows.is_expiry_paused()?.value { Vec::new() } else { due })
}

const BEAT: Duration = Duration::from_secs(1);

/// The longest time for which a clock report is valid.
const ROUND_TIME: Duration = Duration::from_secs(60);

/// The maximum number of pins that are expired at a time.
const PAGE: usize = 32;
const PAGE_PAUSE: Duration = Duration::from_millis(20);
