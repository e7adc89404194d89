//! Each member probes the bucket, and reports the result to the others through the log.

use core::time::Duration;

use blockraft_catalog::Label;
use blockraft_catalog::label::LABEL_BYTES_MAX;
use blockraft_catalog::tiering::{BucketTier, CommandPosition, Report, TierPhase, TieringChange};
use tracing::{info, warn};

use crate::tiering::copy_check;
use crate::tiering::error::TieringError;
use crate::tiering::ownership::PrefixOwnership;
use crate::tiering::prefix::pack_key;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

#[derive(Debug, Default)]
pub(crate) struct StatusReporter {
    /// The value of `BucketTier::since` when a full probe (put, get, list and delete) last succeeded. A new value
    /// requires a new full probe.
    proved: Option<CommandPosition>,
    /// When the bucket was last probed, and the failure of that probe.
    tried: Option<(Duration, Option<String>)>,
    reported_at: Option<Duration>,
}

impl StatusReporter {
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        let tier = &round.tier;
        let node = round.member.node();
        let tiering_state = &round.work.tiering_state;
        if let Some(moved) = tier.moved() {
            return self.report_copy(round, &moved).await;
        }
        let suspects = tiering_state.take_suspects();
        for &id in &suspects {
            if let Some(pack) =
                round.host.rows().pack(id)?.value.filter(|pack| !pack.is_damaged && pack.live.blocks > 0)
            {
                warn!(key = pack_key(&pack), "pack_damaged");
                round.change(TieringChange::MarkDamaged(id)).await?;
            }
        }
        let reported = tier.report_of(node);
        let failure = self.try_bucket(round, reported.is_none()).await;
        let is_ready = match tier.phase {
            TierPhase::Detaching => *round.work.fetched_back.lock() == Some(tier.since),
            _ => self.proved == Some(tier.since) || tier.is_ready(node),
        };
        let report = Report { node, is_ready, trouble: failure.or_else(|| tiering_state.failure()).map(shortened) };
        let gist =
            |report: &Report| (report.is_ready, report.trouble.as_ref().map(|it| it.as_str().starts_with(REPLACED)));
        let may_reword = round.has_passed(self.reported_at, round.policy.beat * REWORD_BEATS);
        if reported.is_none_or(|old| gist(old) != gist(&report) || *old != report && may_reword) {
            round.change(TieringChange::Report(tier.since, report)).await?;
            self.reported_at = Some(round.host.now());
        }
        Ok(if tier.phase == TierPhase::Attached { IDLE } else { 1 })
    }

    /// During a bucket move, checks the copied prefix and reports the result, unless this member has already reported.
    async fn report_copy(
        &mut self,
        round: &TieringTaskRound<'_>,
        moved: &BucketTier,
    ) -> Result<PauseBeats, TieringError> {
        let node = round.member.node();
        if round.tier.report_of(node).is_some() {
            // During a move to another bucket, keep probing the old prefix, so that a cluster that tries to take it
            // over still notices that this one is running.
            self.try_bucket(round, false).await;
            return Ok(1);
        }
        let failure = copy_check::check(round, moved).await.err().map(|error| format!("{error}; "));
        let is_ready = failure.is_none();
        let problem = Some(shortened(failure.unwrap_or_default() + MOVING));
        round
            .change(TieringChange::Report(round.tier.since, Report { node, is_ready, trouble: problem }))
            .await
            .map(|_| 1)
    }

    /// Probes the bucket if that is due, and returns the failure of the last probe.
    async fn try_bucket(&mut self, round: &TieringTaskRound<'_>, is_asked: bool) -> Option<String> {
        let (tried_at, failure) = self.tried.clone().unzip();
        let has_failed = failure.clone().flatten().is_some();
        let beats = if has_failed { RETRY_BEATS } else { CHECK_BEATS };
        if !is_asked && !round.has_passed(tried_at, round.policy.beat * beats) {
            return failure.flatten();
        }
        let tried = async {
            let prefix = round.prefix().await?;
            if !is_asked {
                prefix.respond_to_takeover(round.tier.epoch).await?;
            }
            match self.proved == Some(round.tier.since) && !has_failed {
                true => prefix.check_marker().await,
                false => prefix.probe(round.member.node(), round.host.random()).await,
            }
        };
        let failure = tried.await.err();
        if let Some(error @ TieringError::TakenOver { .. }) = &failure {
            round.work.tiering_state.ownership.set(
                round.tier.id,
                round.host.now(),
                PrefixOwnership::Replaced(error.clone()),
            );
        }
        let is_replaced = round.work.tiering_state.replaced_in() == Some(round.tier.id);
        let failure = failure.map(|error| match error {
            error if is_replaced && !matches!(error, TieringError::TakenOver { .. }) => format!("{REPLACED}: {error}"),
            error => error.to_string(),
        });
        match failure {
            Some(_) => round.work.tiering_state.failed(),
            None => self.proved = Some(round.tier.since),
        }
        self.tried = Some((round.host.now(), failure.clone()));
        failure
    }
}

/// Finishes detaching the bucket once every member has a local copy of all blocks. Runs on the leader.
pub(crate) async fn end_detachment(round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
    if round.member.members().into_iter().all(|node| round.tier.is_ready(node)) {
        round.change(TieringChange::Detach(round.tier.since)).await?;
        info!("detached_bucket");
    }
    Ok(1)
}

/// Shortens a message by cutting out its middle, because messages begin with the object and end with the advice.
fn shortened(text: String) -> Label {
    Label::new(text.as_str()).unwrap_or_else(|_| {
        let head = text.get(..text.floor_char_boundary(LABEL_BYTES_MAX / 3)).unwrap_or_default();
        let tail = text.get(text.ceil_char_boundary(text.len() - LABEL_BYTES_MAX * 2 / 3 + 3)..).unwrap_or_default();
        Label::new(format!("{head}…{tail}")).unwrap_or_default()
    })
}

const REPLACED: &str = "this cluster was replaced, and refuses writes. A new check of the bucket failed";

const MOVING: &str = "uploads pause until `blockraft bucket move` succeeds, or `bucket attach` cancels it";

/// The number of beats between two checks that the prefix's marker exists: half a minute by default.
const CHECK_BEATS: u32 = 300;

/// The interval between two probes of a failing bucket, in beats (100 ms by default).
const RETRY_BEATS: u32 = 20;

/// The minimum number of beats before a report is committed again only because its failure text has changed.
const REWORD_BEATS: u32 = 600;
