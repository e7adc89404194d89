//! An operator's requests about the bucket, with the steps that a real node takes.

use std::sync::Arc;

use blockraft_catalog::Label;
use blockraft_catalog::cold::{ColdChange, Phase, Stamp, Tier};
use blockraft_cold::{ColdError, Folder, Host, Member, PackSource};

use crate::bucket::host::SimHost;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Attaches a bucket, or cancels a detachment.
    Attach,
    /// Attaches without the members' reports, which no law may depend on: amid faults, they seldom all arrive.
    AttachAtOnce,
    Detach,
    Checkpoint,
    Purge,
}

impl Operation {
    pub(crate) async fn perform(self, node: &SimHost) -> Result<(), ColdError> {
        PackSource::catch_up(node).await?;
        let tier = node.rows.tier()?.value.filter(|tier| tier.phase != Phase::Detached);
        let (tier, change) = match (self, tier) {
            (Self::AttachAtOnce, Some(tier @ Tier { since, phase: Phase::Probing, .. })) => {
                (tier, ColdChange::Attach(since))
            }
            (Self::Attach | Self::AttachAtOnce, tier) => return self.attach(node, tier.filter(Tier::is_in_use)).await,
            (_, None) => return Ok(()),
            (Self::Detach, Some(tier)) => (tier, ColdChange::BeginDetach),
            (Self::Checkpoint, Some(tier)) => (tier, ColdChange::WantCheckpoint),
            (Self::Purge, Some(tier)) => (tier, ColdChange::WantPurge),
        };
        (node as &dyn Host).change(&tier, change).await.map(drop)
    }

    async fn attach(self, node: &SimHost, in_use: Option<Tier>) -> Result<(), ColdError> {
        let host: &dyn Host = node;
        let mut tier = Tier::default();
        tier.id = in_use.as_ref().map_or_else(|| node.random().into(), |tier| tier.id);
        let folder = Folder::create(Arc::new(node.line.clone()), Folder::name(node.cluster(), tier.id)).await?;
        let since = match &in_use {
            Some(tier) => tier.since,
            None => host.change(&tier, ColdChange::Propose(Label::default())).await?,
        };
        if in_use.is_none() && self == Self::Attach && !all_report(node, since).await? {
            host.change(&tier, ColdChange::Detach(since)).await?;
            folder.abandon().await;
            return Ok(());
        }
        host.change(&tier, ColdChange::Attach(since)).await.map(drop)
    }
}

/// Whether every member uses the bucket in time.
async fn all_report(node: &SimHost, since: Stamp) -> Result<bool, ColdError> {
    for _ in 0..REPORT_BEATS {
        let tier = node.rows.tier()?.value.filter(|tier| tier.since == since).ok_or(ColdError::Outdated)?;
        if node.members().into_iter().all(|member| tier.is_ready(member)) {
            return Ok(true);
        }
        node.sleep(node.policy.beat).await;
    }
    Ok(false)
}

const REPORT_BEATS: u32 = 30;
