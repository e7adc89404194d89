//! The leader stores restore points between the checkpoints.

use core::time::Duration;

use blockraft_catalog::cold::{ColdChange, HistoryChange, Stamp};
use blockraft_packs::manifest::{self, Backup};
use tracing::debug;

use crate::draft::Draft;
use crate::error::ColdError;
use crate::work::Round;

/// The newest point, and its time, or the earlier time at which this leader saw it: clocks may differ.
#[derive(Debug, Default)]
pub(crate) struct PointTimer(Option<(Stamp, Duration)>);

impl PointTimer {
    pub(crate) fn is_due(&mut self, round: &Round<'_>) -> bool {
        let Some(history) = round.tier.history else { return false };
        let (newest, now) = (history.newest, round.host.now());
        let known = self.0.filter(|(stamp, _)| *stamp == newest.stamp);
        let time = known.map_or(Duration::from_secs(newest.time), |(_, time)| time).min(now);
        self.0 = Some((newest.stamp, time));
        // A point packs the queue, so it mustn't shorten the delay of packs.
        let is_old = round.policy.point_interval.max(round.policy.pack_delay) <= now.saturating_sub(time);
        let lags = |checkpoint: Stamp| newest.stamp < checkpoint || is_old && newest.stamp < round.tier.changed;
        newest.stamp < history.wanted || round.tier.published().next_back().is_some_and(|it| lags(it.begun))
    }
}

/// Stores the present state as an increment over `parent`.
pub(crate) async fn create(round: &Round<'_>, parent: &Backup) -> Result<Backup, ColdError> {
    let folder = round.folder().await?;
    // An outage mustn't use up times: they would run ahead of the clock.
    folder.check_marker().await?;
    round.allow_saving().await?;
    let turn = round.work.queue_turn.lock().await;
    let begun = change(round, HistoryChange::Begin(round.host.seconds(), parent.base())).await?;
    let history = round.tier_now()?.0.history.filter(|it| it.begun.stamp == begun).ok_or(ColdError::Outdated)?;
    let mut draft = Draft::take(round, history.begun.time, Some(parent)).await?;
    drop(turn);
    while let Some((key, bytes)) = draft.next_chunk(round).await? {
        folder.put_checked(&key, bytes).await?;
    }
    publish(round, begun, &draft.backup).await?;
    Ok(draft.backup)
}

/// Makes the checkpoint `begun` a point too, which outlasts the checkpoint. If that is too late, asks for a point.
pub(crate) async fn share(round: &Round<'_>, begun: Stamp, backup: &Backup) -> Result<(), ColdError> {
    match change(round, HistoryChange::Share(begun, backup.base())).await {
        Ok(_) => publish(round, begun, backup).await,
        Err(ColdError::Outdated) => change(round, HistoryChange::Want).await.map(drop),
        Err(error) => Err(error),
    }
}

async fn publish(round: &Round<'_>, begun: Stamp, backup: &Backup) -> Result<(), ColdError> {
    round.folder().await?.put_checked(&manifest::point_key(&backup.id), backup.encode()).await?;
    change(round, HistoryChange::Publish(begun)).await?;
    debug!(id = backup.id, "stored_restore_point");
    Ok(())
}

pub(crate) async fn change(round: &Round<'_>, change: HistoryChange) -> Result<Stamp, ColdError> {
    round.change(ColdChange::History(change)).await
}
